"""The former packages of `capsa.api`."""
