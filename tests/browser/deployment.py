"""`vesta serve` on free loopback ports."""

import base64
import itertools
import os
import random
import socket
import ssl
import subprocess
import time

BINARY = os.environ["VESTA_TEST_BINARY"]
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("VESTA_", "OTEL_"))}
PASSWORD = "a rose by any other name"
SECRET = "shared with scripts"
# Below the ephemeral range, from which the kernel could give a port away before the server binds it.
# Each worker of pytest-xdist has its own share.
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
PORTS = range(20_000 + WORKER, 30_000, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))
CANDIDATES = itertools.cycle(random.sample(PORTS, len(PORTS)))


def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def free_ports(count):
    return list(itertools.islice(filter(is_free, CANDIDATES), count))


class Server:
    def __init__(self, directory, settings=""):
        self.data, self.log = directory / "data", directory / "log"
        web, https, console, self.starttls = free_ports(4)
        self.console = f"http://localhost:{console}"
        self.web = f"http://localhost:{web}"
        (directory / "secret").write_text(SECRET)
        (directory / "vesta.toml").write_text(
            f"""
            clients = {{ starttls = ["127.0.0.1:{self.starttls}"], direct_tls = [] }}
            administration.http = "127.0.0.1:0"
            console.http = "127.0.0.1:{console}"
            console.openfire_secret_file = "{directory / "secret"}"
            web.http = ["127.0.0.1:{web}"]
            web.https = ["127.0.0.1:{https}"]
            web.chat_directory = "{os.environ["CHAT_PAGE"]}"
            {settings}
            """
        )
        with self.log.open("w") as log:
            command = [BINARY, "serve", "--data", self.data, "--config", directory / "vesta.toml"]
            self.process = subprocess.Popen(command, env=ENVIRONMENT, stdout=log, stderr=log)

    def __enter__(self):
        deadline = time.monotonic() + 60
        while "Chat in your browser" not in self.log.read_text():
            if self.process.poll() is not None or time.monotonic() > deadline:
                self.process.kill()
                raise RuntimeError(self.log.read_text())
            time.sleep(0.05)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        print(self.log.read_text())

    def ctl(self, *arguments, text="", may_fail=False):
        command = [BINARY, "ctl", "--data", self.data, *arguments]
        result = subprocess.run(command, env=ENVIRONMENT, input=text, capture_output=True, text=True, check=False)
        assert may_fail or result.returncode == 0, result.stderr
        return result.stdout

    def add_user(self, account):
        self.ctl("user", "add", account, text=f"{PASSWORD}\n")

    def connect(self, account):
        return Client(self.starttls, account)


class Client:
    """A logged-in XMPP connection that sends and expects raw text."""

    def __init__(self, port, account):
        user, domain = account.split("@")
        header = self.open_tls_stream(port, domain)
        plain = base64.b64encode(f"\0{user}\0{PASSWORD}".encode()).decode()
        self.send(f"<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>", "<success")
        self.send(header, "</stream:features>")
        bind = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>Gajim.pc</resource></bind>"
        self.send(f"<iq type='set' id='bind'>{bind}</iq>", "</iq>")
        self.send("<presence/>", "<presence")

    def open_tls_stream(self, port, domain):
        """Connects, and returns the stream header."""
        header = f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{domain}' version='1.0'>"
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self.send(header, "</stream:features>")
        self.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "<proceed")
        self.socket = ssl._create_unverified_context().wrap_socket(self.socket, server_hostname=domain)
        self.send(header, "</stream:features>")
        return header

    def send(self, text, expected=""):
        self.socket.sendall(text.encode())
        received = b""
        while expected.encode() not in received:
            more = self.socket.recv(65536)
            if not more:
                raise ConnectionError(received.decode())
            received += more
        return received.decode(errors="replace")
