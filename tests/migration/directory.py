"""An OpenLDAP server on a loopback port."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from administration import PASSWORD, until
from installation import free_port, run

BASE = "dc=example"


class Directory:
    def __init__(self) -> None:
        self.port = free_port()
        self.url = f"ldap://127.0.0.1:{self.port}"

    def is_listening(self) -> bool:
        with socket.socket() as connection:
            return connection.connect_ex(("127.0.0.1", self.port)) == 0

    def apply(self, ldif: str) -> None:
        run("ldapmodify", "-a", "-x", "-H", self.url, "-D", f"cn=root,{BASE}", "-w", "root", input=ldif + "\n")

    def add_group(self, name: str, members: str) -> None:
        """`name` may continue with further RDNs. A capitalized member is a group."""
        self.apply(f"dn: cn={name},{BASE}\nobjectClass: groupOfNames\n{member_lines(members)}")

    def set_members(self, name: str, members: str) -> None:
        self.apply(f"dn: cn={name},{BASE}\nchangetype: modify\nreplace: member\n{member_lines(members)}")

    def delete_group(self, name: str) -> None:
        self.apply(f"dn: cn={name},{BASE}\nchangetype: delete")


def member_lines(members: str) -> str:
    return "\n".join(f"member: {'cn' if name.istitle() else 'uid'}={name},{BASE}" for name in members.split())


@contextlib.contextmanager
def running_directory(path: Path) -> Iterator[Directory]:
    """A directory with the users ann, ben, cleo and dan, and the unit ou=abroad."""
    path.mkdir()
    directory, config = Directory(), path / "slapd.conf"
    config.write_text(
        "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson"))
        + f"modulepath /usr/lib/ldap\nmoduleload back_mdb\ndatabase mdb\nsuffix {BASE}\n"
        + f"rootdn cn=root,{BASE}\nrootpw root\ndirectory {path}\ndbnosync\n"
    )
    with subprocess.Popen(["/usr/sbin/slapd", "-d", "0", "-f", config, "-h", directory.url]) as process:
        try:
            until(directory.is_listening)
            directory.apply(f"dn: {BASE}\nobjectClass: domain\n\ndn: ou=abroad,{BASE}\nobjectClass: organizationalUnit")
            for name in ("ann", "ben", "cleo", "dan"):
                attributes = f"objectClass: inetOrgPerson\ncn: {name}\nsn: {name}\nuserPassword: {PASSWORD}"
                directory.apply(f"dn: uid={name},{BASE}\n{attributes}")
            yield directory
        finally:
            process.kill()
