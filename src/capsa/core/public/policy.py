"""The S3 bucket policies that capsa accepts: those that only let everybody get objects, or list them.

See "IAM JSON policy element reference" in Amazon's documentation. Any other element is refused, because a policy that
lost a restriction would publish more than its author has meant.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.files.exact_names import name_of_path
from capsa.core.files.names import CONTROLS, SEPARATOR
from capsa.errors import UsageError

SIZE_MAX: Final = 7500
"""The maximum size of a policy in bytes, with which it fits into one note of the catalog."""
_ARN: Final = "arn:aws:s3:::"
_VERSIONS: Final = ("2012-10-17", "2008-10-17")
_EVERYBODY: Final = ("*", {"AWS": "*"}, {"AWS": ["*"]})
_GET: Final = "s3:getobject"
_LIST: Final = "s3:listbucket"
_LOCATE: Final = "s3:getbucketlocation"
_PATTERN_SIGNS: Final = ("*", "?", "${")


class PolicyError(UsageError):
    """A bucket policy is malformed, or asks for more than public reading."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"This bucket policy is refused, because {reason}.")


class Policy(Struct, frozen=True):
    """What a bucket's policy lets everybody do. Prefixes are beginnings of object keys, and "" is the whole bucket."""

    bucket: str
    text: str
    """The policy's JSON, as the client has sent it."""
    readable: frozenset[str] = frozenset()
    """The prefixes of the objects that everybody may get."""
    listable: frozenset[str] = frozenset()
    """The prefixes of the objects that everybody may list."""
    allows_location: bool = False
    """Whether everybody may ask for the bucket's region."""

    @property
    def prefixes(self) -> frozenset[str]:
        """Return the prefixes of all objects whose content or name is public."""
        return self.readable | self.listable

    def allows_get(self, key: str) -> bool:
        """Whether everybody may get the current version of the object with this key."""
        return key.startswith(tuple(self.readable))

    def allows_list(self, prefix: str) -> bool:
        """Whether everybody may list the objects whose keys begin with a prefix."""
        return prefix.startswith(tuple(self.listable))

    def prefixes_covering(self, folder: str) -> frozenset[str]:
        """Return the public prefixes that cover any object in a stored folder."""
        inside = (name_of_path(folder) or folder) + SEPARATOR
        starts = {prefix: f"{self.bucket}{SEPARATOR}{prefix}" for prefix in self.prefixes}
        return frozenset(one for one, start in starts.items() if start.startswith(inside) or inside.startswith(start))

    def without_folders(self, folders: Iterable[str]) -> Policy:
        """Return a narrower policy that makes nothing in the given stored folders public.

        Each prefix that overlaps one of the folders is dropped as a whole.
        """
        withheld = {prefix for folder in folders for prefix in self.prefixes_covering(folder)}
        return replace(self, readable=self.readable - withheld, listable=self.listable - withheld)


def parse_policy(bucket: str, text: str) -> Policy:
    """Parse the JSON of a bucket's policy. Raises `PolicyError` unless all of it can be applied."""
    if len(text.encode()) > SIZE_MAX:
        raise PolicyError(f"it has more than {SIZE_MAX:,} bytes")
    try:
        parsed = json.loads(text, object_pairs_hook=_without_repeats)
    except ValueError, RecursionError:
        raise PolicyError("it is not valid JSON") from None
    document = _object(parsed, "a policy", ("Version", "Id", "Statement"))
    if document.get("Version", _VERSIONS[0]) not in _VERSIONS:
        raise PolicyError(f"its Version is not {_VERSIONS[0]}")
    if not (statements := document.get("Statement")):
        raise PolicyError("it has no Statement")
    policy = Policy(bucket, text)
    for statement in statements if isinstance(statements, list) else [statements]:
        policy = _with_statement(policy, statement)
    return policy


