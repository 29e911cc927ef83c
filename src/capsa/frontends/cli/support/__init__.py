"""The contents of `capsa support-bundle`: collecting diagnostics, anonymising them, and checking them for secrets."""
