"""The console, stop events and job objects. Each test runs in a child that has an invisible console of its own."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from subprocess import PIPE

import pytest

import capsa
from capsa.api.home.folder import SHOWN, WORDS_FILE, read_note
from capsa.platform.windows.pipes import creator_of

pytestmark = pytest.mark.steady
PRELUDE = r"""
import asyncio, ctypes, msvcrt, os, subprocess, sys, threading
from capsa.platform import processes, signals, terminal
from capsa.platform.windows.console import InputRecord

def press(text):
    keyboard = ctypes.c_void_p(msvcrt.get_osfhandle(os.open("CONIN$", os.O_RDWR)))
    for unit in memoryview(text.encode("utf-16-le")).cast("H"):
        for is_down in (1, 0):
            event, count = InputRecord(1, is_down, 1, 0, 0, unit), ctypes.c_ulong()
            assert ctypes.windll.kernel32.WriteConsoleInputW(keyboard, ctypes.byref(event), 1, ctypes.byref(count))

def shown():
    screen = ctypes.c_void_p(msvcrt.get_osfhandle(os.open("CONOUT$", os.O_RDWR)))
    text = ctypes.create_unicode_buffer(41)
    assert ctypes.windll.kernel32.ReadConsoleOutputCharacterW(screen, text, 40, 0, ctypes.byref(ctypes.c_ulong()))
    return text.value.rstrip()
"""
WAIT = "import time; print(flush=True); time.sleep(600)"


def start(code, program=sys.executable):
    """Start a child. Its stderr is no pipe, because Wine's desktop process would inherit that and keep it open."""
    flags = subprocess.CREATE_NO_WINDOW
    return subprocess.Popen([program, "-c", PRELUDE + code], stdin=PIPE, stdout=PIPE, creationflags=flags)


def run(code):
    with start(code) as process:
        output, _ = process.communicate(timeout=120)
    assert process.returncode == 0
    return output.decode().splitlines()


@pytest.mark.parametrize(("hidden", "screen"), [(True, "Word:"), (False, "Word: ac")])
def test_an_answer_is_edited_and_only_shown_if_it_is_no_secret(hidden, screen):
    code = f"""
dialogue = terminal.open_dialogue()
press("early")
with dialogue.asking(hidden={hidden}, edited=True):
    dialogue.write(b"Word: ")
    press("ab\\bc\\r")
    print(dialogue.read(100), shown(), sep="\\n")
"""
    assert run(code) == [r"b'ac\n'", screen]


def test_a_pasted_secret_may_have_any_characters_and_its_rest_is_discarded():
    code = r"""
dialogue = terminal.open_dialogue()
with dialogue.asking(hidden=True, edited=True):
    press("\xfc\U0001f511\U0001f511\b\r")
    print(ascii(dialogue.read(100).decode()))
    press("more\r")
print(terminal.open_dialogue().is_ready(0.05))
threading.Timer(0.05, dialogue.wake).start()
print(dialogue.read(100))
"""
    assert run(code) == [r"'\xfc\U0001f511\n'", "False", "b''"]


def test_single_keys_reach_the_event_loop():
    code = r"""
async def main():
    sys.stdin, keys = open(os.open("CONIN$", os.O_RDWR)), asyncio.Queue()
    assert terminal.is_terminal(sys.stdin)
    with terminal.watch_keys(keys.put_nowait), terminal.watch_size(print):
        press("q\x03")
        print(await keys.get())
asyncio.run(main())
print(terminal.terminal_type(open(os.open("CONOUT$", os.O_RDWR), "w")) != "dumb", terminal.terminal_type(sys.stdout))
"""
    assert run(code) == [r"b'q\x03'", "True dumb"]


@pytest.mark.parametrize(
    ("request_name", "call"),
    [
        ("Ctrl-C", "kernel32.SetConsoleCtrlHandler(None, 0) and kernel32.GenerateConsoleCtrlEvent(0, 0)"),
        ("WM_ENDSESSION", "user32.SendNotifyMessageW(user32.FindWindowW(f'capsa-{os.getpid()}', None), 0x16, 1, 0)"),
    ],
)
def test_a_request_to_stop_reaches_the_event_loop(request_name, call):
    code = f"""
async def main():
    requests, kernel32, user32 = asyncio.Queue(), ctypes.windll.kernel32, ctypes.windll.user32
    signals.on_stop(requests.put_nowait, is_service=True)
    assert {call}
    print(await asyncio.wait_for(requests.get(), 30))
asyncio.run(main())
"""
    assert run(code) == [request_name]


