"""Slidge as a gateway to the chat network of slidge/verona.py. Vesta has the settings of the manual's page about Slidge."""

import base64
import hashlib
import json
import os
import re
import ssl
import subprocess
import textwrap
import urllib.request
from pathlib import Path

import pytest
from deployments import DOMAIN
from harness import ROOT, run, until
from witness import TIMEOUT_S, is_from

pytestmark = pytest.mark.programs

PAGE = ROOT / "docs/operators/integrations/slidge.md"
DIRECTORY = Path(__file__).parent / "slidge"
SECRET = "a-plague-on-both-your-houses"
GATEWAY = f"telegram.{DOMAIN}"
ROMEO = f"romeo@{GATEWAY}"
GROUP = f"garden@{GATEWAY}"

AVATAR_DATA = "urn:xmpp:avatar:data"
AVATAR_METADATA = "urn:xmpp:avatar:metadata"
BOOKMARKS = "urn:xmpp:bookmarks:1"
COMMANDS = "http://jabber.org/protocol/commands"
DISPLAYED = "urn:xmpp:mds:displayed:0"
MARKERS = "urn:xmpp:chat-markers:0"
PUBSUB = "http://jabber.org/protocol/pubsub"

# Without this optional part of XEP-0363, Slidge serves avatars over XMPP.
HARMLESS_WARNING = "does not support the 'profile' purpose"

PNG_SIGNATURE = b"\x89PNG"
ONE_PIXEL_PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg=="


class Slidge:
    """The gateway's process. Through it, the test plays the other network."""

    def __init__(self, python, directory, ca):
        self.command = [python, "-m", "slidge", "--legacy-module", "verona", "--jid", GATEWAY, "--home-dir", directory]
        self.environment = os.environ | {
            "PYTHONPATH": str(DIRECTORY),
            "SLIDGE_CONF_DIR": str(directory / "conf.d"),
            "SLIDGE_SECRET": SECRET,
            "SSL_CERT_FILE": str(ca),
        }
        self.log = directory / "log"
        self.output = directory / "output"
        self.process = None

    def start(self):
        with self.log.open("w") as log, self.output.open("w") as output:
            self.process = subprocess.Popen(
                self.command, env=self.environment, stdin=subprocess.PIPE, stdout=output, stderr=log
            )
        until(self.is_started, 120)

    def is_started(self):
        assert self.process.poll() is None, "Slidge has exited"
        return "Slidge has successfully started" in self.log.read_text()

    def stop(self):
        # Slidge turns SIGTERM into an exception, which a running handler can swallow.
        self.process.kill()
        self.process.communicate()
        print("Slidge's log:", self.log.read_text(), "Slidge's output:", self.output.read_text(), sep="\n")

    def status(self):
        """The gateway's status text once it has loaded the user's contacts and groups."""
        return f"Connected in process {self.process.pid}"

    def complaints(self):
        """Slidge reports a missing privilege or a failed request as a warning, and carries on."""
        lines = re.findall(r"^(?:WARNING|ERROR|\S+:\w*Warning):.*", self.log.read_text(), re.MULTILINE)
        return [line for line in lines if HARMLESS_WARNING not in line]

    def emit(self, event, **details):
        line = json.dumps({"event": event, **details})
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def expect(self, action, **details):
        """Waits until an action of the user has reached the other network."""
        line = json.dumps({"action": action, **details})
        until(lambda: line in self.output.read_text().splitlines(), TIMEOUT_S)


@pytest.fixture(scope="session")
def python():
    return run(DIRECTORY / "install").strip()


@pytest.fixture
def settings(tmp_path):
    [block] = re.findall(r"```toml\n(.*?)```", PAGE.read_text(), re.DOTALL)
    secret_file = tmp_path / "gateway-secret"
    secret_file.write_text(f"{SECRET}\n")
    return textwrap.dedent(block).replace(secret_file.name, str(secret_file))


@pytest.fixture
def slidge(python, server, tmp_path):
    gateway = Slidge(python, tmp_path, server.ca)
    try:
        gateway.start()
        yield gateway
    finally:
        gateway.stop()


def ask(witness, payload, to=None, kind="get"):
    """Sends a request that must succeed, and returns the result."""
    response = witness.iq(payload, to, kind)
    assert response.get("type") == "result", list(response.itertext())
    return response


def form(values):
    fields = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in values.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{fields}</x>"


def values_of(command):
    return {field.get("var"): field.findtext("{*}value") for field in command.iterfind("{*}x/{*}field")}


def execute(witness, node):
    result = ask(witness, f"<command xmlns='{COMMANDS}' node='{node}' action='execute'/>", GATEWAY, "set")
    return result.find("{*}command")


