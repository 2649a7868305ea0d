"""Starts and stops `vesta`, for all pytest suites."""

import os
import subprocess

from harness import TARGET, answers, free_port, run, until

BINARY = os.path.abspath(os.environ.get("VESTA_TEST_BINARY") or TARGET / "debug/vesta")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("VESTA_", "OTEL_"))}


class Process:
    """A server in any role, with its configuration, data and log in one directory. It runs within a `with` block."""

    def __init__(self, directory, settings, role="serve"):
        directory.mkdir(exist_ok=True)
        self.directory, self.role, self.process = directory, role, None
        self.data, self.config, self.log = directory / "data", directory / "vesta.toml", directory / "log"
        # Only `start` uses this address, so that a test can run a second process with the same file.
        self.administration = f"127.0.0.1:{free_port()}"
        self.config.write_text(f'administration.http = "127.0.0.1:0"\n{settings}\n')

    def command(self, *arguments):
        return [BINARY, *arguments, "--data", self.data, "--config", self.config]

    def run(self, *arguments, succeeds=True):
        return run(*self.command(*arguments), succeeds=succeeds, env=ENVIRONMENT)

    def ctl(self, *arguments, text="", succeeds=True):
        return run(BINARY, "ctl", "--data", self.data, *arguments, input=text, succeeds=succeeds, env=ENVIRONMENT)

    def start(self, **variables):
        environment = ENVIRONMENT | {"VESTA_ADMINISTRATION_HTTP": self.administration} | variables
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command(self.role), env=environment, stdout=log, stderr=log)

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError(self.log.read_text())
        return answers(f"http://{self.administration}/readyz")

    def wait_for_log(self, words):
        until(lambda: words in self.log.read_text())

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            print(self.log, self.log.read_text(), sep="\n")

    def __enter__(self):
        try:
            self.start()
            until(self.is_ready, 90)
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.kill()
