"""The console's pages on a generated site."""

from programs import ROOT
from rows import HOST, LARGE_GROUP, LARGEST_GROUP, digest, room, user

# These show one object that a generated site lacks, or that does not depend on the site.
SKIPPED = {"bookmark", "cluster-node", "session", "webhook"}


def console_pages() -> list[str]:
    """Every page, with its searches."""
    rare = digest(user(60))[:8]
    members = ["sort=name", "search=user", f"search={digest(user(61))[:8]}"]
    queries = {
        "abuse": ["", "search=spam1995@", "sort=reported"],
        "archive": ["", "reason=test", "reason=test&text=rare60", f"reason=test&account={user(60)}"],
        "audit": ["", "search=nothing"],
        "cluster": ["", "tab=shards"],
        "conversation": [f"reason=test&account={user(60)}&with={user(61)}"],
        "domain": [f"domain={HOST}"],
        "group": ["name=group1", f"name={LARGE_GROUP}&tab=members", *(f"name={LARGEST_GROUP}&{it}" for it in members)],
        "invitations": ["", "sort=creator"],
        "node": ["node=node1"],
        "room": [f"room={room(1)}"],
        "rooms": ["", "search=nothing"],
        "room-service": ["name=rooms"],
        "search": [f"q={rare}"],
        "suggestions": [f"kind={it}&search={it}" for it in ("user", "group", "room")],
        "user": [f"account={user(60)}"],
        "users": ["", f"search={rare}"],
    }
    names = {it.stem for it in ROOT.glob("src/**/web/templates/pages/*.html")} - SKIPPED
    return [f"/{name.replace('overview', '')}?{query}" for name in sorted(names) for query in queries.get(name, [""])]
