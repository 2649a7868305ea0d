"""Openfire's restrictions hold after an import, also with the operator's own configuration file."""

import contextlib
import http.client

import openfire_site as site
import pytest
from installation import Vesta
from openfire_site import LDAP, PASSWORD, TEAM

from xmpp import PUBSUB, Refused, text


def creates_room(client, room):
    return client.join(f"{room}.localhost/me")[0].get("type") != "error"


def is_refused(client, payload, to=None):
    return client.iq(payload, to, "set").get("type") == "error"


def is_rejected(client, to, body):
    client.exchange(f"<message type='chat' to='{to}@localhost'><body>{body}</body></message>")
    return client.expect(lambda it: it.get("type") == "error")


def test_only_listed_users_and_groups_create_rooms(vesta):
    own = {"create.anyone": "true", "create.jid": f"ann@localhost,{TEAM},gone@localhost", "room.membersOnly": "true"}
    home = site.write(vesta, services={"conference": own, "closed": {"enabled": "false"}})
    site.dry_run(vesta, home)
    report = vesta.load("openfire", home)
    with vesta:
        ann, ben, cy = (vesta.log_in(name, PASSWORD) for name in ("ann", "ben", "cy"))
        assert not creates_room(ben, "b@conference") and not creates_room(ben, "b@rooms")
        assert creates_room(ann, "a@conference") and creates_room(cy, "c@conference")
        assert not creates_room(ann, "a@closed")
        assert ann.room_configuration("a@conference.localhost")["membersonly"] == ["1"]
        assert not cy.room_configuration("a@conference.localhost")
    assert report.subjects("skipped", "room creators") == ["gone@localhost"]


def test_disabled_features_stay_disabled(vesta):
    off = ["register.inband", "register.password", "xmpp.privateStorageEnabled", "xmpp.pep.enabled"]
    properties = dict.fromkeys(off, "false") | {
        "xmpp.pubsub.create.anyone": "false",
        "xmpp.pubsub.create.jid": "ann@localhost",
        "xmpp.offline.type": "bounce",
        "conversation.messageArchiving": "false",
        "provider.vcard.className": "org.jivesoftware.openfire.ldap.LdapVCardProvider",
        "sasl.mechs.00001": "SCRAM-SHA-1",
        "xmpp.client.login.allowed": "127.0.*.*",
        "plugin.contentFilter.patterns.enabled": "true",
        "plugin.contentFilter.patterns": "fox,d.g",
    }
    home = site.write(vesta, properties)
    site.dry_run(vesta, home)
    vesta.load("openfire", home)
    with vesta:
        assert "PLAIN" not in vesta.offered("ann")
        ann, ben = (vesta.log_in(name, PASSWORD) for name in ("ann", "ben"))
        create = f"<pubsub xmlns='{PUBSUB}'><create node='n'/></pubsub>"
        assert is_refused(ben, create, "pubsub.localhost") and not is_refused(ann, create, "pubsub.localhost")
        for payload in [
            create,
            "<query xmlns='jabber:iq:private'><a xmlns='urn:x'/></query>",
            "<query xmlns='jabber:iq:register'><username>ben</username><password>new</password></query>",
            "<query xmlns='jabber:iq:register'><remove/></query>",
            "<vCard xmlns='vcard-temp'><FN>The Boss</FN></vCard>",
        ]:
            assert is_refused(ben, payload), payload
        vesta.ctl("user", "set-profile", "ben@localhost", "--name", "Ben")
        assert text(ben.vcard(), "FN") == "Ben"
        ann.exchange("<presence/>")
        assert is_rejected(ben, "cy", "offline") and is_rejected(ben, "ann", "a dog")
        ben.exchange("<message type='chat' to='ann@localhost'><body>a cat</body></message>")
        ann.expect(lambda it: text(it, "body") == "a cat")
        assert not ann.archive()


@pytest.mark.parametrize(
    "properties",
    [
        {"xmpp.client.login.allowed": "192.0.2.*"},
        {"xmpp.client.login.allowed": "127.0.0.0/8", "xmpp.client.login.blocked": "127.0.0.1-127.0.0.9"},
        {"xmpp.client.cert.policy": "needed"},
    ],
)
def test_clients_that_openfire_refused_cannot_log_in(vesta, properties):
    vesta.load("openfire", site.write(vesta, properties))
    with vesta, pytest.raises(Refused):
        vesta.log_in("ann", PASSWORD)


