"""WebDAV: the drive of `capsa.api.view` for file managers and phones.

WsgiDAV judges each request, by resources that were looked up before, and does no I/O: so it runs in the event loop.
What it allows is then done here.

| to do this | look into |
|---|---|
| change what a method does | `methods` |
| answer at a socket; log in; report an error | `app`, which `http.server` loads at the first connection |
| read paths, headers and XML | `requests` |
| have WsgiDAV judge a request | `judge`, with its `locks` |
| write the answer to a `PROPFIND` | `properties` |
| keep Finder's `.DS_Store` for a while | `scratch` |
"""
