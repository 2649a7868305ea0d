"""The effects of Openfire's REST API on users, and that a refused request changes nothing."""

from pathlib import Path

import pytest
from deployment import PASSWORD, SECRET, Client, Server
from openfire_api import Api

ROOM = "ward@rooms.localhost"


@pytest.fixture
def api(server: Server) -> Api:
    api = Api(server)
    api.add_users("ann", "bob")
    return api


def join(client: Client, nick: str, expected: str = "<subject") -> None:
    client.send(f"<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>", expected)


def test_groups_are_shared_only_on_request(api: Api) -> None:
    api.send("POST groups", 201, {"name": "Patients", "shared": False, "members": ["ann", "bob"]})
    api.send("POST groups", 201, {"name": "Default", "members": ["ann", "bob"]})
    for name in ["ann", "bob", "eve@far.example"]:
        api.send(f"POST users/{name}/groups/Implicit", 201)
    assert api.get("users/ann/roster")["rosterItem"] == []
    api.send("PUT groups/Patients", 200, {"shared": True})
    assert [it["jid"] for it in api.get("users/ann/roster")["rosterItem"]] == ["bob@localhost"]
    assert api.exception("DELETE users/ann/roster/bob@localhost", 400) == "SharedGroupException"
    assert api.exception("DELETE users/ann/roster/eve@localhost", 404) == "RosterItemNotFound"


def test_imported_group_survives_writing_back_and_a_refusal(server: Server, api: Api) -> None:
    api.send("POST groups", 201, {"name": "Staff", "members": ["ann", "bob", "a,b@far.example"]})
    properties = ["--properties=administrators=a,b@far.example,ann@localhost", "--properties=description=All"]
    server.ctl("group", "set-properties", "localhost", "Staff", *properties)
    server.ctl("group", "update", "localhost", "Staff", "--shared-with", "everybody")
    group = api.get("groups/Staff")
    assert (group["admins"], group["members"]) == (["a,b@far.example", "ann@localhost"], ["bob@localhost"])
    api.send("PUT groups/Staff", 200, group)
    api.send("PUT groups/Staff", 400, {"description": "New", "shared": False, "members": ["nobody"]})
    assert api.get("groups/Staff") == group and "everybody" in server.ctl("group", "get", "localhost", "Staff")


def test_refused_requests_leave_nothing_behind(api: Api) -> None:
    for route, status, body in [
        ("POST groups", 400, {"name": "G", "members": ["ann", "nobody"]}),
        ("POST groups", 400, {"name": "G", "shared": "perhaps"}),
        ("POST groups", 400, ["G"]),
        ("POST users/ann/groups", 400, {"groupnames": ["G", "x" * 300]}),
        ("POST users/nobody/groups/G", 404, None),
        ("POST users", 400, {"username": "eve", "password": "p", "properties": [{"key": "a=b"}]}),
        ("POST users", 400, {"username": "eve"}),
        ("POST chatrooms", 404, {"roomName": "r", "memberGroups": ["G"]}),
        ("POST chatrooms", 409, {"roomName": "r", "members": ["ann"], "outcasts": ["ANN@localhost"]}),
        ("POST chatrooms", 400, {"roomName": "r", "allowPM": "friends"}),
        ("POST chatrooms", 400, {"roomName": "r", "maxUsers": -1}),
        ("POST chatrooms", 400, {"roomName": "r@rooms.localhost/x"}),
        ("POST chatrooms?servicename=junk", 400, {"roomName": "r", "allowPM": "friends"}),
        ("POST chatrooms?servicename=junk", 400, {"roomName": "r", "subject": "x" * 9000}),
        ("PUT chatrooms/r?servicename=junk", 400, {"naturalName": "x" * 9000}),
        ("POST chatrooms/r/invite/ann", 404, {}),
        ("GET chatrooms/r/chathistory", 404, None),
        ("POST chatservices", 409, {"serviceName": "pubsub"}),
        ("POST chatservices", 400, {"serviceName": "a,b"}),
        ("POST chatservices", 400, {"serviceName": "a", "description": "x" * 5000}),
        ("GET system/readiness/connections?connectionType=FAX", 400, None),
        ("PATCH users/ann", 405, None),
    ]:
        api.send(route, status, body)
    assert api.get("groups")["groups"] == api.get("chatrooms?type=all")["chatRooms"] == []
    assert len(api.get("users")["users"]) == 2 and len(api.get("chatservices")["chatService"]) == 1


