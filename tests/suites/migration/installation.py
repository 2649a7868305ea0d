"""A Vesta installation on free loopback ports."""

import atexit
import contextlib
import functools
import http.client
import json
import os
import re
import socket
import sqlite3
import ssl
import tempfile
import urllib.parse
import uuid

from harness import TESTS, background, free_port, install, run
from vesta_process import ENVIRONMENT, Process

from xmpp import Client


def psql(url, sql):
    install("PostgreSQL")
    return run("psql", "--no-psqlrc", "-qAt", "-v", "ON_ERROR_STOP=1", url, input=sql).strip()


def postgres(directory, *arguments):
    """Runs tests/support/services/postgres for the server in that directory."""
    install("PostgreSQL")
    script = TESTS / "support/services/postgres"
    return run(script, *arguments, env=ENVIRONMENT | {"VESTA_POSTGRES_DIR": directory}).strip()


@functools.cache
def temporary_postgres():
    directory = tempfile.mkdtemp(prefix="vesta-postgres-")
    atexit.register(postgres, directory, "stop")
    return postgres(directory, "start")


def new_database():
    server, name = os.environ.get("VESTA_TEST_POSTGRES") or temporary_postgres(), f"migration_{uuid.uuid4().hex}"
    psql(server, f"CREATE DATABASE {name}")
    return f"{server.rsplit('/', 1)[0]}/{name}"


@contextlib.contextmanager
def running_mariadb(home, *server_options):
    """Yields the options for a client, the last of which is the port."""
    install("mariadb-server")
    client = ["--no-defaults", "--user=root", f"--socket={home}/socket", f"--port={free_port()}"]
    run("mariadb-install-db", *client[:2], f"--datadir={home}/mysql", "--auth-root-authentication-method=normal")
    with background(["mariadbd", *client, f"--datadir={home}/mysql", "--bind-address=127.0.0.1", *server_options]):
        run("mariadb-admin", *client, "--wait=20", "ping")
        yield client


class Vesta(Process):
    def __init__(self, directory, database=None, settings="", role="serve"):
        self.database, self.port, self.web, console = database, free_port(), free_port(), free_port()
        self.console = f"http://127.0.0.1:{console}"
        self.settings = f"""
            clients = {{ starttls = ["127.0.0.1:{self.port}"], direct_tls = [] }}
            console.http = "127.0.0.1:{console}"
            web = {{ http = ["127.0.0.1:{self.web}"], public_url = "http://127.0.0.1:{self.web}" }}
            storage = {{ url = "{database or "sqlite"}", search_index = true }}
            limits.connections_per_second = 1000
            {settings}
            """
        super().__init__(directory, self.settings, role)

    def load(self, *arguments):
        return Report(json.loads(self.run("import", *arguments, "--json")))

    def export(self, *arguments):
        path = self.directory / uuid.uuid4().hex
        self.run("export", path, *arguments)
        return path

    def log_in(self, name, password, **options):
        return Client(self.port, f"{name}@localhost", password, **options)

    def add_users(self, *names):
        """Creates accounts whose password is their name, and returns their available clients."""
        for name in names:
            self.ctl("user", "add", f"{name}@localhost", text=f"{name}\n")
        clients = [self.log_in(name, name, mechanism="PLAIN") for name in names]
        for client in clients:
            client.exchange("<presence/>")
        return clients

    def read(self, *arguments):
        return json.loads(self.ctl(*arguments, "--json"))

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
