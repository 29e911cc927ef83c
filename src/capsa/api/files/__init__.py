"""Files: `put`, `get`, read as an `open_file`, copy and move."""
