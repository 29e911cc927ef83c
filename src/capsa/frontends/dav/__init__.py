"""WebDAV (RFC 4918): the drive of `capsa.api.view` for file managers and phones.

| to do this | look into |
|---|---|
| change what a method does | `methods` |
| answer at a socket; log in; report an error | `app`, which `http.server` loads at the first connection |
| find what a request is about, and check its conditions and locks | `call`, with the `if_header` and the `locks` |
| read paths, times and checksums; read XML | `requests`; `documents` |
| write the properties of files in an answer | `properties` |
| keep Finder's `.DS_Store` for a while | `scratch` |
"""
