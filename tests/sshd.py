"""A real OpenSSH server on the loopback device, and an `ssh` that reads only the configuration of a test."""

from __future__ import annotations

import getpass
import os
import shlex
import shutil
import socket
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread


class Sshd:
    """Starts one `sshd -i` for each connection, as inetd does. So a changed configuration applies to the next login.

    A program with `environment` finds an `ssh` that uses `client_config` instead of `~/.ssh`. That client knows the
    server as `nas`, and accepts its key on any port, so a test can put a proxy in between.
    """

    def __init__(self, folder, listener):
        self.folder, self._listener = folder, listener
        self.host, self.port = listener.getsockname()
        self.user = getpass.getuser()
        self.client_config, self.known_hosts = folder / "ssh_config", folder / "known_hosts"
        self.home = folder / "home"
        """The folder in which SFTP sessions start."""
        self.connections = []
        """The socket and the process of each connection so far."""
        self.home.mkdir(parents=True)
        self.known_hosts.write_text(f"nas {self.make_key('host_key')}")
        (folder / "authorized_keys").write_text(self.make_key("user_key"))
        self.configure_server()
        self.configure_client()
        (ssh := folder / "bin" / "ssh").parent.mkdir()
        ssh.write_text(f'#!/bin/sh\nexec {shlex.join([shutil.which("ssh"), "-F", str(self.client_config)])} "$@"\n')
        ssh.chmod(0o755)
        self.environment = {"PATH": f"{ssh.parent}{os.pathsep}{os.environ['PATH']}", "SSH_AUTH_SOCK": ""}

    def url(self, path, port=None):
        """Return the location of an absolute path on the server."""
        return f"sftp://{self.user}@{self.host}:{port or self.port}{path}"

    def make_key(self, name, passphrase=""):
        """Create or replace a key in `folder`, and return its public half."""
        (path := self.folder / name).unlink(missing_ok=True)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", passphrase, "-f", path], check=True)
        return path.with_suffix(".pub").read_text()

    def configure_server(self, *lines, sftp="internal-sftp"):
        """Write the server's configuration, in which `lines` override the defaults. `sftp` is the subsystem, if any."""
        defaults = [
            f"HostKey {self.folder}/host_key",
            f"AuthorizedKeysFile {self.folder}/authorized_keys",
            f"SetEnv HOME={self.home}",
            *("StrictModes no", "UsePAM no", "PermitUserRC no"),
            *("PasswordAuthentication no", "KbdInteractiveAuthentication no"),
            f"Subsystem sftp {sftp} -d {self.home}" if sftp else "",
        ]
        (self.folder / "sshd_config").write_text("\n".join([*lines, *defaults, ""]))

    def configure_client(self, *lines):
        """Write the client's configuration, in which `lines` override the defaults."""
        defaults = [
            *("Host *", f"HostName {self.host}", f"Port {self.port}", "HostKeyAlias nas"),
            f"IdentityFile {self.folder}/user_key",
            f"UserKnownHostsFile {self.known_hosts}",
            "GlobalKnownHostsFile /dev/null",
        ]
        self.client_config.write_text("\n".join([*lines, *defaults, ""]))

    def drop_connections(self):
        """Cut all connections, as a failing network would."""
        for connection, _ in self.connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def serve(self):
        """Accept connections until the listener is shut down."""
        command = ["/usr/sbin/sshd", "-i", "-f", self.folder / "sshd_config", "-E", self.folder / "sshd.log"]
        with suppress(OSError):
            while True:
                connection, _ = self._listener.accept()
                self.connections.append((connection, subprocess.Popen(command, stdin=connection, stdout=connection)))


@contextmanager
def running_sshd(folder, host="127.0.0.1"):
    """Yield an `Sshd` whose keys and configuration are in a new folder. It serves the user who runs the tests."""
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(mode=0o755, exist_ok=True)  # root's sshd needs it, and only its service creates it
    with socket.create_server((host, 0)) as listener:
        sshd = Sshd(folder, listener)
        (thread := Thread(target=sshd.serve)).start()
        try:
            yield sshd
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()
            sshd.drop_connections()
            for connection, process in sshd.connections:
                connection.close()
                process.kill()
                process.wait()