@pytest.mark.migration
def test_the_console_answers_only_allowed_networks(tmp_path):
    settings = 'console.allowed_networks = ["127.0.0.0/30"]\nconsole.blocked_networks = ["127.0.0.2"]'
    with Vesta(tmp_path / "vesta", settings=settings) as vesta:
        address = vesta.console.removeprefix("http://")
        for source, is_allowed in [("127.0.0.1", True), ("127.0.0.2", False), ("127.0.0.9", False)]:
            with contextlib.closing(http.client.HTTPConnection(address, source_address=(source, 0))) as connection:
                connection.request("GET", "/login")
                assert (connection.getresponse().status != 403) == is_allowed


@pytest.mark.migration
def test_an_existing_installation_is_never_loosened(tmp_path):
    vesta = Vesta(tmp_path / "vesta", settings="modules.private.enabled = true")
    with vesta:
        vesta.ctl("user", "add", "old@localhost", text=PASSWORD)
        vesta.ctl("setting", "set", "modules.muc.creation", "nobody")
        vesta.ctl("setting", "set", "authentication.allowed_networks", "127.0.0.0/24,192.0.2.0/24")
    properties = {"xmpp.client.login.allowed": "127.*.*.*, 198.51.100.1", "xmpp.privateStorageEnabled": "false"}
    services = {"conference": {"create.anyone": "true", "sysadmin.jid": "ann@localhost"}}
    report = vesta.load("openfire", site.write(vesta, properties, services))
    assert 'allowed_networks = ["127.0.0.0/24"]' in str(report.subjects("changed", "run-time settings"))
    assert "modules.private.enabled" in str(report.subjects("skipped", "access restrictions"))
    assert report.count("changed", "rights") == 2
    assert report.count("changed", "run-time settings", "existing users")
    with vesta:
        assert not creates_room(vesta.log_in("ann", PASSWORD), "a@conference")


def test_an_administrator_of_one_service_does_not_get_the_others(vesta):
    services = {"one": {"sysadmin.jid": "ann@localhost,ben@localhost"}, "two": {"sysadmin.jid": "ann@localhost"}}
    report, config = site.dry_run(vesta, site.write(vesta, services=services))
    assert config["modules"]["muc"]["administrators"] == ["ann@localhost"]
    assert report.subjects("skipped", "room service administrators") == ["ben@localhost"]


@pytest.mark.parametrize(("schema", "expected"), [(30, {"creation": "nobody"}), (32, None)])
def test_the_meaning_of_pubsub_create_anyone_depends_on_the_version(vesta, schema, expected):
    _, config = site.dry_run(vesta, site.write(vesta, {"xmpp.pubsub.create.anyone": "true"}, schema=schema))
    assert config["modules"].get("pubsub") == expected


HYBRID = {
    "provider.auth.className": "org.jivesoftware.openfire.auth.HybridAuthProvider",
    "hybridAuthProvider.secondaryProvider.className": LDAP["provider.auth.className"],
}
MAPPINGS = [
    ({"xmpp.server.socket.active": "false"}, "federation", {"deny": ["example", "bad.friend.example"]}),
    ({"xmpp.server.permission": "whitelist"}, "federation.deny", ["bad.friend.example"]),
    ({"xmpp.server.cert.policy": "needed"}, "federation.dialback", False),
    ({"xmpp.component.socket.active": "true", "xmpp.component.tls.policy": "required"}, "components", None),
    ({"xmpp.socket.ssl.client.protocols": "TLSv1.3"}, "authentication.tls_version_min", "1.3"),
    ({"sasl.mechs": "GSSAPI, EXTERNAL"}, "authentication.password_mechanisms", []),
    ({"sasl.mechs": "SCRAM-SHA-1-PLUS"}, "authentication.require_channel_binding", True),
    ({"xmpp.client.login.allowed": "office"}, "authentication.allowed_networks", ["0.0.0.0/32"]),
    ({"adminConsole.access.ip-allowlist": "192.0.2.1-192.0.2.3,::1"}, "console.allowed_networks", ["192.0.2.1/32", "192.0.2.2/31", "::1/128"]),
    ({"httpbind.client.cert.policy": "needed"}, "web.https", []),
    ({"xmpp.muc.enabled": "false"}, "modules.muc.enabled", False),
    ({"xmpp.offline.quota": "5000"}, "modules.offline.messages_max", 10),
    ({"plugin.httpfileupload.maxFileSize": "1000"}, "modules.upload.file_bytes_max", 1000),
    ({"plugin.search.serviceEnabled": "true", "plugin.search.groupOnly": "true"}, "modules.search.enabled", False),
    (LDAP | HYBRID, "authentication.providers", ["internal", "ldap"]),
    (LDAP | {"ldap.subTreeSearch": "false"}, "authentication.providers", None),
    (LDAP | {"ldap.searchFilter": "(a=1)(b=2)"}, "authentication.ldap.user_filter", "(&(a=1)(b=2))"),
    (LDAP | {"ldap.baseDN": 'o="Tea, Inc",c="uk"'}, "authentication.ldap.base_dn", r"o=Tea\, Inc,c=uk"),
]  # fmt: skip


