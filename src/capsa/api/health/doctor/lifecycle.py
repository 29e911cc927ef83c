"""The doctor's list of the lifecycle rules of all buckets, so that the owner needs no S3 client to see them."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from capsa.advice import advise
from capsa.api.backup.mass_changes import find_new_rules
from capsa.api.home.connection import CommandContext
from capsa.api.keystore.unattended import open_unattended
from capsa.client.catalog.lifecycle import find_buckets_with_rules
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.lifecycle.descriptions import describe_rule
from capsa.errors import CapsaError, LockedError
from capsa.suppression import suppress_and_log


async def list_lifecycle_rules(connection: CommandContext) -> list[Finding]:
    """Return a finding for each rule; none if the keys cannot be unlocked without asking."""
    with suppress_and_log(CapsaError, reason="The health status reports an unreadable catalog."), suppress(LockedError):
        unlocked = replace(connection, opened=await open_unattended(connection))
        if buckets := await find_buckets_with_rules(await unlocked.contents()):
            new = await find_new_rules(unlocked)
            return [
                _finding(bucket, rule, is_new=(bucket, rule) in new)
                for bucket, settings in buckets.items()
                for rule in settings.lifecycle
            ]
    return []


def _finding(bucket: str, rule: LifecycleRule, *, is_new: bool) -> Finding:
    message, details = describe_rule(bucket, rule), {"bucket": bucket, "rule": rule.id}
    if not is_new:
        return Finding("lifecycle", Level.OK, message, details=details)
    remedy = advise(
        "What it expires counts towards a mass change. If the rule is intended, run `capsa acknowledge {bucket}`.",
        web="What it expires counts towards a mass change until you acknowledge that.",
        bucket=bucket,
    )
    return Finding("lifecycle", Level.NOTE, message, remedy, details)
