"""Store a file under a path on one node, and fetch it by that path from another: python examples/put_and_get.py"""

import os
import tempfile
from pathlib import Path

import capsa

with capsa.local_cluster(nodes=2) as cluster, tempfile.TemporaryDirectory() as folder:
    writer, reader = cluster.clients
    film, fetched = Path(folder, "film.mkv"), Path(folder, "fetched.mkv")
    film.write_bytes(os.urandom(3_000_000))

    # `put` and `get` stream, so a file may be larger than the memory.
    stored = writer.put(film, key="films/one")
    print(f"Node 1 stored {stored.key} in {stored.copies.durable} copies.")

    reader.get("films/one", fetched)
    print("Node 2 fetched the same bytes:", fetched.read_bytes() == film.read_bytes())

    # `write` and `read` do the same for bytes in memory.
    writer.write("greeting", b"Salve!")
    print("Node 2 reads", reader.read("greeting"))
    print("Node 2 lists", [file.key for file in reader.ls()])
