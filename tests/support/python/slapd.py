"""OpenLDAP with Debian's initial configuration, on a loopback port."""

import contextlib
import re
from pathlib import Path

from harness import background, free_port, install, is_listening, run, until

BASE = "dc=example,dc=com"


class Slapd:
    def __init__(self):
        self.port = free_port()
        self.url = f"ldap://127.0.0.1:{self.port}"

    @contextlib.contextmanager
    def running(self, directory, users, password):
        install("OpenLDAP")
        config = directory / "slapd.d"
        config.mkdir(parents=True)
        initial = Path("/usr/share/slapd/slapd.init.ldif").read_text()
        initial = initial.replace("@SUFFIX@", BASE).replace("@PASSWORD@", "root")
        initial = re.sub("(/var)?/run/slapd|/var/lib/ldap", str(directory), initial)
        entries = f"dn: {BASE}\nobjectClass: domain\n\n" + "".join(
            f"dn: uid={name},{BASE}\nobjectClass: inetOrgPerson\ncn: {name}\nsn: {name}\nuserPassword: {password}\n\n"
            for name in users
        )
        for suffix, ldif in [("cn=config", initial), (BASE, entries)]:
            run("slapadd", "-q", "-F", config, "-b", suffix, input=ldif)
        with background(["slapd", "-d", "0", "-F", config, "-h", self.url]):
            until(lambda: is_listening(self.port))
            yield self

    def apply(self, ldif):
        run("ldapmodify", "-a", "-x", "-H", self.url, "-D", f"cn=admin,{BASE}", "-w", "root", input=ldif + "\n")

    def delete_users(self, *names):
        self.apply("\n\n".join(f"dn: uid={name},{BASE}\nchangetype: delete" for name in names))

    def add_group(self, name, members):
        """`name` may continue with further RDNs. A capitalized member is a group."""
        self.apply(f"dn: cn={name},{BASE}\nobjectClass: groupOfNames\n{member_lines(members)}")

    def set_members(self, name, members):
        self.apply(f"dn: cn={name},{BASE}\nchangetype: modify\nreplace: member\n{member_lines(members)}")

    def delete_group(self, name):
        self.apply(f"dn: cn={name},{BASE}\nchangetype: delete")


def member_lines(members):
    return "\n".join(f"member: {'cn' if name.istitle() else 'uid'}={name},{BASE}" for name in members.split())
