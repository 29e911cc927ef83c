"""Parse XML from outside, within limits on what it expands to. No other module may import an XML parser.

A document can be far larger in memory than on the wire: entities repeat text, and a namespace is declared once but is
part of every name that uses it. So DTDs are refused, and names are counted with their namespaces. Expat's own namespace
processing stays off, because it expands all attributes of an element before any handler can object.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Iterator
from html import escape
from typing import Final, NoReturn, TypeAlias
from xml.etree import ElementTree
from xml.parsers import expat

from msgspec import Struct, field

_PIECE_SIZE: Final = 16 * 1024
_UNREPORTED_SIZE_MAX: Final = 128 * 1024
"""The maximum bytes of XML between two tags' ends. Expat buffers a tag's attributes before they can be counted."""
_PREDEFINED: Final = {"": "", "xml": "http://www.w3.org/XML/1998/namespace"}

WholeElement: TypeAlias = ElementTree.Element
"""An element whose `tag` is `{namespace}name`."""


class XmlError(ValueError):
    """A document is malformed, or has a DTD. The text is a clause that gives the reason."""


class XmlLimitError(XmlError):
    """A document exceeds its limits."""


class XmlLimits(Struct, frozen=True):
    """What a document may expand to. Its size in bytes is limited by the code that receives it."""

    elements: int
    attributes: int
    """The maximum number of attributes in the whole document, including namespace declarations."""
    depth: int
    names_length: int
    """The maximum total length of all element and attribute names, each with its escaped namespace."""


class Element(Struct):
    """An element with its local name. Attributes are not kept."""

    name: str
    namespace: str = ""
    text: str = ""
    children: list[Element] = field(default_factory=list)

    def each(self, name: str) -> Iterator[Element]:
        """Yield the children of this name."""
        return (child for child in self.children if child.name == name)

    def child(self, name: str) -> Element | None:
        """Return the first child of this name."""
        return next(self.each(name), None)

    def get(self, name: str) -> str | None:
        """Return the text of the first child of this name."""
        return None if (child := self.child(name)) is None else child.text

    def walk(self) -> Iterator[Element]:
        """Yield this element and all its descendants."""
        yield self
        for child in self.children:
            yield from child.walk()


def parse_xml(data: bytes, limits: XmlLimits) -> Element:
    """Return the root element, or raise `XmlError`."""
    builder, parser = _TreeBuilder(limits), expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = builder.start
    parser.EndElementHandler = builder.end
    parser.CharacterDataHandler = builder.add_text
    parser.StartDoctypeDeclHandler = _refuse_dtd
    try:
        for start in range(0, len(data), _PIECE_SIZE):
            builder.unreported_size += _PIECE_SIZE
            if builder.unreported_size > _UNREPORTED_SIZE_MAX:
                raise XmlLimitError("a tag or a text is too long")
            parser.Parse(data[start : start + _PIECE_SIZE], False)
        parser.Parse(b"", True)
    except XmlError:
        raise
    # An unknown encoding raises `ValueError` or `LookupError`.
    except (expat.ExpatError, ValueError, LookupError) as error:
        raise XmlError(str(error)) from None
    return builder.document.children[0]


def parse_whole_xml(data: bytes, limits: XmlLimits) -> WholeElement:
    """Parse XML and keep attributes and mixed content, so that parts can be echoed back. Raises `XmlError`."""
    parse_xml(data, limits)
    try:
        # This is safe, because `parse_xml` has just checked that the document has no DTD and is within the limits.
        return ElementTree.fromstring(data)
    except ElementTree.ParseError as error:
        raise XmlError(str(error)) from None


def write_xml(element: WholeElement) -> str:
    """Return an element with the namespaces that it uses, and without the text that follows it."""
    element.tail = None
    return ElementTree.tostring(element, encoding="unicode")


def _refuse_dtd(*_: object) -> NoReturn:
    raise XmlError("it has a DTD")


class _TreeBuilder:
    def __init__(self, limits: XmlLimits) -> None:
        self.document = Element("")
        self.unreported_size = 0
        self._limits = limits
        self._path = [self.document]
        self._texts: list[list[str]] = []
        self._namespaces = ChainMap(_PREDEFINED)
        self._elements = self._attributes = self._names_length = 0

    def start(self, name: str, attributes: dict[str, str]) -> None:
        self.unreported_size = 0
        self._elements += 1
        self._attributes += len(attributes)
        if self._elements > self._limits.elements or len(self._path) > self._limits.depth:
            raise XmlLimitError("it has too many elements")
        if self._attributes > self._limits.attributes:
            raise XmlLimitError("it has too many attributes")
        declarations = {one for one in attributes if one == "xmlns" or one.startswith("xmlns:")}
        if "xmlns:" in declarations:
            raise XmlError("a namespace has an empty prefix")
        self._namespaces = self._namespaces.new_child({one.partition(":")[2]: attributes[one] for one in declarations})
        for attribute in attributes:
            if attribute not in declarations:
                self._expand(attribute)
        element = Element(*self._expand(name))
        self._path[-1].children.append(element)
        self._path.append(element)
        self._texts.append([])

    def add_text(self, text: str) -> None:
        self._texts[-1].append(text)

    def end(self, name: str) -> None:
        self.unreported_size = 0
        self._path.pop().text = "".join(self._texts.pop())
        self._namespaces = self._namespaces.parents

    def _expand(self, name: str) -> tuple[str, str]:
        """Return the local part of a name and its namespace, and count their length."""
        prefix, _, local = name.rpartition(":")
        if (namespace := self._namespaces.get(prefix)) is None:
            raise XmlError("a prefix has no namespace")
        self._names_length += len(escape(namespace)) + len(local)
        if self._names_length > self._limits.names_length:
            raise XmlLimitError("its names are too long, with their namespaces")
        return local, namespace
