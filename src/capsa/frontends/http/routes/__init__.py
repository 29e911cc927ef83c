"""The routes of the API, one module for each subject. A handler parses, calls `AsyncClient`, and returns the result.

A new module is added to `OPERATIONS` in `capsa.frontends.http.app`.
"""
