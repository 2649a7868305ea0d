"""A server with 400 users, and the groups and rooms of a company."""

import base64
import hashlib
import hmac
import itertools
import unicodedata

import requests
from deployment import PASSWORD, Server

GIVEN_NAMES = (
    "Anna Ben Carla David Elena Felix Greta Hugo Inés Jonas Karin Luis Marta Nils Olga Pablo Rita Sven Tina Uwe"
)
FAMILY_NAMES = (
    "Adler Braun Costa Díaz Engel Fuchs García Horn Ito Jung Klein López Müller Novak Ortiz Park Ruiz Stein Vogel Wolf"
)
NAMES = [" ".join(it) for it in itertools.product(GIVEN_NAMES.split(), FAMILY_NAMES.split())]


def user_name(name):
    """The user name of "Anna Müller" is anna.muller."""
    return unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode().lower().replace(" ", ".")


def verifier(size):
    digest, salt = f"sha{size}", bytes(16)
    salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), salt, 10_000)
    stored = hashlib.new(digest, hmac.digest(salted, b"Client Key", digest)).digest()
    parts = {"salt": salt, "stored-key": stored, "server-key": hmac.digest(salted, b"Server Key", digest)}
    keys = "".join(f"<{name}>{base64.b64encode(value).decode()}</{name}>" for name, value in parts.items())
    start = f"<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-{size}'>"
    return f"{start}<iter-count>10000</iter-count>{keys}</scram-credentials>"


def users_export():
    """XEP-0227. The users share their verifiers, because hashing 400 passwords would dominate the tests."""
    verifiers = "".join(map(verifier, [1, 256, 512]))
    users = "".join(
        f"<user name='{user_name(name)}'>{verifiers}<vCard xmlns='vcard-temp'><FN>{name}</FN>"
        f"<EMAIL><USERID>{user_name(name)}@example.com</USERID></EMAIL></vCard></user>"
        for name in NAMES
    )
    return f"<server-data xmlns='urn:xmpp:pie:0'><host jid='localhost'>{users}</host></server-data>"


class Company(Server):
    def __init__(self, directory, settings=""):
        super().__init__(directory, f"storage.search_index = true\n{settings}")

    def api(self, route, **body):
        method, path = route.split()
        url, headers = f"{self.console}/api/v1{path}", {"Authorization": f"Bearer {self.token}"}
        response = requests.request(method, url, headers=headers, json=body or None, timeout=60)
        assert response.ok, f"{route}: {response.text}"
        return response.json()

    def populate(self):
        self.add_user("admin@localhost")
        self.ctl("role", "grant", "admin@localhost", "administrator")
        self.token = self.ctl("token", "create", "Provisioning", "administrator").split()[-1]
        self.ctl("domain", "add", "branch.localhost")
        users = self.data.parent / "users.xml"
        users.write_text(users_export(), encoding="utf-8")
        self.run("import", "xep0227", users)
        for index, group in enumerate(["Engineering", "Sales", "Support"]):
            self.ctl("group", "create", "localhost", group)
            self.ctl("group", "add", "localhost", group, *map(user_name, NAMES[index::21]))
        for room, title in [("lobby", "Coffee corner"), ("dev", "Release planning")]:
            self.api("POST /rooms", room=f"{room}@rooms.localhost", title=title, owner=["anna.adler@localhost"])
        return self
