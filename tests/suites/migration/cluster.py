"""A cluster of two routers and a connection manager, with the interface of a single process."""

from harness import free_port, until
from installation import Vesta, new_database
from vesta_process import Process


class Cluster(Vesta):
    """`data` and `console` are those of the first router."""

    def __init__(self, directory, settings=""):
        self.routers = [f"127.0.0.1:{free_port()}" for _ in range(2)]
        cluster = f"cluster = {{ join = {self.routers}, shards = 2, insecure_plain_text = true }}"
        super().__init__(directory, new_database(), f"{cluster}\n{settings}", "session-router")
        self.second = Process(directory / "second", self.settings, "session-router")
        self.manager = Process(directory / "manager", self.settings, "connection-manager")

    def start(self):
        first, second = ({"VESTA_CLUSTER_LISTEN": it, "VESTA_CLUSTER_ADDRESS": it} for it in self.routers)
        super().start(VESTA_NAME="first", **first)
        self.second.start(VESTA_NAME="second", VESTA_CONSOLE_HTTP="127.0.0.1:0", **second)
        until(lambda: self.is_ready() and self.second.is_ready(), 90)
        self.manager.start(VESTA_NAME="manager")
        until(self.manager.is_ready, 90)

    def kill(self):
        super().kill()
        self.second.kill()
        self.manager.kill()
