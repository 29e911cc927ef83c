"""The checks of `capsa doctor`, as pure functions: of the data directory (`home`), `machine` and `network`.

`capsa.api.health.doctor` gathers the facts.
"""