def test_room_follows_its_groups(server: Server, api: Api) -> None:
    api.send("POST groups", 201, {"name": "Staff", "members": ["ann", "bob"]})
    api.add_users("john.doe")
    api.send("POST chatrooms", 201, {"roomName": "ward", "outcasts": ["bob", "john.doe"]})
    server.ctl("room", "set-affiliations", ROOM, "outcast", "spam.example")
    ann = server.connect("ann@localhost")
    join(ann, "A")
    api.send("PUT chatrooms/ward", 200, {"membersOnly": True, "memberGroups": ["Staff"]})
    assert len(api.get("chatrooms/ward/occupants")["occupants"]) == 1
    room = api.get("chatrooms/ward")
    assert (room["members"], room["outcasts"]) == ([], ["bob@localhost", "john.doe@localhost", "spam.example"])
    assert "ann@localhost" in api.get("chatrooms/ward?expandGroups=True")["members"]
    api.send("PUT chatrooms/ward", 200, room)
    api.send("PUT chatrooms/ward/members", 201, api.get("chatrooms/ward/members"))
    api.send("PUT chatrooms/ward/outcasts", 400, {"members": ["ann"]})
    assert api.exception("DELETE chatrooms/ward/members/ann", 409) == "NotAllowedException"
    api.send("DELETE users/ann/groups/Staff")
    ann.send("", "321")
    api.send("PUT chatrooms/ward", 200, {"persistent": False})
    assert api.get("chatrooms/ward") == room


def test_ambiguous_ban_covers_the_domain_and_the_user(api: Api) -> None:
    for _ in range(2):
        api.send("PUT chatrooms/ward", 200, {"outcasts": ["Spam.example"], "members": ["jane.roe"]})
        room = api.get("chatrooms/ward")
        assert room["outcasts"] == ["spam.example", "spam.example@localhost"]
        assert room["members"] == ["jane.roe@localhost"]
    api.send("DELETE chatrooms/ward/outcasts/spam.example")
    assert api.get("chatrooms/ward/outcasts") == {"outcasts": []}


@pytest.mark.extended
def test_room_change_that_hits_a_limit_is_undone(api: Api) -> None:
    def long_addresses(prefix: str) -> list[str]:
        return [f"{prefix}{number:01000}@far.example" for number in range(900)]

    api.send("POST chatrooms", 201, {"roomName": "ward", "owners": ["ann"], "naturalName": "Ward"})
    for prefix in "abcd":
        api.send("POST chatrooms/ward/members", 201, {"members": long_addresses(prefix)})
    room = api.get("chatrooms/ward")
    change = {"naturalName": "New", "subject": "New", "moderated": True, "maxUsers": 5, "owners": ["bob"]}
    for route, body in [
        ("POST chatrooms/ward/members", {"members": long_addresses("e")}),
        ("PUT chatrooms/ward", change | {"outcasts": long_addresses("e")}),
        ("PUT chatrooms/ward", change | {"password": "x" * 9000}),
        ("PUT chatrooms/ward", change | {"subject": "x" * 9000}),
    ]:
        api.send(route, 400, body)
        changed = [field for field, value in api.get("chatrooms/ward").items() if value != room.get(field)]
        assert changed == [], route


def test_user_manager_invites_without_revealing_the_password(server: Server, api: Api) -> None:
    ann = server.connect("ann@localhost")
    api.send("POST chatrooms", 201, {"roomName": "ward", "password": "sesame"})
    token = server.ctl("token", "create", "helpdesk", "user-manager").split()[-1]
    Api(server, token).send("POST chatrooms/ward/invite/ann", 200, {"reason": "Rounds"})
    ann.send("", f"</invite></x><x xmlns='jabber:x:conference' jid='{ROOM}' reason='Rounds'/>")


def test_owners_can_be_replaced_but_not_removed(api: Api) -> None:
    api.send("POST groups", 201, {"name": "Staff"})
    api.send("PUT chatrooms/ward", 200, {"owners": ["ann"]})
    api.send("DELETE chatrooms/ward/owners/ann", 409)
    members = sorted(f"user{number}@far.example" for number in range(600))
    api.send("PUT chatrooms/ward", 200, {"ownerGroups": ["Staff"], "members": members})
    room = api.get("chatrooms/ward")
    assert (room["owners"], room["ownerGroups"], room["members"]) == ([], ["Staff"], members)