def test_a_group_ends_when_its_parent_is_killed():
    code = f"""
async def main():
    await (await processes.start_group(sys.executable, "-c", {WAIT!r}, stdout=1)).wait()
asyncio.run(main())
"""
    with start(code) as parent:
        assert parent.stdout.readline()
        parent.kill()
        assert parent.stdout.read() == b""  # the child had the pipe, too


def test_what_a_successful_command_has_started_stays():
    daemon = "import sys; sys.stdin.read(); print('still there')"
    hook = f"import subprocess, sys; subprocess.Popen([sys.executable, '-c', {daemon!r}], stdin=0, stdout=1)"
    code = f"hook = processes.start_command([sys.executable, '-c', {hook!r}], stdin=0, stdout=1)\n"
    with start(code + "hook.wait(); processes.terminate(hook)") as parent:
        assert parent.wait() == 0
        assert parent.communicate()[0].strip() == b"still there"


def test_a_detached_python_is_started_without_the_launcher_of_a_virtual_environment(tmp_path):
    launcher = str(tmp_path / "Scripts" / "python.exe")  # it does not exist, so starting it would fail
    code = f"""
sys.prefix, sys.executable = {str(tmp_path)!r}, {launcher!r}
child = processes.start_detached([sys.executable, "-Xutf8", "-c", "import sys; print(sys.executable)"], stdout=1)
sys.exit(child.wait())
"""
    assert run(code) == [launcher]


def test_a_program_without_a_console_gives_its_children_an_invisible_one():
    code = "print(terminal.without_window()['creationflags'] == subprocess.CREATE_NO_WINDOW)"
    assert run(code) == ["False"]
    with start(code, Path(sys.executable).with_name("pythonw.exe")) as process:
        assert process.communicate()[0].strip() == b"True"


def test_init_at_a_console_asks_nothing_and_notes_that_the_words_were_shown(tmp_path):
    code = f"""
from capsa.frontends.cli import main
from capsa.platform.windows.console import ConsoleDialogue
ConsoleDialogue.write = lambda self, prompt: (os.write(1, prompt), press("1\\r"))
sys.stdin, sys.stdout = open("CONIN$"), open(os.open("CONOUT$", os.O_RDWR), "w")
sys.exit(main(["--home", {str(tmp_path)!r}, "init", "--no-passphrase"]))
"""
    assert run(code) == []
    assert read_note(tmp_path, WORDS_FILE) == SHOWN


def test_both_ends_of_a_pipe_name_the_program_that_created_it():
    ends = os.pipe()
    assert all(creator_of(end).lower().endswith("python.exe") for end in ends)
    for end in ends:
        os.close(end)


@pytest.mark.parametrize(("trust", "status"), [("", 7), ("1", 0)])
def test_a_real_pipe_of_a_text_shell_is_refused_unless_it_is_trusted(tmp_path, trust, status):
    """This Python creates the pipes, and so stands in for PowerShell."""
    code = """
import sys
from capsa.frontends.cli import main
from capsa.platform import pipes
pipes.TEXT_SHELLS = ("python",)
sys.exit(main(sys.argv[1:]))
"""
    data, environment = b"a\r\n\xff\n", os.environ | {"CAPSA_TRUST_PIPES": trust}
    capsa.create_home(home := tmp_path / "home", name="Ann", copies=0)
    with capsa.Client(home) as client:
        client.write("stored", data)
    for words in (("put", "-", "--as", "piped"), ("get", "stored", "-o", "-")):
        command = [sys.executable, "-c", code, "--home", str(home), *words]
        done = subprocess.run(command, input=data, capture_output=True, env=environment, check=False)
        assert done.returncode == status, done.stderr
    assert done.stdout == (b"" if status else data)
