"""Change the secret of a network of real nodes."""

from __future__ import annotations

import time

from capsa.client.members import read_statements
from capsa.core.members import statements as st
from capsa.core.members.roster import Roster
from capsa.core.members.secrets import (
    ChangeSecret,
    SecretChange,
    SecretChanged,
    change_secret,
    commit,
    order_secrets,
)
from capsa.core.signatures import encode_signed
from tests.node.network import Client, Network, secret_of, until


async def change(network: Network, name: str, secret: str, *, number: int = 0) -> SecretChanged:
    """Give the network a new secret, as `capsa rotate` does."""
    home = network.home(name)
    async with network.client(name) as client:
        statements = {st.digest(one): one for one in await read_statements(client.link)}
        roster = Roster.evaluate(home.network, statements.values())
        newest = order_secrets(statements.values(), roster, statements.__contains__).newest
        before = (await client.link.ask(ChangeSecret())).secret
        after = tuple(name for name, one in statements.items() if one.kind == st.KIND_REVOCATION)
        said = SecretChange(
            number or newest[0] + 1,
            commit(home.network, secret_of(secret)),
            commit(home.network, before),
            int(time.time()),
            after,
        )
        signed = change_secret(network.owner(name).signing, home.network, said)
        return await client.link.ask(ChangeSecret(encode_signed(signed), secret_of(secret)))


async def newest(client: Client) -> bytes:
    return (await client.link.ask(ChangeSecret())).secret


async def all_have(network: Network, secret: str, *names: str) -> None:
    """Wait until the nodes of these have a secret as their newest."""
    for name in names:
        async with network.client(name) as client:

            async def has(client: Client = client) -> bool:
                return await newest(client) == secret_of(secret)

            await until(has)
