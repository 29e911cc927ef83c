"""Have WsgiDAV judge a request: its headers, conditions, locks and XML. Its resources only note what it would do."""

from __future__ import annotations

import io
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote, unquote

from starlette.requests import Request
from starlette.responses import Response
from wsgidav.dav_error import DAVError, PRECONDITION_CODE_ProtectedProperty
from wsgidav.dav_provider import DAVProvider, _DAVResource
from wsgidav.request_server import RequestServer
from wsgidav.xml_tools import etree

from capsa.api.view.tree import Item
from capsa.core.files.filenames import unspell
from capsa.faces.dav.locks import Locks, lock_path
from capsa.faces.dav.properties import DAV, LOCKS, Facts, Wanted
from capsa.faces.dav.requests import Document, href_of, parse_time
from capsa.faces.http.conditions import parse_date

_TIMES: Final = (f"{DAV}getlastmodified", f"{DAV}lastmodified", "{urn:schemas-microsoft-com:}Win32LastModifiedTime")
"""Properties by which programs set the time of a file."""
_SETTABLE: Final = (f"{DAV}creationdate", f"{DAV}displayname", f"{DAV}getcontentlanguage")
_PASSED: Final = (
    *("depth", "overwrite", "timeout", "lock-token", "content-range", "content-encoding"),
    *("if", "if-match", "if-none-match", "if-unmodified-since"),
)


class Judge(DAVProvider):  # type: ignore[misc]
    """Judges one request. Afterwards it has what that `wanted`, and the `mtime_ns` and `changes` that it would make."""

    def __init__(self, locks: Locks, principal: str, known: Mapping[str, Facts | None]) -> None:
        """`known` has the keys that the request names, and their folders."""
        super().__init__()
        self.share_path, self.lock_manager = "", locks
        self._known = dict(known)
        self._environ: dict[str, Any] = {
            "wsgidav.provider": self,
            "wsgidav.app": self,
            "wsgidav.config": {},
            "wsgidav.verbose": 0,
            "wsgidav.auth.user_name": principal,
            "wsgi.url_scheme": "http",
            "HTTP_HOST": "",
        }
        self.wanted = Wanted()
        self.mtime_ns: int | None = None
        self.changes: dict[str, str | None] = {}
        """The XML of properties by their names; None for one that is removed."""

    def judge(self, request: Request, key: str, document: Document, target: str | None = None) -> Response:
        """Return the answer that is right if the request succeeds; raise `DAVError` if it must not."""
        method, environ = "HEAD" if request.method == "GET" else request.method, self._environ
        passed = (*_PASSED[1:], "if-modified-since") if method == "HEAD" else _PASSED
        given = {name: request.headers[name] for name in passed if name in request.headers}
        given = {name: text for name, text in given.items() if not name.endswith("-since") or parse_date(text)}
        environ |= {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in given.items()}
        environ |= {"REQUEST_METHOD": method, "PATH_INFO": lock_path(key), "wsgi.input": io.BytesIO(document.data)}
        environ["CONTENT_LENGTH"] = str(len(document.data))
        if target is not None:
            environ["HTTP_DESTINATION"] = quote(lock_path(target))
        if (facts := self._known[key]) is None and "if-match" in given:  # WsgiDAV heeds it only for what exists
            raise DAVError(412, "There is no such file.")
        if method == "PROPFIND" and facts is not None and not facts.is_folder:
            environ["HTTP_DEPTH"] = "0"
        if method not in ("HEAD", "PROPFIND"):
            self.lock_manager.sweep()
        server, head = RequestServer(self), list[tuple[str, Sequence[tuple[str, str]]]]()
        server.allow_propfind_infinite = False
        body = b"".join(server(environ, lambda status, headers: head.append((status, headers))))
        self.wanted = Wanted(only_names=True) if f"{DAV}propname" in document.names else self.wanted
        status, headers = int(head[0][0][:3]), {name.lower(): value for name, value in head[0][1]}
        if not headers.get("content-type", "").startswith("application/xml"):
            return Response(status_code=status)
        return Response(
            body, status, {name: headers[name] for name in ("content-type", "lock-token") if name in headers}
        )

    def check_unlocked(self, key: str) -> None:
        """Raise `DAVError` if a key or something in it is locked, unless the request that was judged has the tokens."""
        tokens, principal = self._environ["wsgidav.ifLockTokenList"], self._environ["wsgidav.user_name"]
        self.lock_manager.check_write_permission(
            url=lock_path(key), depth="infinity", token_list=tokens, principal=principal
        )

    def writing(self, key: str) -> Any:
        """Return a context in which no other program can lock a key."""
        tokens, principal = self._environ["wsgidav.ifLockTokenList"], self._environ["wsgidav.user_name"]
        return self.lock_manager.write_transaction(url=lock_path(key), token_list=tokens, principal=principal)

    def locks_on(self, facts: Facts) -> str:
        """Return the XML of the locks on a resource; nothing if it has none."""
        if not self.lock_manager.has_any(facts.item.key):
            return ""
        self._known[facts.item.key] = facts
        return _xml(_Resource(facts, self._environ).get_property_value(LOCKS))

    # --- what WsgiDAV calls

    def get_resource_inst(self, path: str | None, environ: dict[str, Any]) -> _Resource | None:
        if path is None:
            return None
        key = unquote(path.strip("/"))
        facts = self._known.get(key, Facts(Item(key), is_folder=True, modified=0))  # else a locked folder above
        return None if facts is None else _Resource(facts, environ)

    def make_empty(self, key: str) -> _Resource:
        facts = self._known[key] = Facts(Item(key), is_folder=False, modified=0)
        return _Resource(facts, self._environ)

    def ref_url_to_path(self, ref_url: str) -> str:
        return ref_url

    def resolve_provider(self, path: str) -> tuple[str, Judge]:
        return "/", self


