"""A Vesta installation on free loopback ports."""

import contextlib
import http.client
import itertools
import json
import os
import re
import socket
import sqlite3
import ssl
import subprocess
import time
import urllib.parse
import uuid

from xmpp import Client

BINARY = os.environ["VESTA_TEST_BINARY"]
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("VESTA_", "OTEL_"))}


def run(*command, succeeds=True, **options):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False, **options)
    assert (result.returncode == 0) == succeeds, result.stdout + result.stderr
    return result.stdout if succeeds else result.stderr


def psql(url, sql):
    return run("psql", "--no-psqlrc", "-qAt", "-v", "ON_ERROR_STOP=1", url, input=sql).strip()


def new_database():
    server, name = os.environ["VESTA_TEST_POSTGRES"], f"migration_{uuid.uuid4().hex}"
    psql(server, f"CREATE DATABASE {name}")
    return f"{server.rsplit('/', 1)[0]}/{name}"


# Below the ephemeral range, so that no other socket takes a port between its allocation and its use.
# Each worker of pytest-xdist has its own share.
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
WORKERS = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
PORTS = itertools.cycle(port for port in range(22_000 + os.getpid() % 10 * 1_000, 32_000) if port % WORKERS == WORKER)


def free_port():
    for port in itertools.islice(PORTS, 1_000):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise RuntimeError("no port is free")


class Vesta:
    def __init__(self, directory, database=None, settings=""):
        directory.mkdir()
        self.directory, self.data, self.config, self.database = (
            directory,
            directory / "data",
            directory / "vesta.toml",
            database,
        )
        self.port, self.web, console = free_port(), free_port(), free_port()
        self.console = f"http://127.0.0.1:{console}"
        self.config.write_text(
            f"""
            clients = {{ starttls = ["127.0.0.1:{self.port}"], direct_tls = [] }}
            administration.http = "127.0.0.1:0"
            console.http = "127.0.0.1:{console}"
            web = {{ http = ["127.0.0.1:{self.web}"], public_url = "http://127.0.0.1:{self.web}" }}
            storage = {{ url = "{database or "sqlite"}", search_index = true }}
            limits.connections_per_second = 1000
            {settings}
            """
        )

    def command(self, *arguments):
        return [BINARY, *arguments, "--data", self.data, "--config", self.config]

    def run(self, *arguments, succeeds=True):
        return run(*self.command(*arguments), succeeds=succeeds, env=ENVIRONMENT)

    def load(self, *arguments):
        return Report(json.loads(self.run("import", *arguments, "--json")))

    def export(self, *arguments):
        path = self.directory / uuid.uuid4().hex
        self.run("export", path, *arguments)
        return path

    def ctl(self, *arguments, text="", succeeds=True):
        return run(BINARY, "ctl", "--data", self.data, *arguments, input=text, succeeds=succeeds, env=ENVIRONMENT)

    def log_in(self, name, password, **options):
        return Client(self.port, f"{name}@localhost", password, **options)

    def offered(self, name):
        """The SASL mechanisms for a client that names its account in the stream header."""
        header = f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='localhost' from='{name}@localhost' version='1.0'>"

        def exchange(connection, text, end):
            connection.sendall(text.encode())
            received = ""
            while end not in received:
                received += connection.recv(4096).decode() or f"closed {end}"
            return received

        with socket.create_connection(("127.0.0.1", self.port), timeout=30) as plain:
            exchange(plain, header, "</stream:features>")
            exchange(plain, "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", "<proceed")
            with ssl._create_unverified_context().wrap_socket(plain, server_hostname="localhost") as secure:
                return re.findall(
                    "<mechanism>(.*?)<", exchange(secure, header, "</mechanisms>").split("</mechanisms>")[0]
                )

    def logs_in_to_console(self, account, password):
        with contextlib.closing(http.client.HTTPConnection(self.console.removeprefix("http://"))) as connection:
            connection.request("POST", "/login", urllib.parse.urlencode({"account": account, "password": password}))
            return connection.getresponse().status == 303

    def dump(self):
        """Everything in the database, as text."""
        if self.database:
            return run(
                "pg_dump", "--data-only", self.database, env=ENVIRONMENT | {"PGOPTIONS": "-c bytea_output=escape"}
            )
        with contextlib.closing(sqlite3.connect(self.data / "vesta.db")) as database:
            tables = database.execute(
                "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'search_words%'"
            )
            rows = (
                f"{name} {row}" for (name,) in tables.fetchall() for row in database.execute(f"SELECT * FROM {name}")
            )
            return "\n".join(rows)

    def __enter__(self):
        log = self.directory / "log"
        with log.open("w") as output:
            self.process = subprocess.Popen(self.command("serve"), env=ENVIRONMENT, stdout=output, stderr=output)
        deadline = time.monotonic() + 60
        while "vesta ctl" not in log.read_text() and "Chat in your browser" not in log.read_text():
            if self.process.poll() is not None or time.monotonic() > deadline:
                self.process.kill()
                raise RuntimeError(log.read_text())
            time.sleep(0.05)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        print((self.directory / "log").read_text())


class Report:
    def __init__(self, output):
        self.lines, self.configuration = output["report"], output["configuration"]
        print(json.dumps(self.lines, indent=1))

    def count(self, outcome, kind, reason=""):
        lines = (it for it in self.lines if (it["outcome"], it["kind"]) == (outcome, kind) and reason in it["reason"])
        return sum(line["count"] for line in lines)

    def subjects(self, outcome, kind):
        return sorted(
            name for it in self.lines if (it["outcome"], it["kind"]) == (outcome, kind) for name in it["subjects"]
        )
