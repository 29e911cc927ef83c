"""The file operations behind the HTTP, S3 and WebDAV gateways: list, look up, open, write, copy, move and remove.

`gateway_client` gives each request a view of the files, which `guard` limits to the rights of the request's access key
(`access_keys`). There are three views:

- `files` serves the HTTP API, with paths as users type them and with access to earlier times.
- `objects` serves S3, with exact names, metadata, versions and delete markers. `top_folders` implements buckets, and
  `uploads` implements multipart uploads. `upload_folder` imports those that release 0.6.0 began.
- `drive` serves WebDAV, with explicit folders. It builds on `tree`, which the mount uses too.
"""
