"""The name of `capsa.frontends` up to release 0.4.0. Only its public module is kept."""
