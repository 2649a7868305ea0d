"""Follows the guides for one server on a Debian machine that has an `Internet`."""

import shutil
import subprocess
import tomllib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from code_blocks import ROOT, Step, blocks
from debian_machine import Machine, boot
from harness import install
from internet import Internet, connect, eventually
from terminal import Terminal, assert_shows

PRODUCTION = "docs/operators/install/production.md"
# The pages tell the reader to wait for the output of these commands, or show them right after a restart.
REPEATED_COMMANDS = ("certificate list", "checklist show", "find /var/lib/caddy", "smoke-test")


@dataclass
class Server:
    machine: Machine
    terminal: Terminal
    internet: Internet

    def follow(self, page: str, *headings: str, replacing: Mapping[str, str] | None = None) -> None:
        """Runs the commands under these headings, and compares their output with the page's."""
        commands = (block for block in blocks(page, *headings) if block.language in ("sh", "console"))
        for step in (step for block in commands for step in block.steps()):
            self.run_step(step, replacing)

    def run_step(self, step: Step, replacing: Mapping[str, str] | None = None) -> None:
        command = step.command
        for shown, actual in (replacing or {}).items():
            command = command.replace(shown, actual)

        def run() -> None:
            assert_shows(step.output, self.terminal.run(command))

        if any(name in command for name in REPEATED_COMMANDS):
            eventually(run)
        else:
            run()


def fetch_chat_page(machine: Machine) -> dict[str, str]:
    """Puts Converse.js on the machine. Returns the replacement that makes `vesta chat-page install` use that copy."""
    install("npm")
    version = tomllib.loads((ROOT / "src/server/converse.lock").read_text())["version"]
    subprocess.run(["npm", "pack", "--silent", f"converse.js@{version}"], cwd=machine.root / "srv", check=True)
    return {"chat-page install": f"chat-page install --archive /srv/converse.js-{version}.tgz"}


@contextmanager
def new_server(directory: Path, packages: Path, downloads: list[str], extra_records: str = "") -> Iterator[Server]:
    """A machine with Vesta's package in the home directory, and the production guide's records in DNS."""
    [zone] = (block.text for block in blocks(PRODUCTION, "Publish the DNS records") if block.language == "text")
    with (
        boot(directory / "machine", *downloads) as machine,
        connect(machine, directory / "internet", zone + extra_records) as internet,
    ):
        for package in packages.glob("*.deb"):
            shutil.copy(package, machine.home)
        yield Server(machine, machine.log_in(), internet)