def test_rooms_invite_only_on_request(server: Server, api: Api) -> None:
    ann = server.connect("ann@localhost")
    api.send("POST chatrooms", 201, {"roomName": "ward", "membersOnly": True, "password": "sesame", "members": ["bob"]})
    api.send("POST chatrooms/ward/outcasts/bob?sendInvitations=true", 201)
    api.send("POST chatrooms/ward/invite/bob", 403)
    api.send("POST groups", 201, {"name": "Staff", "members": ["ann", "bob"]})
    api.send("POST chatrooms/ward/members/group/Staff?sendInvitations=true", 201)
    ann.send("", "<password>sesame</password>")
    api.send("POST chatrooms/ward/invite/Staff", 200, {"reason": "Rounds"})
    ann.send("", "<reason>Rounds</reason></invite>")
    assert api.get("archive/messages/unread/bob@localhost")["count"] == 0
    assert "sesame" not in api.send("GET logs/security").text + api.send("GET chatrooms/ward").text


def test_nickname_and_registration_flags_apply(server: Server, api: Api) -> None:
    api.send("POST chatrooms", 201, {"roomName": "ward", "owners": ["ann"], "loginRestrictedToNickname": True})
    ann, bob = server.connect("ann@localhost"), server.connect("bob@localhost")
    item = "<item jid='bob@localhost' affiliation='member' nick='Bob'/>"
    ann.send(
        f"<iq type='set' id='a' to='{ROOM}'><query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query></iq>",
        "result",
    )
    join(bob, "Other", "not-acceptable")
    join(bob, "Bob")
    join(ann, "A")
    assert [it["jid"] for it in api.get("chatrooms/ward/participants")["participants"]] == [f"{ROOM}/Bob"]
    register = f"<iq type='get' id='r' to='{ROOM}'><query xmlns='jabber:iq:register'/></iq>"
    ann.send(f"<presence to='{ROOM}/B'/>", "not-acceptable")
    ann.send(register, "not-allowed")
    api.send("PUT chatrooms/ward", 200, {"canChangeNickname": True, "registrationEnabled": True})
    ann.send(f"<presence to='{ROOM}/B'/>", "303")
    ann.send(register, "muc#register_roomnick")


def test_each_service_has_its_own_rooms(server: Server, api: Api) -> None:
    api.send("POST chatservices", 201, {"serviceName": "Quiet", "hidden": True})
    assert api.exception("POST chatservices", 409, {"serviceName": "quiet"}) == "AlreadyExistsException"
    assert api.exception("GET chatrooms?servicename=loud", 404) == "MUCServiceNotFoundException"
    for name in ["quiet", "loud"]:
        api.send(f"POST chatrooms?servicename={name}", 201, {"roomName": name})
        assert [it["roomName"] for it in api.get(f"chatrooms?type=all&servicename={name}")["chatRooms"]] == [name]
    query = "<iq type='get' id='d' to='localhost'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>"
    items = server.connect("ann@localhost").send(query, "</iq>")
    assert "loud.localhost" in items and "quiet.localhost" not in items


def test_vcard_routes_keep_the_name_and_email_address(api: Api) -> None:
    api.send("GET users/ann/vcard", 204)
    api.send("PUT users/ann", 200, {"name": "Ann", "email": "ann@mail.example"})
    user = api.get("users/ann")
    api.send("PUT users/ann/vcard", 200, "<vCard><FN/><EMAIL><USERID/></EMAIL><NOTE>Hi</NOTE></vCard>")
    assert api.get("users/ann") == user
    api.send("DELETE users/ann/vcard")
    assert api.get("users/ann") == user and "NOTE" not in api.send("GET users/ann/vcard").text


def test_another_username_renames(server: Server, api: Api) -> None:
    api.send("POST groups", 201, {"name": "Staff", "admins": ["ann"]})
    assert api.exception("PUT users/ann", 409, {"username": "bob", "name": "B"}) == "UserAlreadyExistsException"
    api.send("PUT users/ann", 400, {"username": "anne", "name": "A", "password": "x" * 5000})
    assert "name" not in api.get("users/ann")
    api.send("PUT users/ann", 400, {"username": "ann@far.example"})
    api.send("PUT users/ann", 200, {"username": "Anne", "name": "Anne", "password": PASSWORD})
    api.send("GET users/ann", 404)
    assert api.get("users/anne")["name"] == "Anne" and api.get("groups/Staff")["admins"] == ["anne@localhost"]
    server.connect("anne@localhost")


