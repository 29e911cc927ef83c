"""The tools that make the manual. They are not installed with capsa.

- `reference` (`make reference`) fills the marked parts of the pages in docs/reference with text from the code. The
  text comes from `commands`, `settings`, `python_api` and `http_api`.
- `site` (`make docs`) checks all `links`, and builds the searchable site with Sphinx, which `conf` configures.
"""
