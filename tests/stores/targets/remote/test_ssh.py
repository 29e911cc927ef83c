"""ssh's command line, and the failures that `tests/big/test_sftp.py` cannot cause on a loopback device."""

from __future__ import annotations

import pytest

from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.stores.bucket.base import BucketError
from capsa.stores.targets.connections import LoginError
from capsa.stores.targets.directory import OutOfReachError
from capsa.stores.targets.remote.sftp.ssh import explain_failed_login, ssh_command

LOCATION = parse_sftp_location("sftp://ann@[::1]:2222/folder")


def test_the_host_follows_the_end_of_the_options_and_the_path_is_left_out():
    words = [word for word in ssh_command(LOCATION) if not word.startswith("-o")]
    assert words == ["ssh", "-l", "ann", "-p", "2222", "-s", "--", "::1", "sftp"]


@pytest.mark.parametrize(
    ("stderr", "kind", "end"),
    [
        (["ssh: Could not resolve hostname nas: Name or service not known"], OutOfReachError, "not known."),
        (["ssh: connect to host nas port 22: Permission denied"], OutOfReachError, "reach: Permission denied."),
        (["channel 0: open failed: connect failed: No route to host", "more"], OutOfReachError, "No route to host."),
        (["@ WARNING: REVOKED HOST KEY DETECTED! @", "Host key verification failed."], LoginError, "revoked."),
        (["kex_exchange_identification: read: Connection reset by peer"], BucketError, "reset by peer."),
        ([], BucketError, "with ssh."),
    ],
)
def test_a_failed_login_is_classified(stderr, kind, end):
    error = explain_failed_login(LOCATION, stderr)
    assert type(error) is kind and error.message.endswith(end)
