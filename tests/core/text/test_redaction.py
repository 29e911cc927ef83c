"""The error messages of other programs are quoted without their secrets."""

from __future__ import annotations

import pytest

from capsa.core.text.redaction import redact_message


@pytest.mark.parametrize(
    "message",
    [
        'Update ReadFrom failed: sftp: "Failure" (SSH_FX_FAILURE)',
        "552 Requested file action aborted. Exceeded storage allocation",
        "couldn't upload: accountLimitReached: I/O error",
        "failed to authenticate decrypted block - bad password?",
        "",
    ],
)
def test_an_ordinary_message_is_kept(message):
    assert redact_message(message) == message


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ('Put "https://host/a?X-Amz-Credential=hush&sig=hush": refused', "Put ... refused"),
        ('Put "https://upload.example/session/hush": refused', "Put ... refused"),
        ("open ftp://ann:hush@host failed", "open ... failed"),
        ("PUT /a?tempauth=hush failed", "PUT ... failed"),
        ("refused: Authorization: Bearer hush", "refused: ..."),
        ("bad header Basic hush", "bad header ..."),
        ('body {"refresh_token": "hush hush"}', "body ..."),
        ("wrong password: hush hush", "wrong ..."),
        ("<Code>Denied</Code><AccessKeyId>HUSH</AccessKeyId>", "Denied"),
        ("user AKIAIOSFODNNEXAMPLE with wJalrXUtnFEMI/K7MDENG or eyJhbGc.eyJzdWI.abc", "user ... with ... or ..."),
        ("code 493817 and 0123abcd-4567 are invalid", "code ... and ... are invalid"),
        ("red \x1b[31m text\nand a second line", "red ... text and a second line"),
    ],
)
def test_everything_that_may_be_a_secret_is_left_out(message, shown):
    assert redact_message(message) == shown


def test_a_long_message_keeps_its_end():
    shown = redact_message("step failed: " * 100 + "the cause")
    assert len(shown) < 210 and shown.startswith("... ") and shown.endswith(" the cause")


@pytest.mark.parametrize(
    "message",
    [
        'password "correct horse" rejected',
        "500 'PASS CorrectHorse': command not understood",
        "invalid token horse",
        "<Password>horse</Password>",
    ],
)
def test_the_word_after_a_label_without_a_colon_is_left_out(message):
    assert "horse" not in redact_message(message).lower()
