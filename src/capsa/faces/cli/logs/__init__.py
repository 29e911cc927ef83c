"""The log of `up`: `starting` begins it, `formats` has its lines, `repeats` what is left out, `writing` its thread."""
