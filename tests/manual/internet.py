"""A network namespace that stands for the Internet of a Debian machine: DNS, an ACME CA, another XMPP server, and clients.

It is linked only to that machine.
"""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from debian_machine import CONTAINER, Machine
from harness import install

SERVER_ADDRESS = "192.0.2.10"
CLIENT_ADDRESS = "192.0.2.1"
PRIVATE_ADDRESS = "10.0.0.1"
"""A second address of the namespace, which stands for a host in the machine's private network."""
ACME_DIRECTORY = "https://example.net:14000/dir"
TIMEOUT_SECONDS = 120


def eventually[T](check: Callable[[], T]) -> T:
    """Repeats a check until its assertions hold."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def dnsmasq_option(record: str) -> str:
    match record.split():
        case [name, "IN", "A", address]:
            return f"--host-record={name},{address}"
        case [name, "IN", "SRV", priority, weight, port, target]:
            return f"--srv-host={name},{target},{port},{priority},{weight}"
    raise ValueError(f"not an A or SRV record: {record}")


class Internet:
    def __init__(self, directory: Path, cleanup: ExitStack) -> None:
        self.directory = directory
        self.cleanup = cleanup
        self.roots = directory / "roots.pem"
        trust = dict.fromkeys(["SSL_CERT_FILE", "WEBSOCKET_CLIENT_CA_BUNDLE", "CURL_CA_BUNDLE"], str(self.roots))
        self.environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "HOME": str(directory), **trust}
        directory.mkdir()
        (directory / "resolv.conf").write_text(f"nameserver {CLIENT_ADDRESS}\n")
        self.prefix: list[str] = []
        script = "mount --bind resolv.conf /etc/resolv.conf && ip link set lo up && echo ready && exec sleep infinity"
        holder = self.spawn("unshare", "--net", "--mount", "sh", "-c", script, stdout=subprocess.PIPE)
        assert holder.stdout and holder.stdout.readline() == b"ready\n"
        self.pid = holder.pid
        self.prefix = ["nsenter", f"--target={self.pid}", "--net", "--mount", f"--wd={directory}"]

    def spawn(self, *command: str, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a program that runs until the namespace is removed."""
        process = subprocess.Popen([*self.prefix, *command], cwd=self.directory, env=self.environment, **options)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        return process

    def serve(self, name: str, *command: str) -> None:
        with (self.directory / f"{name}.log").open("wb") as log:
            self.spawn(*command, stdout=log, stderr=log)

    def attempt(self, *command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*self.prefix, *command], env=self.environment, input=stdin, capture_output=True, text=True, timeout=300,
            check=False,
        )  # fmt: skip

    def run(self, *command: str, stdin: str = "") -> str:
        result = self.attempt(*command, stdin=stdin)
        assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
        return result.stdout

    def curl(self, *arguments: str, stdin: str = "") -> str:
        return self.run("curl", "--silent", "--show-error", "--fail-with-body", *arguments, stdin=stdin)

    def status(self, *arguments: str) -> int:
        return int(self.run("curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", *arguments))

    def link(self, machine: Machine) -> None:
        inside = [CONTAINER, "connect", str(machine.directory), "sh", "-ec"]
        script = f"""ip link add eth0 type veth peer name eth0 netns {self.pid}
            ip address add {SERVER_ADDRESS}/24 dev eth0
            ip link set eth0 up
            ip route add default via {CLIENT_ADDRESS}"""
        subprocess.run([*inside, script], check=True)
        self.run("ip", "address", "add", f"{CLIENT_ADDRESS}/24", "dev", "eth0")
        self.run("ip", "address", "add", f"{PRIVATE_ADDRESS}/32", "dev", "lo")
        self.run("ip", "link", "set", "eth0", "up")
        (machine.root / "etc/resolv.conf").write_text(f"nameserver {CLIENT_ADDRESS}\n")

    def start_dns(self, zone: str) -> None:
        records = map(dnsmasq_option, [*zone.splitlines(), f"example.net. IN A {CLIENT_ADDRESS}"])
        options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/"]
        self.serve("dnsmasq", "dnsmasq", *options, *records)
        eventually(lambda: self.run("getent", "hosts", "example.net"))

    def start_ca(self) -> None:
        """Starts Pebble. `roots.pem` gets its root, and the CA of `example.net`, whose certificate Pebble uses itself."""
        request = ["openssl", "req", "-x509", "-noenc", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
        self.run(*request, "-subj", "/CN=Test CA", "-keyout", "ca.key", "-out", "ca.crt")
        shutil.copy(self.directory / "ca.crt", self.roots)
        self.run(
            *request, "-subj", "/CN=example.net", "-keyout", "example.net.key", "-out", "example.net.crt",
            "-CA", "ca.crt", "-CAkey", "ca.key",
            "-addext", "subjectAltName=DNS:example.net", "-addext", "basicConstraints=CA:FALSE",
        )  # fmt: skip
        addresses = {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443}
        files = {"certificate": "example.net.crt", "privateKey": "example.net.key"}
        (self.directory / "pebble.json").write_text(json.dumps({"pebble": addresses | files}))
        # Certbot gives up after two rejected nonces in a row.
        variables = ["PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"]
        self.serve(
            "pebble", "env", *variables, "pebble", "-config", "pebble.json", "-dnsserver", f"{CLIENT_ADDRESS}:53"
        )
        root = eventually(lambda: self.curl("https://example.net:15000/roots/0"))
        (self.directory / "pebble.crt").write_text(root)
        self.roots.write_text(self.roots.read_text() + root)

    def replace_lets_encrypt(self, machine: Machine) -> None:
        """Makes the machine trust Pebble, and makes Vesta order there whatever its configuration file says."""
        for name in ("ca.crt", "pebble.crt"):
            shutil.copy(self.directory / name, machine.root / "usr/local/share/ca-certificates")
        subprocess.run([CONTAINER, "exec", machine.directory, "update-ca-certificates"], check=True)
        overrides = machine.root / "etc/systemd/system/vesta.service.d"
        overrides.mkdir()
        (overrides / "pebble.conf").write_text(f"[Service]\nEnvironment=VESTA_ACME_DIRECTORY={ACME_DIRECTORY}\n")

    def start_prosody(self, user: str, password: str) -> None:
        """Serves `example.net` with one account. It accepts only servers with a valid certificate."""
        install("Prosody")
        config = self.directory / "prosody.cfg.lua"
        config.write_text(f"""run_as_root = true
            data_path = "{self.directory}"
            certificates = "{self.directory}"
            log = {{ info = "*console" }}
            ssl = {{ cafile = "{self.roots}" }}
            s2s_secure_auth = true
            modules_enabled = {{ "disco", "roster", "saslauth", "tls", "ping" }}
            VirtualHost "example.net"
            """)
        self.run("prosodyctl", "--config", str(config), "register", user, "example.net", password)
        self.serve("prosody", "prosody", "-F", "--config", str(config))
        eventually(lambda: self.run("bash", "-c", ": </dev/tcp/example.net/5269"))


@contextmanager
def connect(machine: Machine, directory: Path, zone: str) -> Iterator[Internet]:
    """Gives the machine `SERVER_ADDRESS`, and publishes the zone's A and SRV records."""
    install("iproute2", "curl", "dnsmasq", "OpenSSL", "Pebble")
    with ExitStack() as cleanup:
        internet = Internet(directory, cleanup)
        internet.link(machine)
        internet.start_dns(zone)
        internet.start_ca()
        internet.replace_lets_encrypt(machine)
        yield internet
