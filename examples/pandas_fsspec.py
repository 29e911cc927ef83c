"""Write a table with pandas on one node, and read it on another: python examples/pandas_fsspec.py

This needs the packages pandas and fsspec.
"""

import fsspec
import pandas as pd

import capsa

films = pd.DataFrame({"title": ["Metropolis", "Nosferatu"], "year": [1927, 1922]})

with capsa.local_cluster(nodes=2) as cluster:
    # Without `storage_options`, a capsa:// URL refers to your own data directory.
    films.to_csv("capsa://tables/films.csv", index=False, storage_options={"home": cluster.home(1)})
    print(pd.read_csv("capsa://tables/films.csv", storage_options={"home": cluster.home(2)}))

    # fsspec caches its file systems, and would keep them connected after the cluster is gone.
    for node in (1, 2):
        fsspec.filesystem("capsa", home=cluster.home(node)).close()
