"""Builds Openfire databases with groups, and reads groups back from an installation."""

import base64
import hashlib
import json
from typing import Any

import openfire
from administration import PASSWORD
from installation import Vesta

Tables = dict[str, tuple[str, list[tuple[Any, ...]]]]
DEN = "den@private.localhost"


def group_jid(name: str) -> str:
    return f"{base64.b32hexencode(name.encode()).decode().lower()}@localhost/{hashlib.md5(name.encode()).hexdigest()}"


def empty_tables() -> Tables:
    """Two rooms, and nothing else."""
    kept = ("ofMucService", "ofMucRoom")
    tables = {name: (columns, rows if name in kept else []) for name, (columns, rows) in openfire.tables().items()}
    tables["ofProperty"][1].append(("xmpp.domain", "localhost", 0))
    return tables


def share(tables: Tables, name: str, mode: str, **more: str) -> None:
    tables["ofGroupProp"][1].extend(
        (name, f"sharedRoster.{key}", it) for key, it in {"showInRoster": mode, **more}.items()
    )


def ctl_json(vesta: Vesta, *command: str) -> Any:
    return json.loads(vesta.ctl("--json", *command))


def sharing(vesta: Vesta) -> dict[str, tuple[str, list[str], str | None]]:
    groups = ctl_json(vesta, "group", "list", "localhost")["items"]
    return {it["name"]: (it["shared_with"], it["viewer_groups"], it["label"]) for it in groups}


def members(vesta: Vesta, group: str) -> str:
    return " ".join(it["account"].split("@")[0] for it in ctl_json(vesta, "group", "show", "localhost", group)["items"])


def room_groups(vesta: Vesta, room: str) -> dict[str, str]:
    return {it["group"]: it["affiliation"] for it in ctl_json(vesta, "room", "groups", room)["items"]}


def personal_affiliations(vesta: Vesta, room: str) -> dict[str, str]:
    return {
        it["member"].split("@")[0]: it["affiliation"] for it in ctl_json(vesta, "room", "affiliations", room)["items"]
    }


def contacts(vesta: Vesta, user: str) -> dict[str, list[str]]:
    """The roster groups of each contact."""
    return {jid.split("@")[0]: item[3] for jid, item in vesta.log_in(user, PASSWORD).roster().items()}
