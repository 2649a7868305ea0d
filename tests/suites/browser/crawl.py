"""Fills a server with one object of each kind, and finds the console's pages and dialogs by following its links."""

import re
from html import escape, unescape
from urllib.parse import parse_qsl, urlsplit

import requests
from deployment import PASSWORD

MARKUP = "<img src=x onerror=alert(1)>"
TEXT = f"R&D \"'{MARKUP}"
USER, ROOM = "anna.adler@localhost", "dev@rooms.localhost"
# These come first, so that each kind of page is visited with an object that has content.
FIRST_PAGES = [f"/user?account={USER}", f"/room?room={ROOM}", "/group?domain=localhost&name=Engineering", "/search?q=a"]


def add_objects(server):
    """Few values are defaults, and the texts have markup. Returns a client, which keeps a session open."""
    group, url = "/domains/localhost/groups/Engineering", "http://127.0.0.1:1/"
    for command in [
        f"role grant {USER} administrator --domain localhost",
        f"user set-profile {USER} --name TEXT --nickname TEXT --phone 12 --email anna@example.com",
        f"user set-contact {USER} ben.braun@localhost --name TEXT --subscription to --groups TEXT",
        f"user set-properties {USER} --properties desk=4=2",
        "user lock anna.braun@localhost",
        f"room affiliation {ROOM} anna.costa@localhost admin",
        f"room group-affiliation {ROOM} Engineering admin",
        f"bookmark create localhost TEXT {ROOM} --groups Engineering --autojoin",
        "pubsub create pubsub.localhost news title=News max_items=7",
        "token create TEXT operator",
        "ban add 192.0.2.1",
        "setting set modules.invitations.accounts users",
        "invite create localhost",
        "setting set modules.announcements.motd TEXT",
        "setting set modules.archive.retention_days 45",
        f"stanzas trace {USER}",
    ]:
        server.ctl(*(TEXT if word == "TEXT" else word for word in command.split()))
    server.api(f"PATCH {group}", label=TEXT, shared_with="groups", viewer_groups=["Sales"])
    server.api(f"PATCH /rooms/{ROOM}", title=TEXT, subject=f"\n{TEXT}\ntwo", public=False, occupants_max=37)
    server.api("POST /webhooks", name="crm", url=url, enabled=False)
    server.api("POST /plugins", name="filter", url=url, senders=["nobody@localhost"])
    server.api("POST /rules", name="words", action="reject", pattern="casino", text=TEXT)
    server.api("PATCH /domains/localhost/ldap", urls=["ldap://127.0.0.1:1"], base_dn="dc=a,dc=b", starttls="off")
    client, text = server.connect(USER), escape(TEXT)
    client.send(f"<presence><status>{text}</status></presence>", "<status")
    client.send(f"<presence to='{ROOM}/{text}'><x xmlns='http://jabber.org/protocol/muc'/></presence>", "<subject")
    for body in [text, "=1+1 Grüße"]:
        client.send(f"<message to='{ROOM}' type='groupchat'><body>{body}</body></message>", "<body")
    server.ctl("analytics", "refresh", "localhost")
    return client


def kind_of(link):
    """Links of one kind lead to the same page, tab or form, for different objects."""
    parts = urlsplit(link)
    query = dict(parse_qsl(parts.query))
    names = sorted(query.keys() - {"_back", "domain"}) if parts.path.startswith("/run/") else [query.get("tab", "")]
    return "-".join([parts.path.split("/")[-1] or "overview", *filter(None, names)])


def crawl(server, account="admin@localhost", language="en", first_pages=()):
    """Returns the response for one link of each kind that the account can reach."""
    session = requests.Session()
    session.headers["Accept-Language"] = language
    session.post(f"{server.console}/login", {"account": account, "password": PASSWORD}).raise_for_status()
    queue, seen, responses = [*FIRST_PAGES, *first_pages, "/"], set(), {}
    for link in queue:
        if kind_of(link) not in seen and not link.startswith(("/api/", "/export/")):
            seen.add(kind_of(link))
            responses[link] = session.get(server.console + link, timeout=120)
            links = map(unescape, re.findall(r'<a [^>]*?href="([^"]*)"', responses[link].text))
            queue.extend(it.split("#")[0] for it in links if it.startswith("/"))
    return responses
