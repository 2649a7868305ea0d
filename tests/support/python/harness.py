"""Installs, runs and waits for programs, for all pytest suites."""

import contextlib
import functools
import itertools
import os
import random
import socket
import subprocess
import time
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TESTS = ROOT / "tests"
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# Below the ephemeral range, from which the kernel could give a port away before the server binds it.
# Each worker of pytest-xdist has its own share.
WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
PORTS = range(20_000 + WORKER, 30_000, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))
CANDIDATES = itertools.cycle(random.sample(PORTS, len(PORTS)))


def run(*command, succeeds=True, **options):
    """Returns standard output, or standard error if the command must fail. `succeeds=None` accepts any exit status."""
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False, **options)
    assert succeeds in (None, result.returncode == 0), result.stdout + result.stderr
    return result.stderr if succeeds is False else result.stdout


@contextlib.contextmanager
def background(command, **options):
    """Runs a program until the block ends."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@functools.cache
def install(*needs):
    run(TESTS / "support/install", *needs)


@functools.cache
def tool(name):
    """The path of a program from tests/tool. The lock keeps two workers from installing it at once."""
    return run("flock", __file__, TESTS / "tool", name).strip()


def until(is_done, seconds=60):
    """Polls for a change that sends no event."""
    deadline = time.monotonic() + seconds
    while not is_done():
        assert time.monotonic() < deadline, f"timed out after {seconds} s"
        time.sleep(0.05)


def free_port():
    for port in itertools.islice(CANDIDATES, len(PORTS)):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise RuntimeError("no port is free")


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def answers(url):
    with contextlib.suppress(OSError), HTTP.open(url, timeout=30):
        return True
    return False
