"""The lifecycle rules of S3 buckets: `buckets` sets them, and `passes` applies them.

`forecasts` tells S3 clients when an object will expire. The decisions are in `capsa.core.lifecycle`.
"""
