"""The service that runs the node of a data directory; `capsa.platform.services` hands it to the operating system."""
