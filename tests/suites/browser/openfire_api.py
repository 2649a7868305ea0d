"""Sends raw requests to Openfire's REST API, with bodies in XML or JSON."""

from typing import Any
from xml.etree import ElementTree

import requests
from deployment import PASSWORD, SECRET, Server

ITEM_NAMES = {"properties": "property", "jidsToInvite": "jid"}


def to_xml(name: str, value: Any) -> ElementTree.Element:
    if name == "property":
        return ElementTree.Element(name, value)
    element = ElementTree.Element(name)
    if isinstance(value, dict):
        for key, field in value.items():
            child = to_xml(key, field)
            element.extend(child if key in (name, "groupnames") else [child])
    elif isinstance(value, list):
        element.extend(to_xml(ITEM_NAMES.get(name, name[:-1]), item) for item in value)
    else:
        element.text = str(value).lower() if isinstance(value, bool) else str(value)
    return element


class Api:
    def __init__(self, server: Server, secret: str = SECRET, media: str = "json") -> None:
        self.url, self.media = f"{server.console}/plugins/restapi/v1", media
        self.headers = {"Authorization": secret, "Accept": f"application/{media}"}

    def send(self, route: str, status: int = 200, body: Any = None, root: str = "") -> requests.Response:
        method, path = route.split(" ", 1)
        if isinstance(body, dict) and self.media == "xml":
            body = ElementTree.tostring(to_xml(root, body), "unicode")
        content = {"data": body} if isinstance(body, str) else {"json": body}
        response = requests.request(method, f"{self.url}/{path}", headers=self.headers, timeout=60, **content)
        assert response.status_code == status, f"{route}: {response.text}"
        return response

    def get(self, path: str) -> Any:
        return self.send(f"GET {path}").json()

    def exception(self, route: str, status: int, body: Any = None) -> str:
        return self.send(route, status, body).json()["exception"]

    def add_users(self, *names: str) -> None:
        for name in names:
            self.send("POST users", 201, {"username": name, "password": PASSWORD}, "user")