def test_properties_change_settings_and_hide_secrets(server: Server, api: Api) -> None:
    assert api.get("system/properties/register.inband")["value"] == "false"
    api.send("PUT system/properties/register.inband", 200, {"key": "register.inband", "value": "True"})
    assert "true" in server.ctl("setting", "list", "--domain", "localhost", "--search", "registration.enabled")
    api.send("DELETE system/properties/register.inband")
    assert api.get("system/properties/register.inband")["value"] == "false"
    api.send("POST system/properties", 400, {"key": "conversation.maxAge", "value": "long"})
    api.send("POST system/properties", 409, {"key": "xmpp.domain", "value": "new.example"})
    secrets = {"ldap.adminPassword": "hush", "plugin.restapi.secret": "hush", "db": "postgres://a:hush@db.example/x"}
    secrets |= dict.fromkeys(["x.apiKey.prod", "plugin.fcm.key", "plugin.x.authorization", "ssl.keypass"], "hush")
    secrets |= {"a": "https://h.test/?apikey=hush", "b": "jdbc:oracle:thin:scott/hush@db:1521:x", "c": "Bearer hush"}
    plain = {"my.bypass": "lan", "my.token.ttl": "3600", "jdbcAuthProvider.passwordType": "bcrypt"}
    plain |= {"unrecognized": "hush", "motto": "Password resets, SLA=4h"}
    for key, value in (secrets | plain).items():
        api.send("POST system/properties", 201, {"key": key, "value": value})
    log = api.get("logs/security")
    for item in api.get("system/properties")["property"]:
        assert (item["value"] == "(hidden)") == (item["key"] in secrets)
        api.send("POST system/properties", 201, item)
    assert api.get("logs/security") == log and "hush" not in f"{log}{server.log.read_text()}"


def test_viewer_reads_service_descriptions_but_no_properties(server: Server, api: Api) -> None:
    service = {"serviceName": "passwords", "description": "Password resets, SLA=4h", "hidden": False}
    api.send("POST chatservices", 201, service)
    viewer = Api(server, server.ctl("token", "create", "a", "viewer").split()[-1])
    assert service in viewer.get("chatservices")["chatService"]
    viewer.send("GET system/properties", 403)
    viewer.send("GET system/properties/xmpp.domain", 403)


@pytest.mark.parametrize("fields", [{}, {"logEnabled": False}])
def test_room_has_a_history_with_or_without_an_archive(server: Server, api: Api, fields: dict[str, bool]) -> None:
    api.send("POST chatrooms", 201, {"roomName": "ward"} | fields)
    assert api.get("chatrooms/ward")["logEnabled"] == (not fields)
    ann = server.connect("ann@localhost")
    join(ann, "A")
    for body in ["First", "Second"]:
        ann.send(f"<message to='{ROOM}' type='groupchat'><body>{body}</body></message>", body)
    history = api.get("chatrooms/ward/chathistory")["message"]
    assert [it["body"] for it in history] == ["First", "Second"]
    assert history[0]["from"] == f"{ROOM}/A" and history[0]["delay_stamp"].startswith("20")
    assert "Second" in server.ctl("room", "join-history", ROOM)


def test_group_cannot_capture_the_rights_of_an_account(api: Api) -> None:
    api.send("POST users/ann/groups/bob", 201)
    api.send("POST chatrooms", 201, {"roomName": "ward", "memberGroups": ["bob"]})
    api.send("POST chatrooms/ward/owners/bob", 201)
    api.send("PUT chatrooms/ward/members", 201, api.get("chatrooms/ward/members"))
    room = api.get("chatrooms/ward")
    assert (room["owners"], room["ownerGroups"]) == (["bob@localhost"], [])
    assert (room["members"], room["memberGroups"]) == ([], ["bob"])
    api.send("POST chatrooms/ward/invite/bob")
    assert [api.get(f"archive/messages/unread/{name}@localhost")["count"] for name in ["ann", "bob"]] == [0, 1]


