"""A record of a computer's targets."""

from __future__ import annotations

from capsa.core.backup.records import mark_of
from capsa.core.targets.record import RecordedTarget, TargetsRecord

HERE, LOST, OTHER = (bytes([number]) * 32 for number in (1, 2, 3))
USB = RecordedTarget("0123456789abcdef", "USB", "/media/my usb")
BUCKET = RecordedTarget("fedcba9876543210", "cloud", "s3://backups/ann", "https://s3.example.net", "eu")
RECORD = TargetsRecord(1, HERE, 1_797_000_000, (USB, BUCKET), (mark_of(LOST, USB.id),))
