"""The log of `up`: `setup` begins it, `formats` has its lines, `writer` its thread."""
