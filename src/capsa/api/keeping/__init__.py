"""The former name of `capsa.api.schedule`, for nodes of 0.2.0 that still run after an upgrade. Add nothing here.

May use, of the packages beside it: `schedule`.
"""
