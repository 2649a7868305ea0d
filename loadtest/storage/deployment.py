"""Runs one process or a cluster on a generated site, and administers it."""

import json
import random
import re
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from secrets import token_hex
from typing import Any, Self
from urllib.error import HTTPError
from urllib.parse import quote, urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, Request, build_opener

from programs import ENVIRONMENT, VESTA, vesta
from rows import GUEST_HOST, HOST, PASSWORD, user

HTTP = build_opener(ProxyHandler({}))
# Below the ephemeral range, from which the kernel could give a port away before the server binds it.
PORTS = iter(random.sample(range(10_000, 20_000), 10_000))
SETTINGS = """
storage.search_index = true
clients.direct_tls = []
clients.require_tls = false
clients.starttls = ["CLIENTS"]
limits = { connections_per_address = 100000, connections_per_second = 100000, logins_per_second = 100000 }
modules.back_end.enabled = true
modules.inbox.enabled = true
modules.invitations.accounts = "administrators"
modules.mucsub.enabled = true
modules.search.enabled = true
plugins.private_ranges = ["127.0.0.1/32"]
"""


def free_address() -> str:
    for port in PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"
    raise RuntimeError("no port is free")


def wait_until(is_done: Callable[[], object], seconds: float = 600, pause: float = 0.1) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not done after {seconds} s")
        time.sleep(pause)


class Node:
    def __init__(self, data: Path, role: str, settings: str) -> None:
        data.mkdir(exist_ok=True)
        self.data, self.role, self.administration, self.console = data, role, free_address(), free_address()
        self.process: subprocess.Popen[bytes] | None = None
        self.environment = dict(ENVIRONMENT)
        own = f'name = "{data.name}"\nadministration.http = "{self.administration}"\nconsole.http = "{self.console}"'
        (data / "vesta.toml").write_text(f"{own}\n{settings}")

    def start(self) -> None:
        command = [str(VESTA), self.role, f"--data={self.data}", f"--config={self.data}/vesta.toml"]
        with (self.data / "log").open("a") as log:
            self.process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)

    def is_ready(self) -> bool:
        if self.process is None or self.process.poll() is not None:
            raise RuntimeError((self.data / "log").read_text())
        with suppress(OSError), HTTP.open(f"http://{self.administration}/readyz", timeout=30):
            return True
        return False

    def stop(self, gracefully: bool = True) -> None:
        if self.process:
            (self.process.terminate if gracefully else self.process.kill)()
            self.process.wait()
            self.process = None

    def metrics(self) -> str:
        with HTTP.open(f"http://{self.administration}/metrics") as response:
            return response.read().decode()


class Deployment:
    """Without `shards`, one process. With them, three routers and a connection manager. user0 is its administrator."""

    def __init__(self, data: Path, url: str | None, shards: int = 0, settings: str = "") -> None:
        self.clients, web = free_address(), free_address()
        self.cluster_addresses: list[str] = []
        settings += SETTINGS.replace("CLIENTS", self.clients)
        settings += f'storage.url = "{url or "sqlite"}"\nfiles.directory = "{data}/files"\n'
        settings += f'web = {{ http = ["{web}"], public_url = "http://{web}" }}\n'
        guests = f'{{ domain = "{GUEST_HOST}", authentication.providers = ["anonymous"] }}'
        settings += f'hosts = [{{ domain = "{HOST}" }}, {guests}]\n'
        if shards:
            if not (data / "secrets.key").exists():
                (data / "secrets.key").write_text(token_hex())
            settings += f'storage.secrets_key_file = "{data}/secrets.key"\n'
            self.cluster_addresses = join = [free_address() for _ in range(3)]
            settings += f"[cluster]\njoin = {join}\nshards = {shards}\ninsecure_plain_text = true\n"
            self.routers = [
                Node(data / f"router{n}", "session-router", f'{settings}listen = "{it}"\naddress = "{it}"')
                for n, it in enumerate(join)
            ]
            self.nodes = [*self.routers, Node(data / "manager", "connection-manager", settings)]
        else:
            self.nodes = self.routers = [Node(data, "serve", settings)]
        self.console = f"http://{self.routers[0].console}"
        self.browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())

    def __enter__(self) -> Self:
        try:
            self.start(self.nodes)
            # The soak lets months pass.
            created = self.ctl("token", "create", f"site{time.time_ns()}", "administrator", "--lifetime=365d")
            self.token = json.loads(created)["token"]
            paths = self.request("GET", "/api/v1/openapi.json")["paths"]
            self.routes = {
                it["operationId"]: (verb.upper(), path) for path in paths for verb, it in paths[path].items()
            }
            if self.cluster_addresses:
                self.wait_until_balanced()
            self.call("role.grant", account=user(0), role="administrator")
            self.log_in_to_console()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.stop(gracefully=False)

    def log_in_to_console(self) -> None:
        credentials = urlencode({"account": user(0), "password": PASSWORD})
        self.browser.open(f"{self.console}/login", credentials.encode()).close()

    def start(self, nodes: list[Node]) -> None:
        for node in nodes:
            node.start()
        for node in nodes:
            wait_until(node.is_ready)

    def wait_until_balanced(self) -> None:
        wait_until(lambda: self.call("cluster.health")["status"] == "healthy", pause=2)

    def ctl(self, *arguments: str) -> str:
        return vesta("ctl", "--data", self.routers[0].data, "--json", "--yes", *arguments)

    def request(self, method: str, path: str, body: object = None) -> Any:
        headers = {
            "Authorization": f"Bearer {self.token}",
            "Content-Type": "application/json",
            "Accept": "application/json",
        }
        content = None if body is None else json.dumps(body).encode()
        try:
            with HTTP.open(Request(self.console + path, content, headers, method=method)) as response:
                answer = response.read()
                return json.loads(answer) if answer and "json" in response.headers.get_content_type() else answer
        except HTTPError as error:
            raise RuntimeError(f"{method} {path}: {error.read().decode()}") from None

    def call(self, command: str, /, **fields: object) -> Any:
        """Runs a command over REST."""
        method, path = self.routes[command]
        if "{domain}" in path:
            fields.setdefault("domain", HOST)
        path = "/api/v1" + re.sub(r"{(\w+)}", lambda it: quote(str(fields.pop(it[1])), safe=""), path)
        if method not in ("GET", "DELETE"):
            return self.request(method, path, fields)
        query = {name: json.dumps(value) if isinstance(value, bool) else value for name, value in fields.items()}
        return self.request(method, f"{path}?{urlencode(query, doseq=True)}")

    def page(self, path: str) -> str:
        with self.browser.open(self.console + path) as response:
            if "/login" in response.url:
                raise RuntimeError("the console's session has ended")
            return response.read().decode()

    def jobs(self) -> list[str]:
        return sorted({it["name"] for it in self.call("cluster.jobs")["items"]})

    def run_job(self, name: str) -> None:
        def has_ended(jobs: Any) -> bool:
            return not any(it["running"] and it["name"] == name for it in jobs["items"])

        if not has_ended(self.call("cluster.run-job", name=name)):
            wait_until(lambda: has_ended(self.call("cluster.jobs")), seconds=7200, pause=1)

    def catch_up(self) -> None:
        """Lets the jobs index the generated data."""
        self.wait_until_balanced()
        for name in self.jobs():
            self.run_job(name)
