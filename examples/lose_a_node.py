"""Kill the node that stored a file, go on without it, and let it catch up: python examples/lose_a_node.py"""

import capsa

with capsa.local_cluster(nodes=3) as cluster:
    cluster.client(1).write("before", b"written by node 1")

    cluster.kill(1)
    print("Node 1 is dead, and node 3 reads", cluster.client(3).read("before"))

    # A write still succeeds. Its result says that a copy is missing.
    copies = cluster.client(2).write("meanwhile", b"written by node 2").copies
    print(f"A new file has {copies.durable} of {copies.wanted} copies.")

    cluster.start(1)
    print("Node 1 is back, and reads", cluster.client(1).read("meanwhile"))

    # The nodes make the missing copy by themselves.
    cluster.client(2).wait()
    copies = cluster.client(2).info("meanwhile").copies
    print(f"The new file now has {copies.durable} of {copies.wanted} copies.")
