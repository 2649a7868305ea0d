"""`vesta serve` on free loopback ports."""

import os
import socket
import subprocess
import time

BINARY = os.environ["VESTA_TEST_BINARY"]
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("VESTA_", "OTEL_"))}
PASSWORD = "a rose by any other name"


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [item.getsockname()[1] for item in sockets]
    for item in sockets:
        item.close()
    return ports


class Server:
    def __init__(self, directory, settings=""):
        self.data, self.log = directory / "data", directory / "log"
        web, self.starttls = free_ports(2)
        self.web = f"http://localhost:{web}"
        (directory / "vesta.toml").write_text(
            f"""
            clients = {{ starttls = ["127.0.0.1:{self.starttls}"], direct_tls = [] }}
            administration = {{ http = "127.0.0.1:0" }}
            web = {{ http = ["127.0.0.1:{web}"], chat_directory = "{os.environ["CHAT_PAGE"]}" }}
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

    def ctl(self, *arguments, text=""):
        command = [BINARY, "ctl", "--data", self.data, *arguments]
        result = subprocess.run(command, env=ENVIRONMENT, input=text, capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def add_user(self, account):
        self.ctl("user", "add", account, text=f"{PASSWORD}\n")
