"""Openfire's encrypted properties."""

import base64
import hashlib

import openfire
import openfire_site as site
import pytest
from Crypto.Cipher import AES, Blowfish
from Crypto.Util.Padding import pad

BUILT_IN_KEY = bytes.fromhex("f2465d2ad1730b18cb8695a3b1e58927")
BUILT_IN_IV = bytes.fromhex("cd91a7c5278b39e0fa72d02983659d74")
IV = b"sixteen IV bytes"
KEY = "schlüssel"
SECRET = " hüsh "


def b64(data):
    return base64.b64encode(data).decode()


def aes_key(key):
    return key.encode() + BUILT_IN_KEY[len(key.encode()) :]


def cbc(text, key=KEY, iv=BUILT_IN_IV):
    return b64(AES.new(aes_key(key), AES.MODE_CBC, iv).encrypt(pad(text.encode(), 16)))


def gcm(text):
    return b64(b"".join(AES.new(aes_key(KEY), AES.MODE_GCM, nonce=IV).encrypt_and_digest(text.encode())))


def blowfish(text):
    cipher = Blowfish.new(hashlib.sha1(KEY.encode()).digest(), Blowfish.MODE_CBC, IV[:8])
    return (IV[:8] + cipher.encrypt(pad(text.encode("utf-16-be"), 8))).hex()


def write_security(home, keys):
    names = "<property><name>other</name><name>ldap.adminPassword</name></property>"
    text = openfire.SECURITY.replace("</encrypt>", f"<key>{keys}</key>{names}</encrypt>")
    (home / "conf/security.xml").write_text(text)


CIPHERTEXTS = {
    "AES-GCM": (gcm(SECRET), 0, b64(IV)),
    "AES-CBC": (cbc(SECRET, iv=IV), 1, b64(IV)),
    "AES-CBC without IV": (cbc(SECRET), 0, None),
    "Blowfish with SHA-1": (blowfish(SECRET), 0, None),
    "Blowfish with PBKDF2": (openfire.encrypt(SECRET, KEY), 0, None),
}


@pytest.mark.parametrize("cipher", CIPHERTEXTS)
def test_a_secret_is_decrypted_or_withheld(vesta, cipher):
    home = site.write(vesta, site.LDAP | {"ldap.adminPassword": CIPHERTEXTS[cipher]})

    def assert_withheld():
        report, config = site.dry_run(vesta, home)
        assert "bind_password" not in config["authentication"]["ldap"]
        assert report.subjects("skipped", "properties") == ["ldap.adminPassword"]

    write_security(home, f"<current>{cbc('another key', key='')}</current>")
    assert_withheld()
    (home / "conf/security.xml").unlink()
    assert_withheld()
    write_security(home, f"<current>{cbc(KEY, key='')}</current>")
    assert site.dry_run(vesta, home)[1]["authentication"]["ldap"]["bind_password"] == SECRET


def test_openfire_xml_is_read_during_a_key_change(vesta):
    home = site.write(vesta, site.LDAP)
    write_security(home, f"<old>{KEY}</old><new>next</new>")
    (home / "conf/openfire.xml").write_text(
        f"""<jive><network><interface>::1</interface></network><ldap><baseDN>dc=stale</baseDN>
        <adminPassword encrypted="true" iv="{b64(IV)}">{gcm(SECRET)}</adminPassword></ldap></jive>"""
    )
    _, config = site.dry_run(vesta, home)
    assert {"bind_password": SECRET, "base_dn": "dc=example"}.items() <= config["authentication"]["ldap"].items()
    assert config["clients"]["starttls"] == ["[::1]:5222"]


def test_unreadable_restrictions_fail_closed(vesta):
    names = ["register.inband", "xmpp.client.login.allowed", "ldap.searchFilter", "xmpp.server.permission"]
    _, config = site.dry_run(vesta, site.write(vesta, site.LDAP | dict.fromkeys(names, CIPHERTEXTS["AES-CBC"])))
    assert not config["modules"]["registration"]["new_accounts"]
    assert config["authentication"]["allowed_networks"] == ["0.0.0.0/32"]
    assert config["authentication"]["ldap"]["user_filter"] == "(!(objectClass=*))"
    assert config["federation"]["allow"] == ["localhost"]


def test_an_unreadable_provider_stops_the_import(vesta):
    home = site.write(vesta, {"provider.auth.className": CIPHERTEXTS["AES-GCM"]})
    assert "--security-xml" in vesta.run("import", "openfire", home, "--dry-run", succeeds=False)


@pytest.mark.parametrize("password", ["0123456789abcdef" * 2, b64(bytes(range(32)))])
def test_a_random_password_is_plain_unless_security_xml_is_foreign(vesta, password):
    home = site.write(vesta, site.LDAP | {"ldap.adminPassword": password})
    report, config = site.dry_run(vesta, home)
    assert config["authentication"]["ldap"]["bind_password"] == password
    assert "ldap.adminPassword" in report.subjects("changed", "properties")
    (home / "conf/openfire.xml").write_text(f"<jive><other encrypted='true'>{cbc(SECRET)}</other></jive>")
    assert "bind_password" not in site.dry_run(vesta, home)[1]["authentication"]["ldap"]
