"""The two deployments that every program is tested against. Both serve `localhost` on the default ports."""

import json

from harness import free_port, until
from vesta_process import Process
from witness import Witness

DOMAIN = "localhost"
PASSWORD = "wherefore-art-thou"
ROOM = f"garden@rooms.{DOMAIN}"


def ca_of(process):
    return process.data / f"certificates/{DOMAIN}.ca.pem"


class Deployment:
    """Runs within a `with` block.

    `ca` is the file of the CA that has issued the certificate on port 5222. `router` is the process that answers `ctl`.
    """

    def __init__(self, processes, router, ca, witness_port, witness_ca):
        self.processes = processes
        self.router = router
        self.ca = ca
        self.witness_port = witness_port
        self.witness_ca = witness_ca
        self.witnesses = []

    def start(self):
        raise NotImplementedError

    def ctl(self, *arguments, **options):
        return self.router.ctl(*arguments, **options)

    def add_account(self, name):
        """Creates an account with the password `PASSWORD`, and returns its JID."""
        jid = f"{name}@{DOMAIN}"
        self.ctl("user", "add", jid, text=f"{PASSWORD}\n")
        return jid

    def log_in(self, jid):
        """Returns a witness that has fetched its roster and is available."""
        witness = Witness(jid, PASSWORD)
        self.witnesses.append(witness)
        witness.log_in(self.witness_port, self.witness_ca)
        return witness

    def befriend(self, jid, witness):
        """Subscribes an account and a witness to each other's presence. The account is offline afterwards."""
        session = self.log_in(jid)
        session.send(f"<presence type='subscribe' to='{witness.jid}'/>")
        session.expect_presence(witness.jid)
        witness.send(f"<presence type='subscribe' to='{jid}'/>")
        witness.expect_presence(jid)
        session.send("</stream:stream>")
        witness.expect_presence(jid, "unavailable")
        witness.received.clear()

    def log(self):
        """The logs of all processes."""
        return "".join(process.log.read_text() for process in self.processes)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        try:
            for witness in self.witnesses:
                witness.close()
        finally:
            for process in self.processes:
                process.kill()


class SingleProcess(Deployment):
    """`vesta serve` on SQLite."""

    def __init__(self, directory, settings):
        process = Process(directory, settings)
        ca = ca_of(process)
        super().__init__([process], router=process, ca=ca, witness_port=5222, witness_ca=ca)

    def start(self):
        self.router.start()
        until(self.router.is_ready, 120)


class Cluster(Deployment):
    """Two routers and two connection managers on PostgreSQL.

    Programs reach the first manager, and witnesses the second. The cluster's own settings are environment variables, so that
    a test's settings can have any table.
    """

    def __init__(self, directory, settings, database):
        directory.mkdir()
        self.database = database
        self.files = directory / "files"
        self.routers = [Process(directory / f"sr{number}", settings, "session-router") for number in (1, 2)]
        self.managers = [Process(directory / f"cm{number}", settings, "connection-manager") for number in (1, 2)]
        super().__init__(
            self.routers + self.managers,
            router=self.routers[0],
            ca=ca_of(self.managers[0]),
            witness_port=free_port(),
            witness_ca=ca_of(self.managers[1]),
        )

    def start(self):
        addresses = [f"127.0.0.1:{free_port()}" for _ in self.routers]
        shared = {
            "VESTA_CLUSTER_JOIN": json.dumps(addresses),
            "VESTA_CLUSTER_SHARDS": "2",
            "VESTA_CLUSTER_INSECURE_PLAIN_TEXT": "true",
            # Unlike `vesta serve`, a cluster has no default for uploads.
            "VESTA_WEB_PUBLIC_URL": f"https://{DOMAIN}:7443",
            "VESTA_FILES_DIRECTORY": str(self.files),
        }
        for router, address in zip(self.routers, addresses, strict=True):
            router.start(
                VESTA_NAME=router.directory.name,
                VESTA_STORAGE_URL=self.database,
                VESTA_CLUSTER_LISTEN=address,
                VESTA_CLUSTER_ADDRESS=address,
                **shared,
            )
        for router in self.routers:
            until(router.is_ready, 120)

        first, second = self.managers
        first.start(VESTA_NAME="cm1", VESTA_WEB_HTTPS='["127.0.0.1:7443"]', **shared)
        second.start(
            VESTA_NAME="cm2",
            VESTA_CLIENTS_STARTTLS=f'["127.0.0.1:{self.witness_port}"]',
            VESTA_CLIENTS_DIRECT_TLS="[]",
            VESTA_COMPONENTS_LISTEN=f'["127.0.0.1:{free_port()}"]',
            **shared,
        )
        for manager in self.managers:
            until(manager.is_ready, 120)