class _Resource(_DAVResource):  # type: ignore[misc]
    provider: Judge

    def __init__(self, facts: Facts, environ: dict[str, Any]) -> None:
        super().__init__(lock_path(facts.item.key), facts.is_folder, environ)
        self._facts = facts

    def get_ref_url(self) -> str:
        return lock_path(self._facts.item.key)

    def get_href(self) -> str:
        return href_of(unspell(self._facts.item.key)) + ("/" if self.is_collection else "")

    def get_content_length(self) -> int:
        return self._facts.size

    def get_last_modified(self) -> int:
        return self._facts.modified

    def get_etag(self) -> str | None:
        return self._facts.tag

    def support_etag(self) -> bool:
        return True

    def support_ranges(self) -> bool:
        return False

    def get_content_type(self) -> str:
        return ""

    def get_member_list(self) -> list[_Resource]:
        return []

    def get_properties(self, mode: str, *, name_list: Sequence[str] | None = None) -> list[object]:
        self.provider.wanted = Wanted(None if name_list is None else [*dict.fromkeys(name_list)])
        return []

    def set_property_value(self, name: str, value: Any, *, dry_run: bool = False) -> None:
        if name in _TIMES and value is not None:
            if (mtime_ns := parse_time(value.text or "")) is None:
                raise DAVError(409, "This is no time.")
            self.provider.mtime_ns = None if dry_run else mtime_ns
        elif name.startswith(DAV) and name not in _SETTABLE:
            raise DAVError(403, err_condition=PRECONDITION_CODE_ProtectedProperty)
        elif not dry_run:
            self.provider.changes[name] = None if value is None else _xml(value)

    def create_empty_resource(self, name: str) -> _Resource:
        return self.provider.make_empty(unquote(f"{self.path}/{name}".strip("/")))

    def create_collection(self, name: str) -> None:
        pass

    def begin_write(self, *, content_type: str | None = None) -> io.BytesIO:
        return io.BytesIO()

    def handle_delete(self) -> bool:
        return True

    def handle_copy(self, dest_path: str, *, depth_infinity: bool) -> bool:
        return True

    def handle_move(self, dest_path: str) -> bool:
        return True


def _xml(element: Any) -> str:
    element.tail = None
    return str(etree.tostring(element, encoding="unicode"))
