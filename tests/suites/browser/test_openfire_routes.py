"""Walks all 71 routes of Openfire's REST API, in XML and JSON, and without the rights for them."""

import re
from pathlib import Path
from typing import Any, NamedTuple
from xml.etree import ElementTree

import pytest
import yaml
from deployment import PASSWORD, SECRET, Server
from openfire_api import Api

PARAMETERS = {
    "username": "romeo",
    "rosterJid": "juliet@localhost",
    "jid": "juliet@localhost",
    "groupName": "Verona",
    "groupname": "Verona",
    "roomName": "garden",
    "affiliation": "members",
    "propertyKey": "colour",
    "nodeId": "none",
}


class Step(NamedTuple):
    route: str
    status: int = 200
    root: str = ""
    body: Any = None
    xml_path: str = ""
    json_path: str = ""
    expected: Any = None


def read(path: str, xml_path: str, json_path: str, expected: Any) -> Step:
    return Step(f"GET {path}", xml_path=xml_path, json_path=json_path, expected=expected)


USER, ROOM = "users/{username}", "chatrooms/{roomName}"
LIST = ROOM + "/{affiliation}"
SETUP = [
    Step("POST users", 201, "user", {"username": "romeo", "password": PASSWORD}),
    Step("POST chatrooms", 201, "chatRoom", {"roomName": "garden", "naturalName": "Garden", "description": "Green"}),
    Step(f"PUT {ROOM}", 200, "chatRoom", {"roomName": "garden", "publicRoom": True, "logEnabled": True}),
]
STEPS = [
    Step(f"PUT {USER}", 200, "user", {"name": "R & M", "properties": [{"key": "k", "value": "v"}]}),
    read(USER, "user/name", "name", "R & M"),
    read("users", "users/user/properties/property@value", "users/1/properties/0/value", "v"),
    Step(f"POST {USER}/roster", 201, "rosterItem", {"jid": "juliet@localhost", "groups": ["Loves"]}),
    Step(f"PUT {USER}/roster/{{rosterJid}}", 200, "rosterItem", {"subscriptionType": 3}),
    read(f"{USER}/roster", "roster/rosterItem/subscriptionType", "rosterItem/0/subscriptionType", 3),
    Step(f"DELETE {USER}/roster/{{rosterJid}}"),
    Step(f"PUT {USER}/vcard", body="<vCard xmlns='vcard-temp'><NOTE>Hi</NOTE></vCard>"),
    read(f"{USER}/vcard", "{vcard-temp}vCard/{vcard-temp}NOTE", "", "Hi"),
    Step(f"DELETE {USER}/vcard"),
    Step("POST groups", 201, "group", {"name": "Verona", "description": "Town"}),
    Step("PUT groups/{groupName}", 200, "group", {"name": "Verona", "admins": ["juliet"], "members": []}),
    read("groups/{groupName}", "group/admins/admin", "admins/0", "juliet@localhost"),
    read("groups", "groups/group/description", "groups/0/description", "Town"),
    Step(f"POST {USER}/groups", 201, "groups", {"groupnames": ["Exiles", "Lovers"]}),
    Step(f"POST {USER}/groups/{{groupName}}", 201),
    Step(f"DELETE {USER}/groups", 200, "groups", {"groupnames": ["Exiles", "Lovers"]}),
    read(f"{USER}/groups", "groups/groupname", "groupnames/0", "Verona"),
    Step(f"DELETE {USER}/groups/{{groupName}}"),
    Step(
        "POST chatrooms/bulk",
        200,
        "chatRooms",
        {"chatRooms": [{"roomName": "attic"}]},
        "results/success/result/roomName",
        "success/0/roomName",
        "attic",
    ),
    read("chatrooms", "chatRooms/chatRoom/roomName", "chatRooms/0/roomName", "garden"),
    read(ROOM, "chatRoom/maxUsers", "maxUsers", 0),
    read(f"{ROOM}/participants", "participants/participant/jid", "participants/0/jid", "garden@rooms.localhost/R"),
    read(f"{ROOM}/occupants", "occupants/occupant/userAddress", "occupants/0/userAddress", "romeo@localhost/Gajim.pc"),
    read(f"{ROOM}/chathistory", "messages/message/body", "message/0/body", "Hark"),
    Step(f"POST {ROOM}/invite", 200, "mucInvitations", {"reason": "Come", "jidsToInvite": ["Verona"]}),
    Step(f"POST {ROOM}/invite/{{jid}}", 200, "mucInvitation", {"reason": "Come"}),
    Step(f"POST {LIST}", 201, "members", {"members": ["a@far.example"]}),
    Step(f"PUT {LIST}", 201, "members", {"members": ["z@far.example"]}),
    Step(f"POST {LIST}/{{jid}}", 201),
    Step(f"DELETE {LIST}/{{jid}}"),
    Step(f"POST {LIST}/group/{{groupname}}", 201),
    read(ROOM, "chatRoom/memberGroups/memberGroup", "memberGroups/0", "Verona"),
    Step(f"DELETE {LIST}/group/{{groupname}}"),
    read(LIST, "members/member", "members/0", "z@far.example"),
    Step(f"DELETE {ROOM}"),
    Step("DELETE groups/{groupName}"),
    Step("POST chatservices", 201, "chatService", {"serviceName": "wards", "description": "A, B", "hidden": True}),
    read("chatservices", "chatServices/chatService[2]/description", "chatService/1/description", "A, B"),
    read("sessions", "sessions/session/hostAddress", "sessions/0/hostAddress", "127.0.0.1"),
    read("sessions/{username}", "sessions/session/secure", "sessions/0/secure", True),
    read("system/statistics/sessions", "sessions/localSessions", "localSessions", 1),
    Step("POST messages/users", 201, "message", {"body": "Hear ye"}),
    read("archive/messages/unread/{jid}", "archive/count", "count", 2),
    Step("DELETE sessions/{username}"),
    Step("POST lockouts/{username}", 201),
    Step("DELETE lockouts/{username}"),
    Step(f"DELETE {USER}"),
    read("logs/security", "logs/log/summary", "logs/0/summary", "user.remove: done"),
    Step("POST system/properties", 201, "property", {"key": "colour", "value": "red"}),
    read("system/properties", "properties/property[2]@value", "property/1/value", "red"),
    Step("PUT system/properties/{propertyKey}", 200, "property", {"key": "colour", "value": "blue"}),
    read("system/properties/{propertyKey}", "property@value", "value", "blue"),
    Step("DELETE system/properties/{propertyKey}"),
    read("clustering/status", "clustering/status", "status", "Disabled"),
    Step("GET clustering/nodes"),
    read("clustering/nodes/{nodeId}", "error/exception", "exception", "ClusterNodeNotFoundException")._replace(
        status=404
    ),
]
PUBLIC = [
    *(Step(f"GET system/liveness{check}") for check in ["", "/deadlock", "/properties"]),
    *(Step(f"GET system/readiness{check}") for check in ["", "/server", "/cluster", "/plugins", "/connections"]),
    read(f"userservice?secret={SECRET}&type=grouplist", "result/groupname", "", "Exiles"),
    Step(f"POST userservice?secret={SECRET}", body="type=delete&username=juliet", xml_path="result", expected="ok"),
    Step("GET openapi.json"),
    Step("GET openapi.yaml"),
]


