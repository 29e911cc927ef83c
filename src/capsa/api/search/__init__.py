"""Search stored files by name, type, date and size (`find`), and report their storage use (`usage`)."""
