"""An Openfire with three users, for tests of its settings."""

import base64
import hashlib
import tomllib

import openfire
from harness import run
from vesta_process import BINARY, ENVIRONMENT

PASSWORD = "a password"
TEAM = base64.b32hexencode(b"Team").decode().lower() + "@localhost/" + hashlib.md5(b"Team").hexdigest()
LDAP = {
    "provider.auth.className": "org.jivesoftware.openfire.ldap.LdapAuthProvider",
    "ldap.host": "localhost",
    "ldap.baseDN": "dc=example",
    "ldap.adminDN": "cn=reader",
}


def write(vesta, properties=None, services=None, schema=38, **more):
    """A property is its value, or a tuple of the value, the flag `encrypted` and the IV."""
    properties = {"xmpp.domain": "localhost"} | (properties or {})
    services = services or {"conference": {}}
    tables = {
        "ofVersion": ("name version", [("openfire", schema)]),
        "ofProperty": ("name propValue encrypted iv", [(name, it, 0, None) if isinstance(it, str) else (name, *it) for name, it in properties.items()]),
        "ofUser": ("username plainPassword creationDate", [(name, PASSWORD, openfire.date(0)) for name in ("ann", "ben", "cy")]),
        "ofGroup": ("groupName", [("Team",)]),
        "ofGroupUser": ("groupName username administrator", [("Team", "cy", 0)]),
        "ofMucService": ("serviceID subdomain", list(enumerate(services))),
        "ofMucServiceProp": ("serviceID name propValue", [(number, *it) for number, own in enumerate(services.values()) for it in own.items()]),
    }  # fmt: skip
    return openfire.write_embedded(vesta.directory / "openfire", tables | more)


def dry_run(vesta, home):
    """The report, and the written configuration once it has passed the check."""
    path = vesta.directory / "written.toml"
    path.unlink(missing_ok=True)
    report = vesta.load("openfire", home, "--dry-run", "--write-config", path)
    run(BINARY, "config", "check", "--config", path, env=ENVIRONMENT)
    return report, tomllib.loads(path.read_text())
