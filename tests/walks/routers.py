"""Houses on an internet of their own, each behind a router with NAT, a firewall and Debian's miniupnpd.

All are network namespaces without a way out, so that their addresses are nobody's. They look public, since miniupnpd
forwards nothing at those reserved for examples.

    with internet(tmp_path) as world:
        ann, ben = world.house().computer("ann"), world.house().computer("ben")
        subprocess.run([*ann.within, "any", "command"], env=ann.environment())  # or Terminal(ann, "…")
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import threading
from contextlib import ExitStack, contextmanager

from tests.walks.machines import Machine

PROTOCOLS = ("pcp", "pmp", "upnp")
_FIREWALL = """
flush ruleset
table inet filter {
    chain miniupnpd {}
    chain prerouting_miniupnpd {}
    chain postrouting_miniupnpd {}
    chain input { type filter hook input priority 0; }
    chain forward { type filter hook forward priority 0; jump miniupnpd; iifname "wan" ct state new drop; }
    chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
    chain postrouting { type nat hook postrouting priority 100; meta nfproto ipv4 oifname "wan" masquerade; }
}
"""
_PACKETS = {"pcp": "udp dport 5351 @th,64,8 2", "pmp": "udp dport 5351 @th,64,8 0", "upnp": "udp dport 1900"}
"""What the firewall drops to switch a protocol off: miniupnpd has one switch for the first two."""
_SETTINGS = """
ext_ifname=wan
listening_ip=inside
enable_natpmp=yes
secure_mode=yes
upnp_table_name=filter
upnp_nat_table_name=filter
uuid=3d3cec3a-8cf0-11e0-98ee-001a6bd2d07b
min_lifetime=1
max_lifetime={lease}
{rule} 0-65535 0.0.0.0/0 0-65535
"""


class Namespace:
    """Held by a process that ends with the test's, even if that is killed."""

    def __init__(self, stack, parent=None):
        unshare = (*parent.within, "unshare") if parent else ("unshare", "--map-root-user")
        words = [*unshare, "--net", "sh", "-c", "echo made && exec cat"]
        holder = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout.readline() == b"made\n", "this machine makes no network namespaces"
        self.pid = holder.pid
        self.within = ("nsenter", f"--target={self.pid}", "--user", "--net", "--preserve-credentials", "--")
        self.do("ip link set lo up", "echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad")

    def do(self, *commands, stdin=""):
        words = [*self.within, "sh", "-ec", "\n".join(("PATH=$PATH:/usr/sbin", *commands))]
        return subprocess.run(words, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout

    def plug(self, other, bridge, device):
        """Give another namespace a device on a bridge of this one."""
        self.do(f"ip link add to{other.pid} type veth peer name {device} netns {other.pid}")
        self.do(f"ip link set to{other.pid} master {bridge} up")
        other.do(f"ip link set {device} up")


class Internet:
    def __init__(self, folder, stack):
        self.folder, self.stack, self.computers, self._houses = folder, stack, {}, 0
        self.space = Namespace(stack)
        self.space.do("ip link add street type bridge", "ip link set street up", "ip addr add 11.0.0.1/24 dev street")
        self.space.do("ip addr add 2001:db8::1/64 dev street", "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")

    def house(self, protocols=PROTOCOLS, *, address="", ipv6=False, refuses=False, lease=86400):
        """A house whose router speaks these protocols; `lease` is the most seconds that it grants by PCP."""
        self._houses += 1
        settings = _SETTINGS.format(lease=lease, rule="deny" if refuses else "allow")
        return House(self, self._houses, protocols, address or f"11.0.0.{self._houses + 1}", ipv6, settings)

    def reaches(self, url):
        """Whether a stranger on this internet gets a connection at a `tcp://` address."""
        host, _, port = url.removeprefix("tcp://").rpartition(":")
        return not self.space.do(f"timeout 5 bash -c 'exec 3<>/dev/tcp/{host.strip('[]')}/{port}' 2>&1 || echo no")


class House:
    """192.168.1.0/24, as nearly all are. `address` is the router's outer one, `log` has miniupnpd's lines."""

    def __init__(self, world, number, protocols, address, ipv6, settings):
        self._world, self._protocols, self._hosts, self._daemon = world, protocols, 1, ExitStack()
        self._prefix = f"2001:db8:{number}::" if ipv6 else ""
        self._settings = world.folder / f"router{number}.conf"
        self._settings.write_text(settings)
        self._router = router = Namespace(world.stack, world.space)
        world.space.plug(router, "street", "wan")
        router.do(f"ip link add inside address 02:00:00:00:00:{number:02x} type bridge mcast_snooping 0")
        router.do("ip link set inside up", "ip addr add 192.168.1.1/24 dev inside")
        router.do("echo 1 > /proc/sys/net/ipv4/ip_forward", "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
        if ipv6:
            router.do(f"ip addr add {self._prefix}1/64 dev inside", "ip addr add fe80::1/64 dev inside")
            router.do(f"ip addr add 2001:db8::1:{number}/64 dev wan", "ip route add default via 2001:db8::1")
            world.space.do(f"ip route add {self._prefix}/64 via 2001:db8::1:{number}")
        world.stack.callback(self._daemon.close)
        self.change_address(address)
        self.restart_router()

    def computer(self, name, answers=None):
        """A further `Machine` in this house."""
        space = self._world.computers[name] = Namespace(self._world.stack, self._world.space)
        self._connect(space)
        return Machine(self._world.folder / name, space.within, answers or {})

    def take_in(self, name):
        """Carry a computer here from another house, with all that runs on it."""
        self._world.computers[name].do("ip link del eth0")
        self._connect(self._world.computers[name])

    def _connect(self, space):
        self._hosts += 1
        self._router.plug(space, "inside", "eth0")
        space.do(f"ip addr add 192.168.1.{self._hosts}/24 dev eth0", "ip route add default via 192.168.1.1")
        if self._prefix:
            space.do(f"ip addr add {self._prefix}{self._hosts}/64 dev eth0")
            space.do("ip route add default via fe80::1 dev eth0")

    def change_address(self, address):
        """As a provider does at night. Those in 11.0.0.0/24 are reached."""
        self.address = address
        self._router.do("ip -4 addr flush dev wan", f"ip addr add {address}/24 dev wan")

    def restart_router(self):
        """It forgets all mappings, and answers UPnP at another port."""
        self._daemon.close()
        off = [f"add rule inet filter input {_PACKETS[one]} drop\n" for one in PROTOCOLS if one not in self._protocols]
        self._router.do("nft -f -", stdin="".join((_FIREWALL, *off)))
        program = shutil.which("miniupnpd", path=f"{os.environ['PATH']}:/usr/sbin")
        assert program, "run '.ci/install big'"
        words = [*self._router.within, "setpriv", "--pdeathsig=KILL", program, "-d", "-f", self._settings]
        process = subprocess.Popen([*words, "-P", f"{self._settings}.pid"], stderr=subprocess.PIPE, text=True)
        self._daemon.enter_context(process)
        self.log = []
        while "Listening for NAT-PMP/PCP" not in (line := process.stderr.readline()):
            assert line, self.log
            self.log.append(line)
        reader = threading.Thread(target=self.log.extend, args=(process.stderr,), daemon=True)
        reader.start()
        self._daemon.callback(reader.join)
        self._daemon.callback(process.kill)

    def forward(self, port, computer):
        """Forward a port to the address of a computer, as its owner does in the router's settings."""
        self._router.do(f"nft add rule inet filter prerouting iifname wan tcp dport {port} dnat ip to {computer}")
        self._router.do(f"nft insert rule inet filter forward ip daddr {computer} tcp dport {port} accept")

    def forwarded(self):
        """The router's mappings of IPv4, as (outer port, "computer:port")."""
        rules = self._router.do("nft list chain inet filter prerouting_miniupnpd")
        return sorted((int(port), to) for port, to in re.findall(r"dport (\d+).* to (\S+)", rules))


def launcher(machine, program):
    """The path of a script that runs a program on a machine, such as Chromium for Playwright's `executable_path`."""
    script = machine.folder / f"run-{program.rpartition('/')[2]}"
    script.write_text(f'#!/bin/sh\nexec {shlex.join([*machine.within, program])} "$@"\n')
    script.chmod(0o700)
    return script


@contextmanager
def internet(folder):
    """An internet without houses yet."""
    with ExitStack() as stack:
        yield Internet(folder, stack)
