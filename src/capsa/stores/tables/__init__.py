"""The tables of a segment store's index, the code that changes them, and their `queries`."""
