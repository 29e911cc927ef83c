"""HTTP: the API of a running node for programs, and its page for browsers.

| to do this | look into |
|---|---|
| add or change a route | `routes/`, by subject; `operations` says how, `openapi` describes them to programs |
| answer at a socket | `server`, which loads `runner` and `app` at the first connection; `protocol`, `tls` |
| check a request | `access` and `logins` for its sender, `strictness` and `conditions` for what it says |
| answer with an error | `problems` |
| make a home | `first_steps`, which answers where there is none yet |
| let phones in | `phones` |
| let an upload wait for the rest | `upload_sessions` |
| change the page | `page/`: HTML, CSS and JavaScript, which `assets` sends as they are |
"""
