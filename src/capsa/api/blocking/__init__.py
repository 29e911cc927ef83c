"""`capsa.Client`: the blocking client, which runs an `AsyncClient` in a background thread.

Start with `client`. `methods` lists its methods, which `adapters` makes blocking. `thread` runs the event loop, and
`open_file` is the file that `Client.open` returns.
"""
