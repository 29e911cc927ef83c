"""The log of `up`: `setup` begins it, `formats` has its lines, `repeats` what is left out, `writer` its thread."""