def walk(api: Api, steps: list[Step]) -> None:
    for step in steps:
        response = api.send(step.route.format(**PARAMETERS), step.status, step.body, step.root)
        if step.json_path and api.media == "json":
            value = response.json()
            for key in step.json_path.split("/"):
                value = value[int(key) if key.isdigit() else key]
            assert value == step.expected, step.route
        elif step.xml_path:
            document, (path, _, attribute) = ElementTree.Element("document"), step.xml_path.partition("@")
            document.append(ElementTree.fromstring(response.content))
            value = document.find(path).get(attribute) if attribute else document.findtext(path)
            assert value == ("true" if step.expected is True else str(step.expected)), step.route
            assert not re.search(r"Date>(?!20\d\d-\d\d-\d\dT|<)", response.text)


@pytest.mark.parametrize("media", ["json", "xml"])
def test_all_routes(tmp_path: Path, media: str) -> None:
    with Server(tmp_path, "console.openfire_userservice = true") as server:
        api = Api(server, media=media)
        api.add_users("juliet")
        walk(api, SETUP)
        romeo = server.connect("romeo@localhost")
        romeo.send(
            "<presence to='garden@rooms.localhost/R'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject"
        )
        romeo.send("<message to='garden@rooms.localhost' type='groupchat'><body>Hark</body></message>", "Hark")
        walk(api, STEPS)
        walk(Api(server, "", media), PUBLIC)

        document = api.get("openapi.json")
        assert yaml.safe_load(api.send("GET openapi.yaml").text) == document
        described = {
            f"{method.upper()} {path.removeprefix('/restapi/v1/')}"
            for path, methods in document["paths"].items()
            for method in methods
        }
        assert len(described) == 71 and described == {step.route.split("?")[0] for step in SETUP + STEPS + PUBLIC}


def test_routes_need_a_role_for_the_domain(server: Server) -> None:
    server.ctl("domain", "add", "other.example")
    api = Api(server)
    walk(api, SETUP)
    api.send("POST system/properties", 201, {"key": "colour", "value": "red"})
    viewer = Api(server, server.ctl("token", "create", "a", "viewer").split()[-1])
    other = Api(server, server.ctl("token", "create", "b", "administrator", "--domain", "other.example").split()[-1])
    log = api.get("logs/security")
    for step in SETUP + STEPS:
        route = step.route.format(**PARAMETERS | {"username": "romeo@localhost"})
        Api(server, "").send(route, 401, step.body)
        if not route.startswith("GET") or "logs" in route:
            viewer.send(route, 403, step.body)
        # A group may have members on other domains.
        if ("romeo@" in route and "/groups" not in route) or "clustering" in route:
            other.send(route, 403, step.body)
    other.send("POST system/properties", 403, {"key": "xmpp.server.dialback.enabled", "value": "true"})
    assert api.get("logs/security") == log
    assert other.get("users")["users"] == other.get("chatrooms")["chatRooms"] == []
    other.send("GET system/properties/colour", 404)
    assert "romeo" not in other.send("GET logs/security").text
