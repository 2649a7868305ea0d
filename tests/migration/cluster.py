"""A cluster of two routers and a connection manager, with the interface of a single process."""

import contextlib
import subprocess
import time

from administration import HTTP
from installation import BINARY, ENVIRONMENT, Vesta, free_port, new_database


def answers(url):
    with contextlib.suppress(OSError), HTTP.open(url, timeout=30):
        return True
    return False


class Cluster(Vesta):
    """`data` and `console` are those of the first router."""

    def __init__(self, directory, settings=""):
        self.routers = [f"127.0.0.1:{free_port()}" for _ in range(2)]
        cluster = f"cluster = {{ join = {self.routers}, shards = 2, insecure_plain_text = true }}"
        super().__init__(directory, new_database(), f"{cluster}\n{settings}")
        self.nodes = {}

    def start(self, role, name, **keys):
        health = f"127.0.0.1:{free_port()}"
        keys |= {"name": name, "administration_http": health}
        environment = ENVIRONMENT | {f"VESTA_{key.upper()}": value for key, value in keys.items()}
        command = [BINARY, role, "--data", self.directory / name, "--config", self.config]
        with (self.directory / "log").open("a") as log:
            self.nodes[health] = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def wait_until_ready(self):
        deadline = time.monotonic() + 90
        while not all(answers(f"http://{health}/readyz") for health in self.nodes):
            if time.monotonic() > deadline or any(it.poll() is not None for it in self.nodes.values()):
                self.__exit__()
                raise RuntimeError("the cluster is not ready")
            time.sleep(0.05)

    def __enter__(self):
        first, second = self.routers
        self.start("session-router", "data", cluster_listen=first, cluster_address=first)
        self.start(
            "session-router", "second", cluster_listen=second, cluster_address=second, console_http="127.0.0.1:0"
        )
        self.wait_until_ready()
        self.start("connection-manager", "manager")
        self.wait_until_ready()
        return self

    def __exit__(self, *_):
        for process in self.nodes.values():
            process.kill()
            process.wait()
        self.nodes.clear()
        print((self.directory / "log").read_text())
