"""Public conformance suites for stores, targets, transports and sessions, and the simulated world."""
