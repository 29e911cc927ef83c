"""A chat among any number of peers: CHAT_SECRET=... python chat.py NAME [ADDRESS OF ANY OTHER PEER]"""

import asyncio
import os
import sys

from capsa.net import Peer


async def show(peer):
    async for message in peer.messages():
        print(f"{message.sender.name}: {message.data!r}")


async def main(name, *bootstrap):
    peer = Peer(os.environ["CHAT_SECRET"], name=name, listen="tcp://127.0.0.1:0", bootstrap=bootstrap)
    async with asyncio.TaskGroup() as tasks, peer:
        tasks.create_task(show(peer))
        print("Ctrl-D leaves. Others can join at", *peer.addresses)
        while line := await asyncio.to_thread(sys.stdin.readline):
            print("Sent to", len(await peer.broadcast(line.strip())))


asyncio.run(main(*sys.argv[1:]))
