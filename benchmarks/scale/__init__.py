"""Networks of 10 to 1,000 nodes made of the pure machines in `capsa.core`, on virtual time."""
