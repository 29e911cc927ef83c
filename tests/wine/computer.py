"""A Windows computer: a Wine prefix, and the programs that run in it."""

from __future__ import annotations

import json
import os
import select
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path, PureWindowsPath
from typing import Any

from capsa import __version__
from tests.process_ends import watch_process

ROOT = Path(__file__).parents[2]
INSTALLER = ROOT / "dist" / f"capsa-{__version__}-windows-x64.exe"
TESTER = ROOT / "build" / "windows" / "tester"
PATIENCE_S = 900
"""Only a program that hangs takes this long."""

_WINE = "/usr/lib/wine/wine64" if Path("/usr/lib/wine/wine64").exists() else "wine"  # Debian's script wants wine32
_USER = "Zoë Ann"
"""The paths of the program and of the data directory contain this name, with its space and its accent."""
_C_RUNTIME = ROOT / "build" / "windows" / "python" / "ucrtbase.dll"
_RANDOM_SOURCE = "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n"


class Computer:
    """Paths are those of Linux; as arguments of a program, they are converted to those of Windows."""

    def __init__(self, prefix: Path) -> None:
        self.prefix = prefix
        self.user = prefix / "drive_c" / "users" / _USER
        self.installation = self.user / "AppData" / "Local" / "Programs" / "capsa"
        self.program = self.installation / "program"
        self.home = self.user / "AppData" / "Local" / "capsa"
        self.shortcut = self.user / "AppData/Roaming/Microsoft/Windows/Start Menu/Programs/capsa.lnk"
        self._environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(prefix),  # Wine links Documents and other folders to those in the home directory
            "USER": _USER,
            "LC_ALL": "C.UTF-8",
            "WINEPREFIX": str(prefix),
            "WINEARCH": "win64",
            "WINEDEBUG": "-all",
            "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe,winedbg.exe,winebrowser.exe=",
        }

    @contextmanager
    def switched_on(self) -> Iterator[None]:
        """Create the prefix, and run Wine's server. That server creates all sockets, so it belongs to one network."""
        self.prefix.mkdir(exist_ok=True)
        self._quietly("wineserver", "--persistent")
        try:
            self._quietly(_WINE, "wineboot")
            # Without a graphics driver, Wine creates no windows, not even the hidden one that hears of a logoff.
            self._quietly(_WINE, "reg", "add", r"HKCU\Software\Wine\Drivers", "/v", "Graphics", "/d", "null", "/f")
            self._quietly(_WINE, "winecfg", "-v", "win10")
            for link in [path for path in self.user.rglob("*") if path.is_symlink()]:
                link.unlink()
                link.mkdir()
            self._add_random_source()
            self._add_c_runtime()
            self._stop_server()  # the desktop that runs now was started without the graphics driver
            self._quietly("wineserver", "--persistent")
            yield
        finally:
            self._stop_server()
            shutil.rmtree(self.prefix)

    def path(self, path: Path) -> str:
        """Return the path by which Windows reaches a file of Linux."""
        drive = self.prefix / "drive_c"
        return str(PureWindowsPath("C:/", path.relative_to(drive)) if path.is_relative_to(drive) else f"Z:{path}")

    def start(self, program: Path | str, *words: Path | str, **options: Any) -> subprocess.Popen[bytes]:
        """Start a program. Its standard streams are pipes: under Wine 8, Python does not start if one is a file."""
        arguments = [self.path(word) if isinstance(word, Path) else word for word in (program, *words)]
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        environment = self._environment | options.pop("variables", {})
        return subprocess.Popen([_WINE, *arguments], env=environment, **{"cwd": self.user, **streams, **options})

    def run(self, program: Path | str, *words: Path | str, status: int = 0, **options: Any) -> str:
        """Run a program, which must exit with this status; return its output."""
        with self.start(program, *words, **options) as process:
            output, errors = _read_until_exit(process)
        assert process.returncode == status, f"{program} {words}:\n{output}\n{errors}"
        return output

    def capsa(self, *words: Path | str, status: int = 0) -> list[dict[str, Any]]:
        """Run the installed command; return the JSON documents that it prints."""
        output = self.run(self.program / "bin" / "capsa.exe", "--json", *words, status=status)
        return [json.loads(line) for line in output.splitlines()]

    def python(self, code: str, *words: Path | str) -> str:
        """Run code with a Python that is not the installed one."""
        return self.run(TESTER / "python.exe", "-X", "utf8", "-c", code, *words).strip()

    def install(self) -> int:
        """Run the installer silently; return its exit status. A node that it starts keeps running."""
        streams = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        return self.start(INSTALLER, "/S", **streams).wait(PATIENCE_S)

    def uninstall(self) -> int:
        """Run the uninstaller silently. It usually starts a copy of itself and returns; with `_?=`, it is that copy."""
        copy = Path(shutil.copy(self.installation / "uninstall.exe", self.prefix / "drive_c"))
        streams = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        return self.start(copy, "/S", "_?=C:\\ignored", **streams).wait(PATIENCE_S)

    def processes(self) -> dict[int, list[str]]:
        """Return the command lines of the installed program's processes, by their ids on Windows."""
        code = "import json, psutil; print(json.dumps([p.info for p in psutil.process_iter(['pid', 'cmdline'])]))"
        found = {one["pid"]: one["cmdline"] for one in json.loads(self.python(code)) if one["cmdline"]}
        return {pid: words for pid, words in found.items() if words[0].startswith(self.path(self.installation))}

    @contextmanager
    def killer(self, *pids: int) -> Iterator[Callable[[], None]]:
        """Prepare a function that ends processes as the Task Manager does, without the delay of starting a program."""
        code = (
            "import contextlib, psutil, sys\n"
            "print(flush=True)\n"
            "for pid in sys.argv[1:] if sys.stdin.read() else ():\n"
            "    with contextlib.suppress(psutil.NoSuchProcess):\n"
            "        (process := psutil.Process(int(pid))).kill()\n"
            "        process.wait()"
        )
        with self.start(TESTER / "python.exe", "-c", code, *map(str, pids), stdin=subprocess.PIPE) as process:

            def kill() -> None:
                assert process.communicate(b"now", PATIENCE_S)[1] == b""

            assert process.stdout.readline()
            yield kill

    def kill(self, *pids: int) -> None:
        if pids:
            with self.killer(*pids) as kill:
                kill()

    @contextmanager
    def running(self, *words: Path | str) -> Iterator[Running]:
        """Run a command, such as `up`, until the end of the block at the latest."""
        streams = {"stdin": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with self.start(self.program / "bin" / "capsa.exe", "--json", *words, **streams) as process:
            try:
                yield Running(process)
            finally:
                process.kill()  # Python ends with its launcher

    def _quietly(self, *command: str) -> None:
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        subprocess.run(command, env=self._environment, check=True, timeout=PATIENCE_S, **streams)

    def _stop_server(self) -> None:
        """End the server of this prefix alone, with all its processes."""
        self._quietly("wineserver", "--kill")
        self._quietly("wineserver", "--wait")

    def _add_c_runtime(self) -> None:
        """Give Python the C runtime of Windows. That of Wine 8 lacks `crealf`, so importing numpy would abort."""
        shutil.copy(_C_RUNTIME, self.prefix / "drive_c/windows/system32")
        for program in ("python.exe", "pythonw.exe"):
            key = rf"HKCU\Software\Wine\AppDefaults\{program}\DllOverrides"
            self._quietly(_WINE, "reg", "add", key, "/v", "ucrtbase", "/d", "native", "/f")

    def _add_random_source(self) -> None:
        """Libraries that are written in Rust import ProcessPrng, which Wine 8 lacks: forward it to RtlGenRandom."""
        library = self.prefix / "drive_c/windows/system32/bcryptprimitives.dll"
        if not library.exists():
            (exports := self.prefix / "random.def").write_text(_RANDOM_SOURCE)
            subprocess.run(["ld", "-m", "i386pep", "--shared", "-e", "0", "-o", library, exports], check=True)


def _read_until_exit(process: subprocess.Popen[bytes]) -> list[str]:
    """Return stdout and stderr. Under Wine, a node that a command starts in the background keeps these pipes open."""
    read = {process.stdout.fileno(): b"", process.stderr.fileno(): b""}
    with os.fdopen(watch_process(process.pid), "rb", buffering=0) as ended:
        watched = [*read, ended]
        while (ready := select.select(watched, [], [], PATIENCE_S)[0]) != [ended]:
            if not ready:
                process.kill()
            for stream in read.keys() & ready:
                read[stream] += (more := os.read(stream, 1 << 16))
                if not more:
                    watched.remove(stream)
    return [text.decode(errors="replace") for text in read.values()]


class Running:
    """A command that is running, and the lines of its log that were read so far."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.log = ""

    def document(self) -> dict[str, Any]:
        """Return the next JSON document that the command prints."""
        while not (line := self.process.stdout.readline().decode(errors="replace")).startswith("{"):
            assert line, f"the command has ended:\n{self.log}"
            self.log += line
        document = json.loads(line)
        assert "error" not in document, f"{document}\n{self.log}"
        return document

    def finish(self) -> int:
        """Wait for the end of the command, and return its exit status. Its log must have no traceback."""
        self.log += self.process.stdout.read().decode(errors="replace")
        assert "Traceback" not in self.log, self.log
        return self.process.wait(PATIENCE_S)

    def end(self) -> list[dict[str, Any]]:
        """Kill the command; return the documents that it had printed, and that were not read yet."""
        self.process.kill()
        lines = self.process.stdout.read().split(b"\n")[:-1]
        return [json.loads(line) for line in lines if line.startswith(b"{")]
