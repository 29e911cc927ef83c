"""The former name of `capsa.frontends.fsspec`."""
