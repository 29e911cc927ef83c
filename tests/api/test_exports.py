"""What `capsa.api` offers by name."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from typing import get_args, get_type_hints

import msgspec

from capsa import api


def types_in(hint: object) -> Iterator[type]:
    if isinstance(hint, type) and hint.__module__.startswith("capsa.api"):
        yield hint
        if issubclass(hint, msgspec.Struct):
            for field in msgspec.structs.fields(hint):
                yield from types_in(field.type)
    for argument in get_args(hint):
        yield from types_in(argument)


def test_every_name_is_found() -> None:
    assert [getattr(api, name).__name__ for name in api.__all__] == api.__all__


def test_every_result_of_a_client_is_exported() -> None:
    methods = [method for name, method in inspect.getmembers(api.AsyncClient, inspect.isfunction) if name[0] != "_"]
    results = {kind for method in methods for kind in types_in(get_type_hints(method)["return"])}
    assert api.Health in results
    assert not {kind for kind in results if getattr(api, kind.__name__, None) is not kind}


def test_both_clients_have_the_same_methods():
    def methods(client):
        return {name for name in dir(client) if not name.startswith("_")}

    assert methods(api.AsyncClient) - methods(api.Client) == {"gaps"}  # which belongs to the event loop
