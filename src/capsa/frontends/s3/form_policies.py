"""The signed policy of a POST upload, which limits the fields of its form and the size of its file.

See "POST policy" in the API reference of Amazon S3.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from capsa.frontends.s3.documents import parse_time
from capsa.frontends.s3.errors import S3Error

_TIME: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)", re.ASCII)
_ANY_SIZE: Final = range(2**63)
_FREE_FIELDS: Final = ("awsaccesskeyid", "policy", "signature", "x-amz-signature")
_FREE_PREFIXES: Final = ("x-ignore-", "x-amz-checksum-")
"""The beginnings of the names of further fields that need no condition. A checksum can only make an upload fail."""


class FieldCondition(Struct, frozen=True):
    """A condition on the value of one field of a form."""

    field: str
    """The name of the field, in lower case."""
    value: str
    is_prefix: bool = False
    """Whether the field only has to begin with the value."""

    def is_met(self, given: str) -> bool:
        """Whether the condition allows a value. Browsers read a content type as a list, so each item must match."""
        if not self.is_prefix:
            return given == self.value
        items = [item.strip() for item in given.split(",")] if self.field == "content-type" else [given]
        return all(item.startswith(self.value) for item in items)


class FormPolicy(Struct, frozen=True):
    """The policy of a form."""

    expires: float
    """The Unix time until which the form can be used."""
    conditions: tuple[FieldCondition, ...]
    sizes: range
    """The sizes in bytes that the file may have."""

    def check(self, fields: Mapping[str, str], now: float) -> None:
        """Raise `AccessDenied` unless the policy allows these fields now. A missing field counts as empty."""
        if now > self.expires:
            raise _denied("it has expired")
        for condition in self.conditions:
            if not condition.is_met(fields.get(condition.field, "")):
                verb = "begin with" if condition.is_prefix else "be"
                raise _denied(f"the field {condition.field} must {verb} {json.dumps(condition.value)}")
        covered = {*_FREE_FIELDS, *(condition.field for condition in self.conditions)}
        for name in fields:
            if name not in covered and not name.startswith(_FREE_PREFIXES):
                raise _denied(f"it has no condition for the field {name[:80]}")


def parse_form_policy(encoded: str) -> FormPolicy:
    """Parse the field `policy`, which is JSON in Base64. Raises `InvalidPolicyDocument`."""
    try:
        document = json.loads(b64decode(encoded).decode())
    except ValueError, RecursionError:
        raise _invalid("it is not JSON in Base64") from None
    match document:
        case {"expiration": str(expiration), "conditions": list(written)} if len(document) == 2:
            pass
        case _:
            raise _invalid("it must consist of an expiration and a list of conditions")
    conditions, sizes = list[FieldCondition](), _ANY_SIZE
    for one in written:
        if isinstance(condition := _parse_condition(one), range):
            sizes = range(max(sizes.start, condition.start), min(sizes.stop, condition.stop))
        else:
            conditions.append(condition)
    return FormPolicy(_parse_expiration(expiration), tuple(conditions), sizes)


def _parse_condition(written: object) -> FieldCondition | range:
    """Return a condition on a field, or the sizes that a `content-length-range` allows."""
    match written:
        case dict() if len(written) == 1:
            [(field, value)] = written.items()
            return FieldCondition(field.lower(), _text(value))
        case [str(operator), str(field), value] if operator.lower() in ("eq", "starts-with") and field.startswith("$"):
            return FieldCondition(field[1:].lower(), _text(value), is_prefix=operator.lower() != "eq")
        case [str(operator), least, most] if operator.lower() == "content-length-range":
            return range(_size(least), _size(most) + 1)
    raise _invalid("a condition is neither an exact match, nor starts-with, nor content-length-range")


def _text(value: object) -> str:
    if not isinstance(value, str) or any("\ud800" <= character <= "\udfff" for character in value):
        raise _invalid("the value of a condition is not a text")
    return value


def _size(value: object) -> int:
    """Return a limit of the file's size. Some SDKs write it as a text."""
    if not re.fullmatch(r"[0-9]{1,19}", str(value)):
        raise _invalid("a limit of content-length-range is not a whole number")
    return int(str(value))


def _parse_expiration(text: str) -> float:
    try:
        if _TIME.fullmatch(text):
            return parse_time(text)
    except ValueError, OverflowError:
        pass
    raise _invalid("its expiration is not a time such as 2036-01-31T00:00:00Z")


def _invalid(reason: str) -> S3Error:
    return S3Error("InvalidPolicyDocument", f"The form's policy cannot be used, because {reason}.")


def _denied(reason: str) -> S3Error:
    return S3Error("AccessDenied", f"The form's policy refuses this upload, because {reason}.")
