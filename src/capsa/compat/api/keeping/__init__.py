"""The name of `capsa.api.schedule` in release 0.2.0."""