def test_former_group_administrators_are_ordinary_members(api: Api) -> None:
    api.send("POST groups", 201, {"name": "Staff", "admins": ["ann", "bob"]})
    api.send("DELETE users/bob")
    assert api.get("groups")["groups"][0]["admins"] == ["ann@localhost"]
    api.add_users("bob")
    api.send("POST users/bob/groups/Staff", 201)
    assert api.get("groups/Staff")["admins"] == ["ann@localhost"]
    api.send("PUT groups/Staff", 200, {"admins": []})
    assert api.get("groups/Staff")["members"] == ["ann@localhost", "bob@localhost"]


def test_input_that_the_plugin_accepts(api: Api) -> None:
    limits = {"plugin.httpfileupload.maxFileSize": "-1", "ldap.pagedResultsSize": "500", "conversation.maxAge": "0"}
    for key, expected in limits.items():
        for value in ["7", "-1"]:
            api.send("POST system/properties", 201, {"key": key, "value": value})
        assert api.get(f"system/properties/{key}")["value"] == expected
    api.send("PUT chatrooms/ward", 200, {"allowPM": "ANYONE", "broadcastPresenceRoles": ["Moderator"]})
    card = "<?xml version='1.0'?><!-- <vCard> --><vCard version='2.0'><FN><![CDATA[<!--A-->]]></FN><!-- b --></vCard>"
    api.send("PUT users/ann/vcard", 200, card)
    assert api.get("users/ann")["name"] == "<!--A-->"


def test_errors_name_the_callers_field(api: Api) -> None:
    fields = {"maxUsers": -1, "allowPM": "x", "broadcastPresenceRoles": ["x"], "naturalName": "x" * 9000}
    for field, value in fields.items():
        assert field in api.send("PUT chatrooms/ward", 400, {field: value}).json()["message"]
    for value in ["-2", "long", "9" * 12]:
        error = api.send("POST system/properties", 400, {"key": "conversation.maxAge", "value": value}).text
        assert "conversation.maxAge" in error and "u32" not in error


def test_json_wins_at_equal_weight(api: Api) -> None:
    for weight, expected in [("", "application/json"), (";q=0.9", "application/xml")]:
        api.headers["Accept"] = f"application/xml, application/json{weight}"
        assert api.send("GET users").headers["Content-Type"] == expected


def test_userservice_is_off_by_default(api: Api) -> None:
    assert "UserServiceDisabled" in api.send(f"GET userservice?type=delete&username=ann&secret={SECRET}").text
    api.get("users/ann")


def test_userservice(tmp_path: Path) -> None:
    with Server(tmp_path, "console.openfire_userservice = true\ntelemetry.log = 'debug'") as server:
        api, viewer = Api(server), server.ctl("token", "create", "a", "viewer").split()[-1]
        for query, expected in [
            (f"add&password={PASSWORD}&groups={'x' * 300}", "IllegalArgumentException"),
            (f"add&password={PASSWORD}&groups=A,B", "ok"),
            (f"add&password={PASSWORD}", "UserAlreadyExistsException"),
            ("update&name=Ann&groups=B,C", "ok"),
            (f"update&name=Eve&groups={'x' * 300}", "IllegalArgumentException"),
            ("update&name=%00&groups=D", "IllegalArgumentException"),
            (f"update&password={'x' * 2000}&groups=D", "IllegalArgumentException"),
            ("usergrouplist", "<groupname>B</groupname><groupname>C</groupname>"),
            ("add_roster&item_jid=b@far.example&subscription=3", "ok"),
            ("update_roster&item_jid=b@far.example&name=B", "ok"),
            ("delete_roster&item_jid=b@far.example", "ok"),
            ("update_roster&item_jid=b@far.example", "UserNotFoundException"),
            ("disable", "ok"),
            ("enable", "ok"),
            ("delete&secret=wrong", "RequestNotAuthorised"),
            (f"delete&secret={viewer}", "RequestNotAuthorised"),
        ]:
            answer = api.send(f"GET userservice?type={query}&username=Ann@Home&secret={SECRET}").text
            assert answer in (f"<result>{expected}</result>\n", f"<error>{expected}</error>\n"), query
        assert api.get(r"users/ann\40home")["name"] == "Ann"
        logs = (server.log.read_text() + api.send("GET logs/security").text).replace("%20", " ")
        assert not any(secret in logs for secret in [SECRET, PASSWORD, viewer])
