"""The REST APIs of an installation, and its database."""

import contextlib
import json
import re
import sqlite3
import urllib.error
import urllib.parse
import urllib.request

from harness import HTTP
from installation import psql

PASSWORD = "a password"


def sql(vesta, statement):
    """The first column of a statement's rows, as text."""
    if vesta.database:
        return psql(vesta.database, statement).splitlines()
    with contextlib.closing(sqlite3.connect(vesta.data / "vesta.db", isolation_level=None, timeout=30)) as database:
        return [str(row[0]) for row in database.execute(statement)]


def add_users(vesta, *names):
    for name in names:
        vesta.ctl("user", "add", name if "@" in name else f"{name}@localhost", text=f"{PASSWORD}\n")


def submit(**fields):
    """A submitted data form."""
    values = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{values}</x>"


def execute(client, to, node, **fields):
    """Runs an ad-hoc command."""
    command = f"<command xmlns='http://jabber.org/protocol/commands' node='{node}'>{submit(**fields)}</command>"
    answer = client.iq(command, to, "set")
    assert answer.get("type") == "result"
    return answer


class Api:
    def __init__(self, vesta, headers):
        self.vesta, self.headers = vesta, headers

    @classmethod
    def of_ctl(cls, vesta, *options):
        token = json.loads(vesta.ctl("--json", "token", "create", "script", "administrator", *options))["token"]
        return cls(vesta, {"Authorization": f"Bearer {token}"})

    @classmethod
    def of_account(cls, vesta, account, token_name):
        """With a token that the account creates in the console."""
        return cls(vesta, {"Authorization": f"Bearer {console_token(vesta, account, token_name)}"})

    def request(self, route, body=None, base="/api/v1"):
        method, path = route.split(" ")
        content = None if body is None else json.dumps(body).encode()
        headers = self.headers | {"Content-Type": "application/json", "Accept": "application/json"}
        try:
            response = HTTP.open(
                urllib.request.Request(self.vesta.console + base + path, content, headers, method=method)
            )
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.loads(response.read() or "null")

    def ok(self, route, body=None, **options):
        status, output = self.request(route, body, **options)
        assert status < 300, output
        return output

    def openfire(self, route, body=None):
        return self.ok(route, body, base="/plugins/restapi/v1")

    def audit(self):
        """The entries, oldest first."""
        return [it | {"input": json.loads(it["input"])} for it in reversed(self.ok("GET /audit?limit=1000")["items"])]


def console_token(vesta, account, name):
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def page(path, **form):
        with browser.open(vesta.console + path, urllib.parse.urlencode(form).encode() or None) as response:
            return response.read().decode()

    page("/login", account=account, password=PASSWORD)
    csrf = re.search('name="_csrf" value="(.*?)"', page("/run/token.create"))[1]
    return re.search("vesta_[0-9a-f]{64}", page("/run/token.create", _csrf=csrf, name=name, role="administrator"))[0]