def submit(witness, command, values):
    """Answers a command's form, and returns its next stage."""
    attributes = f"node='{command.get('node')}' sessionid='{command.get('sessionid')}' action='next'"
    result = ask(witness, f"<command xmlns='{COMMANDS}' {attributes}>{form(values)}</command>", GATEWAY, "set")
    return result.find("{*}command")


def expect_status(witness, sender, status):
    return witness.expect(lambda it: is_from(it, sender) and it.findtext("{*}status") == status)


def expect_element(witness, path):
    """Waits for a stanza with an element at the path, and returns that element."""
    stanza = witness.expect(lambda it: it.find(path) is not None)
    return stanza.find(path)


def finish_registration(slidge, witness, preferences):
    """Accepts the default preferences, and waits for the login."""
    command = submit(witness, preferences, values_of(preferences))
    assert command.get("status") == "completed"
    expect_status(witness, GATEWAY, slidge.status())


def register(slidge, witness):
    credentials = execute(witness, "jabber:iq:register")
    preferences = submit(witness, credentials, {"username": "juliet", "password": "nightingale"})
    finish_registration(slidge, witness, preferences)


def restart(slidge, witness):
    slidge.stop()
    slidge.start()
    expect_status(witness, GATEWAY, slidge.status())


def items_of(witness, node, owner=None):
    """The items of a PEP node, by id."""
    response = witness.iq(f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>", owner)
    return {item.get("id"): item for item in response.iterfind(".//{*}items/{*}item")}


def publish(witness, node, item_id, payload, options=""):
    publication = f"<publish node='{node}'><item id='{item_id}'>{payload}</item></publish>"
    ask(witness, f"<pubsub xmlns='{PUBSUB}'>{publication}{options}</pubsub>", kind="set")


def fetch(server, request):
    context = ssl.create_default_context(cafile=server.ca)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(request, timeout=TIMEOUT_S) as response:
        return response.read()


def upload(server, witness, name, content):
    """Returns the file's URL."""
    attributes = f"filename='{name}' size='{len(content)}' content-type='text/plain'"
    slot = ask(witness, f"<request xmlns='urn:xmpp:http:upload:0' {attributes}/>", f"upload.{DOMAIN}")
    put = slot.find(".//{*}put")
    headers = {header.get("name"): header.text for header in put}
    headers["Content-Type"] = "text/plain"
    fetch(server, urllib.request.Request(put.get("url"), content, headers, method="PUT"))
    return slot.find(".//{*}get").get("url")


def test_registers_by_qr_code(server, slidge, juliet):
    instructions = execute(juliet, "https://slidge.im/register/alt0")
    code = submit(juliet, instructions, {})
    assert fetch(server, values_of(code)["qr_img_url"]).startswith(PNG_SIGNATURE)

    slidge.emit("code scanned", user=juliet.jid)
    preferences = submit(juliet, code, {})
    finish_registration(slidge, juliet, preferences)
    assert slidge.complaints() == []


def test_contacts_are_present_at_the_next_login(server, slidge, juliet):
    register(slidge, juliet)

    phone = server.log_in(juliet.jid)
    subscriptions = {jid: item.get("subscription") for jid, item in phone.roster().items()}
    assert subscriptions == {GATEWAY: "both", ROMEO: "both"}
    expect_status(phone, GATEWAY, slidge.status())
    expect_status(phone, ROMEO, "Under the balcony")

    phone.send("<presence><status>On the balcony</status></presence>")
    slidge.expect("presence", status="On the balcony")
    assert slidge.complaints() == []


def test_profiles_go_both_ways(slidge, juliet):
    register(slidge, juliet)

    vcard = ask(juliet, "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'/>", ROMEO)
    assert vcard.findtext(".//{*}fn/{*}text") == "Romeo Montague"
    [portrait] = items_of(juliet, AVATAR_DATA, ROMEO).values()
    assert base64.b64decode(portrait.findtext("{*}data")).startswith(PNG_SIGNATURE)

    png = base64.b64decode(ONE_PIXEL_PNG)
    digest = hashlib.sha1(png).hexdigest()
    info = f"<info id='{digest}' type='image/png' bytes='{len(png)}' width='1' height='1'/>"
    publish(juliet, AVATAR_DATA, digest, f"<data xmlns='{AVATAR_DATA}'>{ONE_PIXEL_PNG}</data>")
    publish(juliet, AVATAR_METADATA, digest, f"<metadata xmlns='{AVATAR_METADATA}'>{info}</metadata>")
    slidge.expect("avatar", content=ONE_PIXEL_PNG)
    assert slidge.complaints() == []


def test_messages_and_read_markers_go_both_ways(slidge, juliet):
    register(slidge, juliet)

    slidge.emit("message", text="Lady, by yonder moon", id="vow")
    message = juliet.expect_message(ROMEO, "Lady, by yonder moon")
    juliet.send(f"<message to='{ROMEO}' type='chat'><displayed xmlns='{MARKERS}' id='{message.get('id')}'/></message>")
    slidge.expect("read", chat="romeo", id="vow")

    juliet.send(f"<message to='{ROMEO}' type='chat' id='answer'><body>Swear not</body></message>")
    slidge.expect("message", to="romeo", text="Swear not")
    slidge.emit("read", id="Swear not")
    assert expect_element(juliet, "{*}displayed").get("id") == "answer"
    assert slidge.complaints() == []


def test_message_from_the_other_networks_client_is_copied_and_archived(slidge, juliet):
    register(slidge, juliet)
    ask(juliet, "<enable xmlns='urn:xmpp:carbons:2'/>", kind="set")

    slidge.emit("own message", text="Good night")
    carbon = expect_element(juliet, "{urn:xmpp:carbons:2}sent/{*}forwarded/{*}message")
    assert carbon.get("to") == ROMEO
    assert carbon.findtext("{jabber:client}body") == "Good night"

    query = form({"FORM_TYPE": "urn:xmpp:mam:2", "with": ROMEO})
    ask(juliet, f"<query xmlns='urn:xmpp:mam:2'>{query}</query>", kind="set")
    archived = expect_element(juliet, "{urn:xmpp:mam:2}result/{*}forwarded/{*}message")
    assert archived.findtext("{jabber:client}body") == "Good night"

    # Vesta also delivers the message to the gateway, which must recognise it. A later message shows that it has arrived.
    juliet.send_message(ROMEO, "Till it be morrow")
    slidge.expect("message", to="romeo", text="Till it be morrow")
    assert "Good night" not in slidge.output.read_text()
    assert slidge.complaints() == []


def test_attachments_go_both_ways(server, slidge, juliet):
    register(slidge, juliet)

    slidge.emit("file", name="sonnet.txt", content="If I profane")
    link = expect_element(juliet, "{jabber:x:oob}x/{*}url")
    assert fetch(server, link.text) == b"If I profane"

    url = upload(server, juliet, "answer.txt", b"Good pilgrim")
    attachment = f"<x xmlns='jabber:x:oob'><url>{url}</url></x>"
    juliet.send(f"<message to='{ROMEO}' type='chat'><body>{url}</body>{attachment}</message>")
    slidge.expect("file", to="romeo", content="Good pilgrim")
    assert slidge.complaints() == []


def test_group_has_a_bookmark_until_the_user_leaves(slidge, juliet):
    register(slidge, juliet)

    bookmark = items_of(juliet, BOOKMARKS)[GROUP].find("{*}conference")
    assert bookmark.get("autojoin") in ("true", "1")
    juliet.join(GROUP, bookmark.findtext("{*}nick"))
    slidge.emit("group message", text="What light")
    assert juliet.expect_message(f"{GROUP}/Romeo", "What light").get("type") == "groupchat"
    juliet.send_message(GROUP, "Ay me", "groupchat")
    slidge.expect("message", to="garden", text="Ay me")

    slidge.emit("group left")
    until(lambda: GROUP not in items_of(juliet, BOOKMARKS))
    assert slidge.complaints() == []


def test_read_state_of_a_group_goes_both_ways(slidge, juliet):
    register(slidge, juliet)
    # Slidge asks for a user's read state only when it starts. The second time, the node exists already.
    restart(slidge, juliet)
    restart(slidge, juliet)
    juliet.join(GROUP, "juliet")

    slidge.emit("group message", text="What light", id="first")
    slidge.emit("own group read", id="first")
    until(lambda: GROUP in items_of(juliet, DISPLAYED))
    state = items_of(juliet, DISPLAYED)[GROUP]
    assert state.find(".//{*}stanza-id").get("id") == "first"

    slidge.emit("group message", text="It is the east", id="second")
    juliet.expect_message(GROUP, "It is the east")
    stanza_id = f"<stanza-id xmlns='urn:xmpp:sid:0' by='{GROUP}' id='second'/>"
    displayed = f"<displayed xmlns='{DISPLAYED}'>{stanza_id}</displayed>"
    options = form({"FORM_TYPE": f"{PUBSUB}#publish-options", "pubsub#access_model": "whitelist"})
    publish(juliet, DISPLAYED, GROUP, displayed, f"<publish-options>{options}</publish-options>")
    slidge.expect("read", chat="garden", id="second")
    assert slidge.complaints() == []
