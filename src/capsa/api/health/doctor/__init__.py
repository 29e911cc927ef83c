"""What is wrong with a home, its machine and its network. Gathered here, judged in `capsa.core.health.diagnosis`."""
