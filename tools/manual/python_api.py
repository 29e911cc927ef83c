"""The reference of `capsa`, `capsa.api`, `capsa.errors` and `capsa.net`, from signatures and docstrings."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Collection, Iterable
from dataclasses import is_dataclass
from enum import Enum
from typing import Any, Final

import capsa.api
import capsa.errors
import capsa.net
from capsa.frontends.fsspec.filesystem import CapsaFileSystem
from tools.manual.definitions import Field, describe, fields, signature, variables
from tools.manual.markup import blocks, fence, paragraph, table

_TYPES_PAGE: Final = "python-types.md"
_TYPES: Final = sorted(set(capsa.api.__all__) - set(capsa.__all__))
_MESSAGING: Final = ("Peer", "RemotePeer", "PeerEvent", "IncomingMessage", "Stream", "TlsFiles")
"""The names of `capsa.net` that applications use. The other names are for authors of transports."""


def clients() -> str:
    """Return the sections of both clients, with the methods as the blocking client has them."""
    methods = _methods(capsa.Client)
    return blocks(
        _class(capsa.Client),
        "### AsyncClient",
        describe(capsa.AsyncClient),
        _constructor(capsa.AsyncClient),
        "## Methods",
        "`AsyncClient` has the same methods, as coroutines and asynchronous iterators.",
        paragraph(" · ".join(f"[{name}](#client{name})" for name in sorted(methods))),
        *(_api_function(f"Client.{name}", method, blocking=True) for name, method in methods.items()),
    )


def functions() -> str:
    """Return a section for each function of the package `capsa`."""
    exported = {name: getattr(capsa, name) for name in capsa.__all__}
    return blocks(*(_api_function(name, value) for name, value in exported.items() if inspect.isfunction(value)))


def types() -> str:
    """Return a section for each type of result or option. Only capsa calls their handwritten constructors."""
    classes = [getattr(capsa.api, name) for name in _TYPES]
    return blocks(
        *(
            blocks(f"## {name}", describe(cls), _field_table(cls, linked=_TYPES), _method_sections(cls, level=3))
            for name, cls in zip(_TYPES, classes, strict=True)
        )
    )


def errors() -> str:
    """Return the table of exceptions."""
    rows = [
        (f"`{name}`", f"`{cls.__bases__[0].__name__}`", f"`{cls.kind}`", describe(cls))
        for name, cls in vars(capsa.errors).items()
        if isinstance(cls, type) and issubclass(cls, capsa.errors.CapsaError)
    ]
    return table(("Error", "Base class", "`kind`", "Meaning"), rows)


def file_system() -> str:
    """Return the description of the file system for fsspec, whose methods fsspec documents."""
    return blocks(describe(CapsaFileSystem), _constructor(CapsaFileSystem))


def messaging() -> str:
    """Return the sections of `Peer` and the types that it uses."""
    return blocks(*map(_net_name, _MESSAGING))


def transports() -> str:
    """Return the sections of the interfaces of transports, and of their ready-made implementations."""
    names = dict.fromkeys(["Transport", "Listener", "Connection", "Receiver", *capsa.net.__all__])
    return blocks(*(_net_name(name) for name in names if name not in _MESSAGING))


def _net_name(name: str) -> str:
    if alias := variables("capsa.net.base").get(name):
        return blocks(f"### {name}", fence("python", f"{name} = {alias.default}"), alias.description)
    cls = getattr(capsa.net, name)
    is_made_by_capsa = cls in (capsa.net.IncomingMessage, capsa.net.Stream)
    return blocks(_class(cls, with_constructor=not is_made_by_capsa), _method_sections(cls, level=4))


def _class(cls: type, *, with_constructor: bool = True) -> str:
    return blocks(
        f"### {cls.__name__}", describe(cls), _constructor(cls) if with_constructor else "", _field_table(cls)
    )


def _constructor(cls: type) -> str:
    """Return the signature and docstring of a handwritten constructor, or an empty string if the class has none."""
    function = inspect.getattr_static(cls, "__init__")
    if is_dataclass(cls) or not getattr(function, "__module__", "").startswith("capsa."):
        return ""
    return blocks(fence("python", signature(function, name=cls.__name__)), describe(function))


def _methods(cls: type) -> dict[str, Callable[..., Any]]:
    """Return the public methods of a class and of its bases, without further names for the same method."""
    members = {name: value for base in reversed(cls.__mro__) for name, value in vars(base).items()}
    return {
        name: inspect.unwrap(value)
        for name, value in members.items()
        if inspect.isfunction(value) and name == value.__name__ and not name.startswith("_")
        if value.__module__.partition(".")[0] == "capsa"
    }


def _method_sections(cls: type, *, level: int) -> str:
    """Return a section for each documented method. The other methods only implement an interface."""
    return blocks(
        *(
            blocks(f"{'#' * level} {cls.__name__}.{name}", fence("python", signature(method)), describe(method))
            for name, method in _methods(cls).items()
            if describe(method)
        )
    )


def _api_function(title: str, function: Callable[..., Any], *, blocking: bool = False) -> str:
    code = signature(function, blocking=blocking)
    links = _links(code, _TYPES, _TYPES_PAGE)
    return blocks(
        f"### {title}",
        fence("python", code),
        describe(function),
        *map(_field_table, _unexported_options(function, code)),
        paragraph(f"See {links}.") if links else "",
    )


def _unexported_options(function: Callable[..., Any], code: str) -> Iterable[type]:
    """Return the `TypedDict` of a function's keyword arguments, unless the page of types has it."""
    namespace = inspect.unwrap(function).__globals__
    return [namespace[name] for name in re.findall(r"Unpack\[(\w+)]", code) if name not in _TYPES]


def _links(code: str, names: Collection[str], page: str = "") -> str:
    """Return links to the sections of the names that occur in some code."""
    words = dict.fromkeys(re.findall(r"\w+", code))
    return ", ".join(f"[`{word}`]({page}#{word.lower()})" for word in words if word in names)


def _field_table(cls: type, *, linked: Collection[str] = ()) -> str:
    """Return the table of a class's fields. The types in `linked` have sections on the same page."""
    if issubclass(cls, Enum):
        members = [(f"`{each.name}`", f"`{cls[each.name].value}`", each.description) for each in fields(cls)]
        return table(("Member", "Value", "Meaning"), members)
    rows = [(f"`{field.name}`", _type(field, linked), field.description) for field in fields(cls)]
    return table(("Name", "Type", "Meaning"), rows)


def _type(field: Field, linked: Collection[str]) -> str:
    for word in re.findall(r"\w+", field.annotation):
        if word in linked:
            return f"[`{field.annotation}`](#{word.lower()})"
    return f"`{field.annotation}`" if field.annotation else ""
