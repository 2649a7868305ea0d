"""Follows docs/apps/tutorial.md with the page's own commands and files. Only the ports differ."""

import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from harness import free_port, install
from playwright.sync_api import Page, expect
from vesta_process import BINARY, ENVIRONMENT

TUTORIAL = Path(__file__).parents[2] / "docs/apps/tutorial.md"
# The commands that keep running, and what they print when they are ready.
SERVERS = {"vesta serve": "Chat in your browser", "node server.mjs": "Open http"}


@contextmanager
def running(command: str, ready: str, directory: Path, environment: dict[str, str]) -> Iterator[None]:
    log = directory / f"{command.split()[0]}.log"
    with log.open("w") as output:
        process = subprocess.Popen(command.split(), cwd=directory, env=environment, stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + 60
        while ready not in log.read_text():
            assert process.poll() is None and time.monotonic() < deadline, command
            time.sleep(0.05)
        yield
    finally:
        process.kill()
        process.wait()
        print(log.read_text())


@pytest.fixture
def app_url(tmp_path: Path) -> Iterator[str]:
    install("npm", "OpenSSL")
    ports = {shown: str(free_port()) for shown in ["3000", "5222", "7070", "9090"]}
    (tmp_path / "vesta").symlink_to(BINARY)
    environment = ENVIRONMENT | {
        "PATH": f"{tmp_path}:{ENVIRONMENT['PATH']}",
        "npm_config_prefer_offline": "true",
        "npm_config_audit": "false",
        "npm_config_ignore_scripts": "true",
    }
    listeners = """
        clients = { starttls = ["127.0.0.1:5222"], direct_tls = [] }
        web = { http = ["127.0.0.1:7070"], https = [] }
        console.http = "127.0.0.1:9090"
        administration.http = "127.0.0.1:0"
    """

    def with_ports(text: str) -> str:
        return re.sub("|".join(ports), lambda port: ports[port[0]], text)

    with ExitStack() as servers:
        for language, block in re.findall(r"```(\w+)\n(.*?)\n```", TUTORIAL.read_text(), re.DOTALL):
            if include := re.fullmatch(r"\{\{#include (.+)\}\}", block):
                source = TUTORIAL.parent / include[1]
                prefix = listeners if language == "toml" else ""
                (tmp_path / source.name).write_text(with_ports(prefix + source.read_text()))
            elif ready := SERVERS.get(" ".join(block.split()[:2])):
                servers.enter_context(running(block, ready, tmp_path, environment))
            else:
                subprocess.run(["sh", "-ec", with_ports(block)], cwd=tmp_path, env=environment, check=True, timeout=300)
        yield with_ports("http://localhost:3000")


def submit(page: Page, label: str, text: str) -> None:
    page.get_by_label(label).fill(text)
    page.get_by_label(label).press("Enter")


def log_in(page: Page, name: str) -> None:
    submit(page, "Name", name)
    expect(page.get_by_role("status")).to_have_text(f"Logged in as {name}")


@pytest.mark.extended
def test_customers_and_agent_chat(app_url: str, new_page: Callable[..., Page], screenshots: Path) -> None:
    ann, ben, agent = pages = [new_page(viewport={"width": 820, "height": 520}) for _ in range(3)]
    for page in pages:
        page.goto(app_url)
    submit(ann, "Name", "../ann")
    expect(ann.get_by_role("status")).to_contain_text("lower-case letters")
    log_in(ann, "ann")
    expect(ann.get_by_role("log")).to_contain_text("How can we help?")
    submit(ann, "Message", "What are your opening hours?")
    expect(ann.get_by_role("log")).to_contain_text("We are open from 9 to 5.")

    log_in(agent, "agent")
    agent.get_by_role("button", name="ann (3 unread)").click()
    expect(agent.locator("nav b")).to_have_text(["ann"])
    submit(agent, "Message", "On Saturdays too, Ann.")
    expect(ann.get_by_role("log")).to_contain_text("On Saturdays too, Ann.")

    log_in(ben, "ben")
    submit(ben, "Message", "Where is my order?")
    expect(agent.locator("nav b")).to_have_text(["ben (2 unread)", "ann"])
    expect(ben.locator("nav b")).to_have_text(["ben"])
    agent.screenshot(path=screenshots / "support-chat.png")
    submit(ben, "Message", "<i>Grüße</i> & thanks")
    expect(agent.get_by_role("navigation")).to_contain_text("<i>Grüße</i> & thanks")

    # Neither an event with a wrong signature nor a second login adds a message.
    event = {"data": {"via": "xmpp", "room": "ann@rooms.localhost", "body": "hours"}}
    headers = {"webhook-id": "1", "webhook-timestamp": str(int(time.time())), "webhook-signature": "v1,AAAA"}
    assert "signature" in ann.request.post(f"{app_url}/webhook", data=event, headers=headers).text()
    ann.reload()
    log_in(ann, "ann")
    expect(ann.locator("#messages b")).to_have_text(["Support", "ann", "Support", "agent"])

    agent.reload()
    log_in(agent, "agent")
    expect(agent.locator("nav b")).to_have_text(["ben (3 unread)", "ann"])
