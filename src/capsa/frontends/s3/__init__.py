"""S3: the view of files (`capsa.api.view`) for programs that speak it. A bucket is a top-level folder.

| to do this | look into |
|---|---|
| add or change an operation | `buckets`, `listings`, `objects`, `multipart`, `locks`; `operations` says how |
| answer at a socket | `app`, which `http.server` loads at the first connection |
| check a request | `signatures` for its sender, `bodies` and `checksums` for its bytes, `conditions` |
| read or write headers and XML | `messages`, `metadata`, `documents` |
| answer with an error | `errors` |
| tell people what to paste | `setup` |
"""
