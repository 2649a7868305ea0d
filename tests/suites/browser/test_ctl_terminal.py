"""`vesta ctl` on a pseudo-terminal."""

import contextlib
import os
import pty
import subprocess

from vesta_process import BINARY, ENVIRONMENT

QUESTION = "Continue? [y/N]"


def run(server, line, typed="", **redirections):
    """Returns the exit code and the output."""
    terminal, device = pty.openpty()
    streams = {"stdin": device, "stdout": device, "stderr": device, **redirections}
    os.write(terminal, typed.encode())
    command = [BINARY, "ctl", "--data", server.data, *line.split()]
    result = subprocess.run(command, env=ENVIRONMENT, timeout=60, check=False, **streams)
    os.close(device)
    output = result.stdout or b""
    with contextlib.suppress(OSError):  # Linux reports the end as EIO.
        while more := os.read(terminal, 4096):
            output += more
    os.close(terminal)
    return result.returncode, output.decode()


def test_only_a_terminal_gets_headers(server):
    server.add_user("ann@localhost")
    assert "MESSAGE" not in run(server, "group create localhost Sales")[1]
    server.ctl("pubsub", "create", "pubsub.localhost", "weather", "title=Rain")
    assert run(server, "pubsub list pubsub.localhost")[1].splitlines() == ["NODE     TITLE", "weather  Rain"]
    assert run(server, "pubsub list pubsub.localhost", stdout=subprocess.PIPE)[1].startswith("weather\tRain\n")
    for subject, header in {"user": "ACCOUNT", "session": "SESSION", "group": "NAME", "bookmark": "NAME"}.items():
        assert header in run(server, f"{subject} list localhost")[1]
        assert header not in server.ctl(subject, "list", "localhost")


def test_only_a_terminal_is_asked(server):
    server.add_user("ann@localhost")
    for line, typed in {
        "user remove ann@localhost": "n\n",
        "--json user remove ann@localhost": "\x04",
        "user erase ann@localhost": "\n",
        "cluster shutdown": "maybe\n",
        "cluster size 1": "no\n",
        "cluster reshard 8": "no\n",
    }.items():
        code, output = run(server, line, typed)
        assert code == 64 and QUESTION in output
    assert server.ctl("user", "list", "localhost") == "ann@localhost\n"
    code, output = run(server, "user remove ann@localhost", "y\n")
    assert code == 0 and "account: ann@localhost" in output
    for line, streams in [
        ("--yes group delete localhost a", {}),
        ("group delete localhost a --yes", {}),
        ("group delete localhost a", {"stdin": subprocess.DEVNULL}),
        ("group delete localhost a", {"stdout": subprocess.PIPE}),
    ]:
        server.ctl("group", "create", "localhost", "a")
        code, output = run(server, line, **streams)
        assert code == 0 and QUESTION not in output


def test_a_terminal_gets_lists_with_commas(server):
    for name in "Sales", "Support":
        server.ctl("group", "create", "localhost", name)
    server.ctl("bookmark", "create", "localhost", "Wiki", "https://wiki.example", "--groups", "Sales", "--groups", "Support")
    assert "Sales, Support" in run(server, "bookmark list localhost")[1]


def test_user_show_prints_the_released_fields(server):
    server.add_user("ann@localhost")
    assert server.ctl("user", "show", "ann@localhost").endswith("offline_messages\t0\n")
