"""The frontends of capsa: the command line, the web UI and HTTP API, S3, WebDAV, the mount, and fsspec.

Each of them parses a request, calls `capsa.api`, and shows the result.
"""
