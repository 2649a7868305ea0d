"""Openfire's REST API, through the client that scripts use, and as XML."""

from datetime import UTC, datetime, timedelta
from xml.etree import ElementTree

import openfire_restapi as client
import pytest
import requests
from deployment import PASSWORD, SECRET, Server
from openfire_restapi import exceptions


def test_users_rosters_groups_and_lockouts(server):
    users, groups = client.Users(server.console, SECRET), client.Groups(server.console, SECRET)
    assert users.add_user("romeo", PASSWORD, "Romeo", "romeo@verona.example", {"house": "Montague"})
    assert users.add_user("juliet", PASSWORD)
    with pytest.raises(exceptions.UserAlreadyExistsException):
        users.add_user("romeo", PASSWORD)
    assert users.update_user("romeo", name="Romeo M.")
    expected = {
        "username": "romeo",
        "name": "Romeo M.",
        "email": "romeo@verona.example",
        "properties": {"house": "Montague"},
    }
    assert users.get_user("romeo") == expected
    assert list(users.get_users("ome")) == list(users.get_users(property_key="house")) == ["romeo"]

    assert users.add_user_roster_item("romeo", "juliet@localhost", "J", users.SUBSCRIPTION_BOTH, ["Loves"])
    assert users.update_user_roster_item("romeo", "juliet@localhost", "Juliet")
    item = {"jid": "juliet@localhost", "nickname": "Juliet", "subscriptionType": 3, "groups": ["Loves"]}
    assert users.get_user_roster("romeo") == [item]
    assert users.delete_user_roster_item("romeo", "juliet@localhost") and users.get_user_roster("romeo") == []
    assert users.update_user_vcard("juliet", "<vCard xmlns='vcard-temp'><NOTE>Hi</NOTE></vCard>")
    assert "<NOTE>Hi</NOTE>" in users.get_user_vcard("juliet")

    assert groups.add_group("Verona", "The town", admins=["juliet"], members=["romeo"])
    group = groups.get_group("Verona")
    assert (group["description"], group["admins"], group["members"]) == (
        "The town",
        ["juliet@localhost"],
        ["romeo@localhost"],
    )
    assert users.add_user_groups("romeo", ["Exiles"]) and users.remove_user_group("romeo", "Verona")
    assert users.get_user_groups("romeo") == ["Exiles"]
    assert groups.delete_group("Verona") and list(groups.get_groups()) == ["Exiles"]
    with pytest.raises(exceptions.GroupNotFoundException):
        groups.get_group("Verona")

    assert users.lock_user("romeo")
    assert "locked" in server.ctl("user", "show", "romeo@localhost")
    assert users.unlock_user("romeo") and server.connect("romeo@localhost")
    assert users.delete_user("romeo")
    with pytest.raises(exceptions.UserNotFoundException):
        users.get_user("romeo")


def test_rooms_sessions_and_broadcast_with_basic_authentication(server):
    for name in ["admin", "romeo"]:
        server.add_user(f"{name}@localhost")
    server.ctl("role", "grant", "admin@localhost", "administrator")
    with pytest.raises(exceptions.ImproperlyConfiguredException):
        client.Rooms(server.console, ("romeo", PASSWORD)).get_rooms()
    rooms, sessions, messages = (
        it(server.console, ("admin", PASSWORD)) for it in (client.Rooms, client.Sessions, client.Messages)
    )
    assert rooms.add_room("garden", "The garden", "At night", subject="Wherefore?")
    assert rooms.grant_user_role("garden", "romeo", "admins")
    assert rooms.update_room("garden", "The orchard", "By day", subject="Wherefore?", admins=["romeo@localhost"])
    room = rooms.get_rooms()["garden"]
    assert (room["naturalName"], room["admins"], room["persistent"]) == ("The orchard", ["romeo@localhost"], True)

    romeo = server.connect("romeo@localhost")
    romeo.send(
        "<presence to='garden@rooms.localhost/R'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "Wherefore?"
    )
    romeo.send("<message to='garden@rooms.localhost' type='groupchat'><body>Hark</body></message>", "Hark")
    assert [it["jid"] for it in rooms.get_room_occupants("garden")] == ["garden@rooms.localhost/R"]
    assert rooms.get_room_message_history("garden")[-1]["body"] == "Hark"
    assert rooms.revoke_user_role("garden", "romeo", "admins") and rooms.get_users_with_role("garden", "admins") == []
    assert rooms.delete_room("garden")
    with pytest.raises(exceptions.RoomNotFoundException):
        rooms.get_room("garden")

    assert [it["presenceStatus"] for it in sessions.get_user_sessions("romeo")] == ["Online"]
    assert messages.send_broadcast("Hear ye")
    romeo.send("", "Hear ye")
    assert sessions.close_user_sessions("romeo") and sessions.get_sessions() == []


def test_default_room_and_server_routes_with_a_token(server: Server) -> None:
    api = client.OpenfireRestApiClient(server.console, server.ctl("token", "create", "a", "administrator").split()[-1])
    assert api.rooms.add_room("garden", "The garden", "At night")
    assert abs(api.rooms.get_room("garden")["creationDate"].astimezone(UTC) - datetime.now(UTC)) < timedelta(minutes=10)
    results = api.rooms.bulk_add_rooms([{"roomName": name} for name in ["garden", "not valid", "attic"]])
    assert (len(results["success"]), len(results["failure"])) == (2, 1)
    assert api.rooms.invite("garden", "romeo") and api.rooms.add_chat_service("wards", "Wards")
    assert api.rooms.get_chat_services()[1] == {"serviceName": "wards", "description": "Wards", "hidden": False}
    assert api.system.add_prop("colour", "red") and api.system.get_props()["colour"] == "red"
    assert api.system.check_connections_readiness("SOCKET_C2S", True) and api.clustering.get_nodes() == {}
    logs, hour = api.security.get_audit_logs, timedelta(hours=1)
    assert logs(offset=1, limit=2) == logs(start_time=datetime.now(UTC) - hour)[1:3]
    assert logs(end_time=datetime.now(UTC) - hour) == logs(start_time=datetime.now(UTC) + hour) == logs("garden") == []
    assert logs(logs()[-1]["username"]) == logs()[-1:]


def test_xml_and_the_older_json_shapes(server):
    url, headers = f"{server.console}/plugins/restapi/v1/users", {"Authorization": SECRET}
    xml = """<?xml version="1.0" encoding="UTF-8" standalone="yes"?>
        <user><username>a</username><password>p</password><name>A &amp; B</name>
        <properties><property key="k" value="v"/></properties></user>"""
    assert requests.post(url, xml, headers=headers).status_code == 201
    older = {"username": "b", "password": "p", "properties": {"property": [{"@key": "k", "@value": "w"}]}}
    assert requests.post(url, json=older, headers=headers).status_code == 201
    users = ElementTree.fromstring(requests.get(url, headers=headers).text)
    assert [it.attrib["value"] for it in users.findall("user/properties/property")] == ["v", "w"]
    assert users.findtext("user/name") == "A & B"
    for wrong in [{}, {"Authorization": "guess"}]:
        assert requests.delete(f"{url}/a", headers=wrong).status_code == 401
    viewer = server.ctl("token", "create", "script", "viewer").split()[-1]
    assert requests.delete(f"{url}/a", headers={"Authorization": viewer}).status_code == 403
    assert requests.get(f"{url}/a", headers={"Authorization": viewer}).ok