def _with_statement(policy: Policy, parsed: object) -> Policy:
    statement = _object(parsed, "a statement", ("Sid", "Effect", "Principal", "Action", "Resource", "Condition"))
    if statement.get("Effect") != "Allow":
        raise PolicyError("capsa supports only statements whose Effect is Allow")
    if statement.get("Principal") not in _EVERYBODY:
        raise PolicyError('capsa supports only the Principal "*"; give a program an access key instead')
    actions = _actions(statement.get("Action"))
    resources = _texts(statement.get("Resource"), "Resource")
    whole_bucket = _ARN + policy.bucket
    prefixes = {_object_prefix(one, whole_bucket) for one in resources if one != whole_bucket}
    if _GET in actions and not prefixes:
        raise PolicyError(f"s3:GetObject needs a Resource such as {whole_bucket}/*")
    if actions - {_GET} and whole_bucket not in resources:
        raise PolicyError(f"s3:ListBucket and s3:GetBucketLocation need the Resource {whole_bucket}")
    listed = {""}
    if (condition := statement.get("Condition", {})) != {}:
        if actions != {_LIST}:
            raise PolicyError("capsa supports a Condition only in a statement whose only Action is s3:ListBucket")
        listed = _listed_prefixes(condition)
    return replace(
        policy,
        readable=policy.readable | prefixes if _GET in actions else policy.readable,
        listable=policy.listable | listed if _LIST in actions else policy.listable,
        allows_location=policy.allows_location or _LOCATE in actions,
    )


def _actions(parsed: object) -> set[str]:
    actions = _texts(parsed, "Action")
    if other := [one for one in actions if one.lower() not in (_GET, _LIST, _LOCATE)]:
        raise PolicyError(
            f"capsa supports only the actions s3:GetObject, s3:ListBucket and s3:GetBucketLocation, not {other[0]!a}"
        )
    return {one.lower() for one in actions}


def _object_prefix(resource: str, whole_bucket: str) -> str:
    if not resource.startswith(whole_bucket + SEPARATOR) or not resource.endswith("*"):
        raise PolicyError(f"the Resource {resource!a} is neither {whole_bucket} nor {whole_bucket}/PREFIX*")
    return _plain(resource.removeprefix(whole_bucket + SEPARATOR).removesuffix("*"))


def _listed_prefixes(parsed: object) -> set[str]:
    """Return the prefixes to which a condition limits listings.

    An exact prefix counts like a pattern, because one listing without a delimiter shows all names that begin with it.
    """
    condition = _object(parsed, "a Condition", ("StringEquals", "StringLike"))
    if len(condition) != 1:
        raise PolicyError("capsa supports only one operator in a Condition")
    [(operator, keys)] = condition.items()
    values = _texts(_object(keys, operator, ("s3:prefix",)).get("s3:prefix"), "s3:prefix")
    return {_plain(one.removesuffix("*") if operator == "StringLike" else one) for one in values}


def _plain(prefix: str) -> str:
    if any(sign in prefix for sign in _PATTERN_SIGNS):
        raise PolicyError(f"capsa supports no variable, and a wildcard only at the end of a pattern: {prefix!a}")
    if CONTROLS.search(prefix) or any("\ud800" <= character <= "\udfff" for character in prefix):
        raise PolicyError(f"no object's key can begin with {prefix!a}")
    return prefix


def _object(parsed: object, what: str, names: Collection[str]) -> dict[str, object]:
    if not isinstance(parsed, dict):
        raise PolicyError(f"{what} must be a JSON object")
    if other := [name for name in parsed if name not in names]:
        raise PolicyError(f"capsa does not support {other[0]!a} in {what}")
    return parsed


def _texts(parsed: object, name: str) -> list[str]:
    items = parsed if isinstance(parsed, list) else [parsed]
    texts = [one for one in items if isinstance(one, str)]
    if not texts or len(texts) < len(items):
        raise PolicyError(f"{name} must be a text, or a list of texts")
    return texts


def _without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
    if len(members := dict(pairs)) < len(pairs):
        raise PolicyError("a JSON object in it has the same name twice")
    return members
