"""XML is read as other parsers read it, and refused before it takes much memory."""

from __future__ import annotations

import tracemalloc
from xml.etree import ElementTree

import pytest

from capsa.core.xml_reader import XmlError, XmlLimitError, XmlLimits, parse_xml
from capsa.frontends.s3.documents import document, element, fields, parse

LIMITS = XmlLimits(elements=5000, attributes=5000, depth=8, names_length=100_000)
LONG = "u" * 30_000


def numbered(pattern, count):
    return "".join(map(pattern.format, range(count)))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_namespaces_have_their_scope_and_long_texts_stay_whole(encoding):
    text = f'<a xmlns="1" xmlns:x="2"><x:b xmlns:x="3" xml:lang="de"><c xmlns=""/></x:b><x:d>{"€&lt;" * 5000}</x:d></a>'
    ours = parse_xml(text.encode(encoding), LIMITS).walk()
    assert [(f"{{{one.namespace}}}{one.name}".removeprefix("{}"), one.text) for one in ours] == [
        (one.tag, one.text or "") for one in ElementTree.fromstring(text).iter()
    ]


@pytest.mark.parametrize(
    ("start", "repeated", "count", "end"),
    [
        pytest.param(f'<a xmlns="{LONG}">', "<b{}/>", 3000, "</a>", id="namespace of elements"),
        pytest.param(f'<a xmlns:x="{LONG}"', ' x:b{}=""', 3000, "/>", id="namespace of attributes"),
        pytest.param("<a", ' b{}=""', 100_000, "/>", id="attributes of one tag"),
        pytest.param("<a>", '<b c="" d=""/>', 2501, "</a>", id="attributes of all tags"),
        pytest.param("<a>", "<b/>", 5000, "</a>", id="elements"),
        pytest.param("", "<a>", 9, "</a>" * 9, id="depth"),
    ],
)
def test_a_document_is_refused_before_it_expands(start, repeated, count, end):
    data = (start + numbered(repeated, count) + end).encode()
    tracemalloc.start()
    try:
        with pytest.raises(XmlLimitError):
            parse_xml(data, LIMITS)
        assert tracemalloc.get_traced_memory()[1] < 3_000_000
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("text", ["", "<a>", "<x:a/>", '<a xmlns:="u"/>', '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>'])
def test_a_malformed_document_or_a_dtd_is_refused(text):
    with pytest.raises(XmlError):
        parse_xml(text.encode(), LIMITS)


@pytest.mark.gate
def test_the_longest_list_of_parts_fits_the_limits_of_s3():
    part = element("Part", fields(PartNumber=1, ETag="e" * 34, ChecksumCRC64NVME="c" * 12, ChecksumSHA256="c" * 44))
    assert len(parse(document("CompleteMultipartUpload", part * 10_000), "CompleteMultipartUpload").children) == 10_000
