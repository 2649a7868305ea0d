"""Programs that send a message from a script or a monitoring system."""

import json
import urllib.request

import pytest
from deployments import DOMAIN, PASSWORD, ROOM
from harness import HTTP, free_port, is_listening, run, until
from program import TIMEOUT_S, running
from witness import body_of

pytestmark = pytest.mark.programs


def sendxmpp(*arguments, host_name="localhost"):
    """Runs `echo hi | sendxmpp -t …`. It exits with 0 even if the server has closed the stream."""
    on_host = ["unshare", "--uts", "sh", "-c", f'hostname {host_name} && exec "$@"', "sh"]
    account = ["-u", "romeo", "-j", DOMAIN, "-p", PASSWORD]
    run(*on_host, "sendxmpp", "-t", *account, *arguments, input="hi\n", timeout=TIMEOUT_S)


@pytest.mark.parametrize("host_name", ["localhost", "laptop"])
def test_sendxmpp_sends_a_message(host_name, romeo, juliet):
    """The `from` of its stream header is the machine's host name."""
    sendxmpp(juliet.jid, host_name=host_name)
    message = juliet.expect_message(romeo)
    assert body_of(message).strip() == "hi"


def test_sendxmpp_sends_to_a_room(romeo, juliet):
    """It joins with a plain presence, as in the protocol before XEP-0045."""
    juliet.create_room(ROOM, "juliet")
    sendxmpp("--chatroom", ROOM)
    message = juliet.expect_message(f"{ROOM}/sendxmpp")
    assert body_of(message).strip() == "hi"


@pytest.fixture
def go_sendxmpp(romeo):
    return ["go-sendxmpp", "-u", romeo, "-p", PASSWORD]


@pytest.mark.parametrize("options", [[], ["--tls", "-j", f"{DOMAIN}:5223"]], ids=["starttls", "direct_tls"])
def test_go_sendxmpp_sends_a_message(go_sendxmpp, options, romeo, juliet):
    run(*go_sendxmpp, *options, juliet.jid, input="hi\n", timeout=TIMEOUT_S)
    assert body_of(juliet.expect_message(romeo)) == "hi"


def test_go_sendxmpp_sends_to_a_room(go_sendxmpp, juliet):
    juliet.create_room(ROOM, "juliet")
    run(*go_sendxmpp, "--chatroom", ROOM, input="hi\n", timeout=TIMEOUT_S)
    assert body_of(juliet.expect_message(f"{ROOM}/go-sendxmpp")) == "hi"


def test_go_sendxmpp_sends_a_file(go_sendxmpp, romeo, juliet, tmp_path):
    file = tmp_path / "letter.txt"
    file.write_text("Dear Juliet")
    run(*go_sendxmpp, "--http-upload", file, juliet.jid, timeout=TIMEOUT_S)
    assert juliet.download(romeo) == b"Dear Juliet"


def test_go_sendxmpp_receives_a_message(go_sendxmpp, romeo, juliet, tmp_path):
    with running([*go_sendxmpp, "--listen"], tmp_path) as listener:
        juliet.send_message(romeo, "Art thou not Romeo?")
        listener.expect_output(f"{juliet.jid}: Art thou not Romeo?")


def test_xmppc_lists_the_roster_and_sends_a_message(server, romeo, juliet, home):
    server.befriend(romeo, juliet)
    config = home / ".config/xmppc.conf"
    config.parent.mkdir()
    config.write_text(f"[default]\njid={romeo}\npwd={PASSWORD}\n")
    xmppc = ["xmppc", "--mode"]
    assert juliet.jid in run(*xmppc, "roster", "list", timeout=TIMEOUT_S)

    run(*xmppc, "message", "chat", juliet.jid, "hi", timeout=TIMEOUT_S)
    assert body_of(juliet.expect_message(romeo)) == "hi"


def test_prometheus_xmpp_alerts_forwards_an_alert(server, romeo, juliet, tmp_path):
    server.befriend(romeo, juliet)
    port = free_port()
    settings = {
        "jid": romeo,
        "password": PASSWORD,
        "to_jid": juliet.jid,
        "listen_address": "127.0.0.1",
        "listen_port": port,
    }
    config = tmp_path / "alerts.yml"
    config.write_text(json.dumps(settings))
    alert = {
        "status": "firing",
        "startsAt": "2024-01-01T00:00:00.000Z",
        "labels": {"alertname": "DiskFull"},
        "annotations": {"summary": "The disk is full"},
    }
    request = urllib.request.Request(f"http://127.0.0.1:{port}/alert", json.dumps({"alerts": [alert]}).encode())

    with running(["prometheus-xmpp-alerts", "--config", config], tmp_path):
        juliet.expect_presence(romeo)
        until(lambda: is_listening(port))
        HTTP.open(request, timeout=TIMEOUT_S).close()
        assert "The disk is full" in body_of(juliet.expect_message(romeo))
