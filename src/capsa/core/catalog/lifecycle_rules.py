"""The lifecycle rules of an S3 bucket, as its settings store them. `capsa.core.lifecycle` applies them."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final, TypeAlias

from msgspec import Meta, Struct

from capsa.core.catalog.entries import Count

DAYS_MAX: Final = 2**31 - 1

Days: TypeAlias = Annotated[int, Meta(ge=0, le=DAYS_MAX)]


class FilterForm(IntEnum):
    """How a client has written a filter. Tools such as Terraform wait until they read back what they have sent."""

    PLAIN = 0
    """The conditions are directly in `Filter`."""
    AND = 1
    """The conditions are in `Filter` and `And`."""
    PREFIX = 2
    """The rule has a `Prefix` instead of a `Filter`."""


class ObjectFilter(Struct, frozen=True, array_like=True, gc=False):
    """The conditions that an object must all meet for a rule to apply. None means that there is no such condition."""

    form: FilterForm = FilterForm.PLAIN
    prefix: str | None = None
    """The beginning of the object's key, without the bucket."""
    tags: tuple[tuple[str, str], ...] = ()
    larger_than: Count | None = None
    """The exclusive lower bound of the object's size, in bytes."""
    smaller_than: Count | None = None
    """The exclusive upper bound of the object's size, in bytes."""

    def matches(self, key: str, size: int = 0, tags: tuple[tuple[str, str], ...] = ()) -> bool:
        return (
            key.startswith(self.prefix or "")
            and all(tag in tags for tag in self.tags)
            and (self.larger_than is None or size > self.larger_than)
            and (self.smaller_than is None or size < self.smaller_than)
        )

    def is_within(self, other: ObjectFilter) -> bool:
        """Whether the other filter matches every object that this one matches."""
        return (
            (self.prefix or "").startswith(other.prefix or "")
            and set(self.tags).issuperset(other.tags)
            and _is_at_least(self.larger_than, other.larger_than)
            and (other.smaller_than is None or _is_at_most(self.smaller_than, other.smaller_than))
        )


class LifecycleRule(Struct, frozen=True, array_like=True, gc=False):
    """One rule of a bucket's lifecycle configuration. A number of days is 0 if the rule lacks that action."""

    id: str
    is_enabled: bool = True
    filter: ObjectFilter = ObjectFilter()
    days: Days = 0
    """The age at which a current version expires."""
    date: Count | None = None
    """The Unix time from which current versions expire, whatever their age."""
    removes_lone_markers: bool | None = None
    """Whether a delete marker is removed as soon as it hides nothing; None if the client has not said."""
    noncurrent_days: Days = 0
    """For how many days a version is kept after it was overwritten or deleted."""
    kept_versions: Count = 0
    """How many of an object's newest noncurrent versions are kept, whatever their age."""
    upload_days: Days = 0
    """The age at which an unfinished multipart upload is aborted."""

    @property
    def expires_current(self) -> bool:
        return bool(self.days) or self.date is not None

    def is_within(self, other: LifecycleRule) -> bool:
        """Whether this rule removes no version that the other rule would keep, and none earlier."""
        spares_current = (not self.days or 0 < other.days <= self.days) and (
            self.date is None or _is_at_most(other.date, self.date)
        )
        spares_noncurrent = not self.noncurrent_days or (
            0 < other.noncurrent_days <= self.noncurrent_days and other.kept_versions <= self.kept_versions
        )
        return spares_current and spares_noncurrent and self.filter.is_within(other.filter)


def _is_at_least(value: int | None, bound: int | None) -> bool:
    return bound is None or (value is not None and value >= bound)


def _is_at_most(value: int | None, bound: int) -> bool:
    return value is not None and value <= bound
