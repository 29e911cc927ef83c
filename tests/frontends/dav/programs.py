"""The sequences of requests that file managers and editors send."""

from __future__ import annotations

FINDER = b"""<?xml version="1.0" encoding="utf-8"?><D:propfind xmlns:D="DAV:"><D:prop><D:getlastmodified/>
<D:getcontentlength/><D:creationdate/><D:resourcetype/><D:quota-available-bytes/>
<A:appledoubleheader xmlns:A="http://www.apple.com/webdav_fs/props/"/></D:prop></D:propfind>"""


def copy_as_finder(drive, name, data):
    drive(404, "PROPFIND", name, FINDER, depth="0")
    drive(201, "PUT", name, b"")
    drive.unlock(name, drive.lock(200, name, depth="0", timeout="Second-600"))
    held = drive.lock(200, name, depth="0", timeout="Second-600")
    assert drive.read(name) == b""
    drive(204, "PUT", name, iter([data[:9], data[9:]]), x_expected_entity_length=str(len(data)), **held)
    drive(200, "LOCK", name, timeout="Second-600", **held)
    drive.unlock(name, held)
    assert [one["getcontentlength"] for one in drive.found(name, "0", FINDER).values()] == [str(len(data))]


def as_word(drive, data):
    drive(201, "PUT", "~WRD0000.tmp", data)
    drive.move(201, "doc.txt", "~WRL0001.tmp", overwrite="F")
    drive(404, "GET", "doc.txt")
    drive.move(201, "~WRD0000.tmp", "doc.txt", overwrite="F")
    drive(204, "DELETE", "~WRL0001.tmp")
