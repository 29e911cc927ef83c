"""Read signatures, fields and docstrings from the source code.

Objects are imported only to find their source. Their own representations of annotations and defaults differ between
versions of Python, and can contain memory addresses or local paths. Docstrings of fields exist only in the source.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from itertools import zip_longest
from typing import Any, Final, TypeAlias

from tools.manual.markup import from_docstring

FunctionNode: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef
_SHOWN_DECORATORS: Final = ("asynccontextmanager", "classmethod", "contextmanager", "staticmethod")
"""The decorators that change how a function is called. All others are internal."""
_SIGNATURE_WIDTH: Final = 88


@dataclass(frozen=True)
class Field:
    """A field, attribute or property of a class, or a variable of a module."""

    name: str
    annotation: str
    default: str
    """The source code of the assigned value; empty if there is none."""
    description: str


@cache
def parse_module(module: str) -> ast.Module:
    """Return the syntax tree of a module."""
    return ast.parse(inspect.getsource(import_module(module)))


def definition(value: Callable[..., Any]) -> ast.ClassDef | FunctionNode:
    """Return the syntax tree of a class or function."""
    body = parse_module(value.__module__).body
    for name in value.__qualname__.split("."):
        node = next(each for each in body if isinstance(each, ast.ClassDef | FunctionNode) and each.name == name)
        body = node.body
    return node


def describe(value: Callable[..., Any]) -> str:
    """Return the docstring of a class or function as Markdown. It is never inherited or made up by a decorator."""
    return _docstring(definition(value))


def describe_module(module: str) -> str:
    """Return the docstring of a module as Markdown."""
    return _docstring(parse_module(module))


def _docstring(node: ast.Module | ast.ClassDef | FunctionNode) -> str:
    return from_docstring(ast.get_docstring(node) or "")


def variables(module: str) -> dict[str, Field]:
    """Return the variables and type aliases that a module defines, by name."""
    return {field.name: field for field in _assignments(parse_module(module).body, module)}


def fields(cls: type) -> list[Field]:
    """Return the public fields, attributes and properties of a class, beginning with the inherited ones."""
    found: dict[str, Field] = {}
    for base in _own_bases(cls):
        found |= {field.name: field for field in fields(base)}
    body = definition(cls).body
    found |= {field.name: field for field in _assignments(body, cls.__module__)}
    for function in (node for node in body if isinstance(node, FunctionNode)):
        if function.name == "__init__":
            for field in _assignments(function.body, cls.__module__):
                if field.name.startswith("self."):
                    name = field.name.removeprefix("self.")
                    found[name] = Field(name, field.annotation, "", field.description)
        elif "property" in map(ast.unparse, function.decorator_list):
            found[function.name] = Field(function.name, _code(function.returns), "", _docstring(function))
    public = (field for name, field in found.items() if not name.startswith("_"))
    return [field for field in public if not inspect.isfunction(getattr(cls, field.name, None))]


def _own_bases(cls: type) -> list[type]:
    """Return the base classes from the same project. A `TypedDict` does not list its own in `__bases__`."""
    node = definition(cls)
    assert isinstance(node, ast.ClassDef)
    namespace = vars(sys.modules[cls.__module__])
    bases = [namespace[name] for name in map(ast.unparse, node.bases) if name in namespace]
    return [base for base in bases if base.__module__.partition(".")[0] == cls.__module__.partition(".")[0]]


def _assignments(body: Sequence[ast.stmt], module: str) -> Iterator[Field]:
    for statement, following in zip_longest(body, body[1:]):
        match following:
            case ast.Expr(ast.Constant(str(text))):
                description = from_docstring(inspect.cleandoc(text))
            case _:
                description = ""
        match statement:
            case ast.AnnAssign(target, annotation, value):
                yield Field(_code(target), _code(annotation), _default(value, module), description)
            case ast.Assign([ast.Name() | ast.Attribute() as target], value):
                yield Field(_code(target), "", _default(value, module), description)


def _code(node: ast.AST | None) -> str:
    return "" if node is None else ast.unparse(node)


def _default(node: ast.expr | None, module: str) -> str:
    """Return the source code of a default, or its value if it names a constant number or string."""
    value = vars(sys.modules[module]).get(node.id) if isinstance(node, ast.Name) else None
    return repr(value) if type(value) in (int, float, str) else _code(node)


def signature(function: Callable[..., Any], *, name: str = "", blocking: bool = False) -> str:
    """Return the signature of a function, without `self`.

    `name` is the class's name for a constructor. `blocking` shows an asynchronous method as `Client` offers it.
    """
    node = definition(function)
    assert isinstance(node, FunctionNode)
    parameters = list(_parameters(node.args, function.__module__))
    if name:
        head, tail = f"{name}(", ")"
    elif blocking:
        head, tail = f"def {node.name}(", f") -> {_code(node.returns).replace('AsyncIterator', 'Iterator')}"
    else:
        keyword = "async def" if isinstance(node, ast.AsyncFunctionDef) else "def"
        head, tail = f"{keyword} {node.name}(", f") -> {_code(node.returns)}"
    text = head + ", ".join(parameters) + tail
    if len(text) > _SIGNATURE_WIDTH:
        text = "\n".join([head, *(f"    {parameter}," for parameter in parameters), tail])
    decorators = (name for name in map(_code, node.decorator_list) if name in _SHOWN_DECORATORS)
    return "\n".join([*(f"@{name}" for name in decorators), text])


def _parameters(arguments: ast.arguments, module: str) -> Iterator[str]:
    def show(argument: ast.arg, default: ast.expr | None) -> str:
        return _code(argument) + (f" = {_default(default, module)}" if default else "")

    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = dict(zip(reversed(positional), reversed(arguments.defaults), strict=False))
    for argument in positional:
        if argument.arg != "self":
            yield show(argument, defaults.get(argument))
            if argument in arguments.posonlyargs[-1:]:
                yield "/"
    if arguments.vararg or arguments.kwonlyargs:
        yield f"*{_code(arguments.vararg)}"
    yield from map(show, arguments.kwonlyargs, arguments.kw_defaults, strict=True)
    if arguments.kwarg:
        yield f"**{_code(arguments.kwarg)}"
