"""The node's HTTP server, with the JSON API for programs and the web UI for browsers.

- `routes/` has the handlers by subject. They register with `operations`, and `openapi` describes them.
- `server` listens, and imports `runner` and `app` at the first connection. `protocol` and `tls` handle connections.
- `admission` limits the connections, and `slots` lets idle and stalled clients make way at a limit.
- `heap_trimmer` returns the memory of aborted transfers to the system.
- `joined_writes` sends a small response in one write, and `download_response` streams a large one.
- `access` and `logins` authenticate requests, and `strictness` and `conditions` validate them.
- `problems` turns errors into responses.
- `first_steps` serves the setup while no data directory exists.
- `phones` gives phones temporary access.
- `upload_sessions` holds resumable uploads.
- `page/` has the web UI's HTML, CSS and JavaScript, which `assets` serves unchanged.
"""
