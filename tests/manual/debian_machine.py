"""A throwaway Debian machine with systemd, through tests/support/services/debian/container."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from code_blocks import ROOT
from terminal import Terminal

CONTAINER = str(ROOT / "tests/support/services/debian/container")


class Machine:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.root = directory / "root"
        self.home = self.root / "home/admin"
        self.terminals: list[Terminal] = []

    def log_in(self) -> Terminal:
        """A shell of the user `admin`, in that user's home directory."""
        user = ["setpriv", "--reuid=admin", "--regid=admin", "--init-groups", "--reset-env"]
        variables = ["env", "--chdir=/home/admin", "LANG=C.UTF-8", "TERM=dumb"]
        terminal = Terminal([CONTAINER, "exec", str(self.directory), *user, *variables], os.environ)
        self.terminals.append(terminal)
        return terminal

    def log_out(self) -> None:
        while self.terminals:
            self.terminals.pop().close()

    def reboot(self) -> None:
        self.log_out()
        subprocess.run([CONTAINER, "reboot", self.directory], check=True)


@contextmanager
def boot(directory: Path, *packages: str) -> Iterator[Machine]:
    """On the machine, `apt install` works for these packages without a network."""
    machine = Machine(directory)
    try:
        subprocess.run([CONTAINER, "start", directory, *packages], check=True)
        yield machine
    finally:
        machine.log_out()
        if (directory / "pid").exists():
            subprocess.run([CONTAINER, "stop", directory], check=True)
