"""The WebDAV server (RFC 4918), which offers the stored files of `capsa.api.view` to file managers and phones.

- `app` authenticates requests and reports errors. `http.server` imports it at the first connection.
- `methods` has a handler for each WebDAV method.
- `call` resolves a request's paths, and checks its preconditions (`if_header`) and its `locks`.
- `requests` parses paths, times and checksums, and `documents` parses XML bodies.
- `properties` writes the XML of responses.
"""
