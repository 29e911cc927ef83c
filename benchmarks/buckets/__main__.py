"""Write and read the same amount with obstore alone, with the store, and through a whole node. Needs root.

obstore has objects of the store's size, and as many under way. The store takes blocks of 1 MiB, checks their hashes,
and confirms a claim for each 1,024. The node holds the only other copy of a member's file.
"""

from __future__ import annotations

import argparse
import asyncio
import filecmp
import json
import os
import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from obstore.store import S3Store

from benchmarks.buckets.servers import BUCKET, KEY_ID, SECRET, SERVERS, Server, obtain, serving
from benchmarks.processes import FailedError, Home, node, telling_failures
from capsa.api.runtime import SystemClock, SystemEntropy, ThreadWorkers
from capsa.core.batches import BATCH_MAX, batched
from capsa.core.bucket.budget import Budget
from capsa.core.bucket.objects import SEGMENT_SIZE
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.ids import BlockId, block_id
from capsa.runtime import in_parallel
from capsa.stores.bucket.base import Credentials
from capsa.stores.bucket.s3 import S3Bucket
from capsa.stores.bucket.store import BucketStore
from capsa.stores.disk import SystemDisk
from capsa.stores.wrappers.verify import VerifyingStore
from capsa.testing.store_cast import ALICE, HOME, Block, claim_id, claim_part, ids_of, running
from tests.loopback import loopback_alone

MIB, GIB = 2**20, 2**30


class Timings(defaultdict[str, list[tuple[float, float]]]):
    """Wall and CPU seconds of each step, one pair a round."""

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        os.sync()
        wall, cpu = time.perf_counter(), time.process_time()
        yield
        self[name].append((time.perf_counter() - wall, time.process_time() - cpu))


async def by_obstore(server: Server, prefix: str, blocks: list[Block], timings: Timings) -> None:
    keys = {"access_key_id": KEY_ID, "secret_access_key": SECRET, "region": server.region}
    client = S3Store(BUCKET, prefix=prefix, endpoint=server.endpoint, client_options={"allow_http": True}, **keys)
    objects = list(batched((data for _, data in blocks), SEGMENT_SIZE // MIB))

    async def put(number: int) -> None:
        await client.put_async(str(number), iter(objects[number]), use_multipart=False)

    async def get(number: int) -> None:
        await (await client.get_async(str(number))).bytes_async()

    for job in (put, get):
        with timings.step(f"obstore {job.__name__}"):
            await in_parallel(job, range(len(objects)), 3)


async def by_store(server: Server, prefix: str, blocks: list[Block], timings: Timings) -> None:
    bucket = S3Bucket(f"s3://{BUCKET}/{prefix}", server.endpoint, server.region, lambda: Credentials(KEY_ID, SECRET))

    async def get(block: BlockId) -> None:
        await store.get(block)

    with tempfile.TemporaryDirectory() as home, closing(ThreadWorkers()) as workers:
        world = {"workers": workers, "clock": SystemClock(), "entropy": SystemEntropy(), "budget": Budget()}
        made = BucketStore(
            SystemDisk(Path(home)),
            bucket,
            owner=ALICE.public,
            node=HOME,
            predecessors=lambda: asyncio.sleep(0, ()),
            **world,
        )
        async with running(VerifyingStore(made)) as store:
            with timings.step("store put"):
                for part in batched(blocks, PART_BLOCKS_MAX):
                    await in_parallel(lambda some: store.put(claim_id(1), some), [*batched(part, BATCH_MAX)], 4)
                    await store.claim(claim_part(claim_id(1), part))
            with timings.step("store get"):
                await in_parallel(get, ids_of(blocks), 4)


async def compare(server: Server, rounds: int) -> dict[str, object]:
    """Return medians for 1 GiB, and the store's share of obstore's rate in each round."""
    timings = Timings(list)
    for number in range(rounds):
        for way in (by_obstore, by_store)[:: -1 if number % 2 else 1]:
            # New bytes each time: Garage would not write the same ones twice.
            blocks = [(block_id(data), data) for data in map(os.urandom, [MIB] * 1024)]
            await way(server, os.urandom(8).hex(), blocks, timings)
    figures: dict[str, object] = {}
    for name, pairs in sorted(timings.items()):
        wall, cpu = map(statistics.median, zip(*pairs, strict=True))
        figures[name] = {"mb_per_s": round(GIB / wall / 1e6), "cpu_seconds": round(cpu, 1)}
    for way in ("put", "get"):
        both = zip(timings[f"obstore {way}"], timings[f"store {way}"], strict=True)
        figures[f"{way} shares"] = sorted(round(theirs[0] / ours[0], 2) for theirs, ours in both)
    return figures


def by_node(server: Server, folder: Path, size: int) -> dict[str, object]:
    """Return the figures of a node that takes a file of Ann's, and gives it to Ben while her node is off."""
    ann, ben, cloud = (Home(name, folder / name) for name in ("ann", "ben", "cloud"))
    with (folder / "file").open("wb") as file:
        file.writelines(map(os.urandom, [MIB] * (size // MIB)))
    (folder / "key").write_text(f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
    where = ("--store", f"s3://{BUCKET}/{size}", "--store-endpoint", server.endpoint, "--capacity", "1TB")
    cloud.run("init", "--name", "cloud", "--copies", "1", "--no-passphrase")

    def requests() -> int:
        used = cloud.ask("status")["bucket"]
        return sum(used[kind] for kind in ("puts", "gets", "lists", "deletes"))

    with node(cloud, *where, "--store-credentials", str(folder / "key")) as holder:
        figures: dict[str, object] = {"idle_mb": round(holder.resident_bytes / 1e6)}

        def measure(home: Home, way: str, *words: str | Path) -> None:
            os.sync()
            cpu, before = holder.cpu, requests()
            seconds = home.run(way, *words).seconds
            figures[way] = {
                "mb_per_s": round(size / seconds / 1e6),
                "cpu_seconds_per_gib": round((holder.cpu - cpu).total * GIB / size, 1),
                "requests_per_gib": round((requests() - before) * GIB / size),
                "peak_mb": round(holder.peak_bytes / 1e6),
            }

        for home in (ann, ben):
            home.run("join", "--name", home.name, "--no-passphrase", cloud.ask("invite")["invite"])
        measure(ann, "put", folder / "file")
        measure(ben, "get", ann.ask("share", "file")["cap"], "-o", folder / "back")
    if not filecmp.cmp(folder / "file", folder / "back", shallow=False):
        raise FailedError("The file came back changed.")
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", choices=SERVERS)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--gib", type=int, nargs="*", default=[1, 10], help="sizes of the file; needs 4 times the room")
    options = parser.parse_args()
    program = obtain(options.server)
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    with loopback_alone(), tempfile.TemporaryDirectory() as room, serving(program, Path(room, "server")) as server:
        asyncio.run(compare(server, 1))  # a new server is slow at first
        print(json.dumps(asyncio.run(compare(server, options.rounds))), flush=True)
        for size in options.gib:
            with tempfile.TemporaryDirectory() as folder:
                print(json.dumps({"gib": size, **by_node(server, Path(folder), size * GIB)}), flush=True)


if __name__ == "__main__":
    with telling_failures():
        main()
