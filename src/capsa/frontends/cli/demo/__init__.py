"""What `capsa demo` works with: real `processes` of capsa, a `sample_file`, and the `monitor` that it draws."""
