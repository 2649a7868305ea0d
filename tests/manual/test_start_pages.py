"""Follows the README and the start pages in a network namespace, with the default ports and settings."""

import os
import re
import shutil
import tomllib
from contextlib import ExitStack

import pytest
from code_blocks import ROOT, blocks
from harness import install
from terminal import PASSWORD, Terminal, assert_shows
from vesta_process import BINARY, ENVIRONMENT

FIRST_RUN = "docs/start/first-run.md"
CLIENTS = "docs/start/clients.md"
CONFIGURATION = "docs/operators/install/configuration.md"
LAST_LINE_OF_START = r" chat-page install\s"
# Stands in for the compilation, which tests/suites/packages runs.
CARGO = """#!/bin/sh
case "$*" in
"run -- "*) shift 2 && CARGO_PKG_NAME=vesta-server exec "$BINARY" "$@" ;;
"install --locked --path src/server" | "install --locked --git URL vesta-server") ln -sf "$BINARY" ~/.cargo/bin/vesta ;;
"build --locked --profile dist --package vesta-server") install -D "$BINARY" target/dist/vesta ;;
*) echo "the test does not know: cargo $*" && exit 1 ;;
esac
""".replace("$BINARY", BINARY)


class Computer:
    """Three shells in one directory. Only `online` has this machine's network, for downloads."""

    def __init__(self, home, cleanup):
        self.directory, programs = home / "vesta", home / ".cargo/bin"
        self.directory.mkdir()
        programs.mkdir(parents=True)
        (programs / "cargo").write_text(CARGO)
        (programs / "cargo").chmod(0o755)
        path = f"{programs}:{os.environ['PATH']}:/usr/sbin"

        def open_terminal(prefix, environment):
            terminal = Terminal(prefix, environment | {"PATH": path, "TERM": "dumb"}, self.directory)
            cleanup.callback(terminal.close)
            return terminal

        self.online = open_terminal([], ENVIRONMENT)
        self.first = open_terminal(["unshare", "--map-root-user", "--net"], {"HOME": str(home)})
        self.first.run("ip link set lo up")
        enter = ["nsenter", f"--target={self.first.process.pid}", "--user", "--net", "--preserve-credentials"]
        self.second = open_terminal(enter, {"HOME": str(home)})

    def install(self):
        self.first.follow(*blocks(FIRST_RUN, "Install"))

    def serve(self, block, until=LAST_LINE_OF_START):
        """Runs a block whose last command is the server, and returns the server's output so far."""
        *preparations, server = block.steps()
        for step in preparations:
            self.first.run(step.command)
        self.first.type(server.command)
        output = self.first.wait_for(until)
        assert_shows(server.output, output)
        return output

    def stop(self):
        status, output = self.first.interrupt()
        assert status == 0, output

    def assert_chat_page_is_served(self):
        fetch = "python3 -c 'import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read())'"
        assert "conversejs" in self.second.run(f"{fetch} http://localhost:7070")
        self.second.run(f"{fetch} http://localhost:7070/chat/dist/converse.min.js >/dev/null")


@pytest.fixture
def computer(tmp_path):
    install("ss")
    with ExitStack() as cleanup:
        yield Computer(tmp_path, cleanup)


@pytest.fixture
def first_run(computer):
    computer.install()
    computer.serve(*blocks(FIRST_RUN, "Start the server"))
    computer.second.follow(*blocks(FIRST_RUN, "Add users"))
    yield computer
    computer.stop()


def test_readme_runs_a_server(computer):
    server, *others = blocks("README.md", "Run")
    welcome = computer.serve(server)
    assert "http://localhost:9090/setup?token=" in welcome
    assert "cargo run" in welcome and "INFO" not in welcome and "WARN" not in welcome
    for step in (step for block in others for step in block.steps()):
        terminal = computer.online if "chat-page" in step.command else computer.second
        assert_shows(step.output, terminal.run(step.command))
    assert computer.second.run("cargo run -- ctl user list").split()[1:] == ["juliet@localhost", "romeo@localhost"]
    computer.assert_chat_page_is_served()
    computer.stop()


def test_first_run_serves_the_chat_page_and_the_listed_ports(first_run):
    first_run.online.follow(*blocks(FIRST_RUN, "Chat in a browser"))
    first_run.assert_chat_page_is_served()

    rows = re.findall(r"^\| ([\d, ]+) \| `?([\w.]+)`? \|", (ROOT / FIRST_RUN).read_text(), re.MULTILINE)
    listed = {f"{host.replace('all', '0.0.0.0')}:{port}" for ports, host in rows for port in ports.split(", ")}
    sockets = first_run.second.run("ss --listening --tcp --ipv4 --numeric --no-header")
    assert {line.split()[3] for line in sockets.splitlines()} == listed


@pytest.mark.debian
def test_script_sends_a_message(first_run):
    script, session = blocks(CLIENTS, "From a script")
    assert script.text == (ROOT / "docs/start/hello.py").read_text()
    shutil.copy(ROOT / "docs/start/hello.py", first_run.directory)
    preparation, run = session.steps()
    first_run.online.run(preparation.command)
    assert_shows(run.output, first_run.second.run(re.sub(r"\w+_PASSWORD", PASSWORD, run.command)))


def test_configuration_file_is_checked_and_used(computer):
    computer.install()
    file, check, server = blocks(CONFIGURATION, "Configuration")
    (computer.directory / "vesta.toml").write_text(file.text)
    computer.first.follow(check)
    computer.serve(server)
    assert "example.com" in computer.second.run("vesta ctl domain list")
    computer.stop()


def test_variables_configure_the_server(computer):
    computer.install()
    output = computer.serve(*blocks(CONFIGURATION, "Environment variables"))
    assert '"starttls":"[127.0.0.1:5222]"' in output
    assert "example.com" in computer.second.run("vesta ctl domain list")
    computer.stop()


def test_page_lists_the_modules_that_are_off_by_default(computer):
    computer.install()
    modules = tomllib.loads(computer.first.run("vesta config print-default"))["modules"]
    [sentence] = re.findall(r"enabled by default except ([^.]*)", (ROOT / CONFIGURATION).read_text())
    assert set(re.findall(r"`(\w+)`", sentence)) == {name for name, module in modules.items() if not module["enabled"]}


@pytest.mark.debian
def test_build_from_source_collects_the_files_of_the_tarball(computer):
    (computer.directory / "deploy").symlink_to(ROOT / "deploy")
    computer.first.follow(*blocks("docs/operators/install/install.md", "From source"))
    assert computer.first.run("ls -1").split() == ["vesta", "vesta.service", "vesta.toml", "vestactl"]
