"""The S3-compatible server for the stored files of `capsa.api.view`. A bucket is a top-level folder.

- `app` is the ASGI application. `http.server` imports it at the first connection.
- `buckets`, `listings`, `objects`, `parts`, `multipart`, `permissions`, `locks`, `tags`, `cors` and `lifecycle` have
  the handlers, which register with `operations`.
- `anonymous` decides which unsigned requests a bucket's policy allows.
- `form_uploads` turns the upload of an HTML form into a PUT, with the help of `forms` and `form_policies`.
- `signatures` authenticates requests, `bodies` and `checksums` verify their content, and `conditions` checks their
  preconditions.
- `addressing` refuses requests whose bucket is in an unknown host name.
- `messages`, `metadata` and `documents` read and write headers and XML.
- `errors` maps capsa's errors to S3's.
- `metrics_route` serves the node's metrics on the same port.
- `setup` generates the configuration for S3 clients.
"""