@pytest.mark.migration
@pytest.mark.parametrize(("properties", "key", "expected"), MAPPINGS)
def test_the_written_configuration_has_the_restriction(vesta, properties, key, expected):
    servers = [("example", "blocked"), ("friend.example", "allowed"), ("bad.friend.example", "blocked")]
    _, value = site.dry_run(vesta, site.write(vesta, properties, ofRemoteServerConf=("xmppDomain permission", servers)))
    for name in key.split("."):
        value = value.get(name)
    assert value == expected


def test_other_properties_are_listed_by_name_only(vesta):
    unknown = {f"acme.{number:03}": "hush" for number in range(120)}
    properties = unknown | {"cache.a.size": "1", "xmpp.client.roster.active": "false"}
    report, config = site.dry_run(vesta, site.write(vesta, properties, {"conference": {"odd": "hush"}}))
    assert report.subjects("skipped", "properties") == list(unknown)
    assert report.subjects("skipped", "room service properties") == ["conference: odd"]
    assert report.subjects("skipped", "access restrictions") == ["xmpp.client.roster.active"]
    assert "hush" not in f"{report.lines} {config}"


def test_read_only_profiles_include_vcard4(tmp_path):
    card = "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'><fn><text>The Boss</text></fn></vcard>"
    publish = f"<pubsub xmlns='{PUBSUB}'><publish node='%s'><item>{card}</item></publish></pubsub>"
    with Vesta(tmp_path / "vesta", settings="modules.vcard.read_only = true") as vesta:
        vesta.ctl("user", "add", "ann@localhost", text=PASSWORD)
        ann = vesta.log_in("ann", PASSWORD)
        assert is_refused(ann, card) and is_refused(ann, publish % "urn:xmpp:vcard4")
        assert not is_refused(ann, publish % "other")


@pytest.mark.parametrize("federates", [False, True])
def test_federation_is_closed_only_where_vesta_has_it_on(tmp_path, federates):
    vesta = Vesta(tmp_path / "vesta", settings="federation.starttls = ['127.0.0.1:5269']" if federates else "")
    report, _ = site.dry_run(vesta, site.write(vesta, {"xmpp.server.socket.active": "false"}))
    assert ("federation.allow" in str(report.subjects("changed", "run-time settings"))) == federates
    assert report.count("changed", "properties", "no other server is reachable") == federates


@pytest.mark.migration
def test_blocked_servers_affect_neither_other_domains_nor_local_messages(tmp_path):
    vesta = Vesta(tmp_path / "vesta", settings="hosts = [{ domain = 'localhost' }, { domain = 'other.example' }]")
    servers = [("localhost", "blocked"), ("bad.example", "blocked"), ("worse.example", "blocked")]
    report = vesta.load("openfire", site.write(vesta, ofRemoteServerConf=("xmppDomain permission", servers)))
    assert "federation.deny" in str(report.subjects("skipped", "access restrictions"))
    with vesta:
        assert "bad.example" not in vesta.ctl("setting", "list")
        ann, ben = (vesta.log_in(name, PASSWORD) for name in ("ann", "ben"))
        ann.exchange("<presence/>")
        ben.exchange("<message type='chat' to='ann@localhost'><body>hello</body></message>")
        ann.expect(lambda it: text(it, "body") == "hello")
        ben.exchange("<message type='chat' to='x@worse.example'><body>hello</body></message>")
        ben.expect(lambda it: it.find(".//{*}policy-violation") is not None)


def test_settings_that_may_lock_users_out_are_reported(vesta):
    properties = LDAP | {"ldap.port": "10389", "plugin.restapi.allowedIPs": "192.0.2.1"}
    report, config = site.dry_run(vesta, site.write(vesta, properties))
    assert config["authentication"]["ldap"]["urls"] == ["ldaps://localhost:10389"]
    assert {"ldap.sslEnabled", "plugin.restapi.allowedIPs"} <= set(report.subjects("changed", "properties"))


def test_room_administrators_who_need_a_handover_to_ldap_are_named(vesta):
    report, _ = site.dry_run(vesta, site.write(vesta, LDAP, {"conference": {"sysadmin.jid": "ann@localhost"}}))
    assert report.count("changed", "room service administrators", "set-provider") == 1
