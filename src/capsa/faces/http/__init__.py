"""HTTP: the API of a running node for programs, and its page for browsers.

| to do this | look into |
|---|---|
| answer at a socket | `server`, which loads the rest at the first connection |
| say who may | `access`, `logins` |
| add a route | `operations` says what one is, `routes` lists them all, `openapi` describes them to programs |
| the routes | `files`, `uploads`, `catalog`, `network`, `members`, `keys`, `beginning`, `entering`, `monitoring` |
| make a home | `first_steps`, which answers where there is none yet |
| let phones in | `phones` |
| send events | `following` |
| let an upload wait for the rest | `unfinished` |
| the page | `page/`: HTML, CSS and JavaScript as they are served by `assets` |
"""
