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

TUTORIAL = Path(__file__).parents[3] / "docs/apps/tutorial.md"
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
        pattern = r"(?:<!-- source: \S*/(\S+) -->\n)?```(\w+)\n(.*?)\n```"
        for file_name, language, block in re.findall(pattern, TUTORIAL.read_text(), re.DOTALL):
            if file_name:
                prefix = listeners if language == "toml" else ""
                (tmp_path / file_name).write_text(with_ports(f"{prefix}{block}\n"))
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


def send_as(page: Page, stanzas: list[str]) -> list[str]:
    """Logs in with the page's cookie, sends the stanzas, and returns the condition of each one's error."""
    script = """async (stanzas) => {
        const service = (await (await fetch("/chat.js")).text()).match(/ws:[^"]+/)[0];
        const login = await (await fetch("/token", { method: "POST", body: "Eve" })).json();
        const xmpp = XMPP.client({ service, domain: "localhost", credentials: (authenticate) => authenticate(login, "PLAIN") });
        await xmpp.start();
        const errors = [];
        for (const stanza of stanzas) {
            xmpp.write(stanza.replace(" ", " xmlns='jabber:client' id='own' ").replace("ROOM", `${login.username}@rooms.localhost`));
            errors.push(await new Promise((resolve) => {
                setTimeout(resolve, 20000);
                xmpp.on("stanza", (it) => it.attrs.id === "own" && resolve(it.getChild("error")?.children[0].name));
            }));
        }
        return errors;
    }"""
    return page.evaluate(script, stanzas)


@pytest.mark.extended
def test_customers_and_agent_chat(app_url: str, new_page: Callable[..., Page], screenshots: Path, tmp_path: Path) -> None:
    ann, ben, agent = (new_page(viewport={"width": 820, "height": 600}) for _ in range(3))
    ann.goto(app_url)
    log_in(ann, "Ann")
    expect(ann.get_by_role("log")).to_contain_text("How can we help?")
    submit(ann, "Message", "What are your opening hours?")
    expect(ann.get_by_role("log")).to_contain_text("We are open from 9 to 5.")

    agent.goto(f"{app_url}/#agent")
    agent.get_by_label("Password").fill((tmp_path / "agent.password").read_text().strip())
    log_in(agent, "agent")
    agent.get_by_role("button", name="Ann (1 unread)").click()
    expect(agent.locator("nav b")).to_have_text(["Ann"])
    submit(agent, "Message", "On Saturdays too, Ann.")
    expect(ann.get_by_role("log")).to_contain_text("On Saturdays too, Ann.")

    ben.goto(app_url)
    log_in(ben, "Ben")
    submit(ben, "Message", "Where is my order?")
    expect(agent.locator("nav b")).to_have_text(["Ben (1 unread)", "Ann"])
    agent.screenshot(path=screenshots / "support-chat.png")
    submit(ben, "Message", "<i>Grüße</i> & thanks")
    expect(agent.get_by_role("navigation")).to_contain_text("<i>Grüße</i> & thanks")
    agent.get_by_role("button", name="Close conversation").click()
    expect(agent.locator("nav b")).to_have_text(["Ben (2 unread)"])

    # Neither an event with a wrong signature nor a second login adds a message.
    anns_id = ann.request.post(f"{app_url}/token", data="Ann").json()["username"]
    event = {"data": {"via": "xmpp", "room": f"{anns_id}@rooms.localhost", "body": "hours"}}
    headers = {"webhook-id": "1", "webhook-timestamp": str(int(time.time())), "webhook-signature": "v1,AAAA"}
    assert ann.request.post(f"{app_url}/webhook", data=event, headers=headers).status == 400
    ann.reload()
    log_in(ann, "Ann")
    expect(ann.locator("#messages b")).to_have_text(["Support", "Customer", "Support", "Support"])
    submit(ann, "Message", "One more thing.")
    expect(agent.locator("nav b")).to_have_text(["Ann (1 unread)", "Ben (2 unread)"])

    refused = {
        f"<message to='{anns_id}@localhost' type='chat'><body>hi</body></message>": "policy-violation",
        f"<presence to='{anns_id}@localhost' type='subscribe'/>": "policy-violation",
        f"<iq to='{anns_id}@localhost' type='get'><vCard xmlns='vcard-temp'/></iq>": "policy-violation",
        f"<iq to='{anns_id}@rooms.localhost' type='set'><query xmlns='urn:xmpp:mam:2'/></iq>": "forbidden",
        "<presence to='ROOM/Helpdesk'><x xmlns='http://jabber.org/protocol/muc'/></presence>": "not-acceptable",
    }
    assert send_as(ben, list(refused)) == list(refused.values())
