"""Sends the requests of clients."""

from rows import HOST, PASSWORD, SUPPORT, digest, form, room, user

from xmpp import MUC, PUBSUB, Client

DISCO = "http://jabber.org/protocol/disco"
PAGE = "<set xmlns='http://jabber.org/protocol/rsm'><max>20</max></set>"
ITEM = "<item><entry xmlns='urn:example'/></item>"
ROOMS, NODES = f"rooms.{HOST}", f"pubsub.{HOST}"


def pubsub(content):
    return f"<pubsub xmlns='{PUBSUB}'>{content}</pubsub>"


def channel_search(**fields):
    parameters = form({"FORM_TYPE": "urn:xmpp:channel-search:0:search-params", **fields})
    return f"<search xmlns='urn:xmpp:channel-search:0:search'>{PAGE}{parameters}</search>"


def requests(n):
    """Each request's payload, recipient and type."""
    node, own_room = f"node{n // 10}", room(n // 2)
    return {
        "roster": ("<query xmlns='jabber:iq:roster'/>",),
        "add a contact": (f"<query xmlns='jabber:iq:roster'><item jid='{user(n + 30)}'/></query>", None, "set"),
        "vCard": ("<vCard xmlns='vcard-temp'/>", user(n + 1)),
        "save the vCard": ("<vCard xmlns='vcard-temp'><FN>Other</FN></vCard>", None, "set"),
        "bookmarks": ("<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>",),
        "block": (f"<block xmlns='urn:xmpp:blocking'><item jid='{user(n + 31)}'/></block>", None, "set"),
        "archive": (f"<query xmlns='urn:xmpp:mam:2'>{PAGE}</query>", None, "set"),
        "room archive": (f"<query xmlns='urn:xmpp:mam:2'>{PAGE}</query>", own_room, "set"),
        "inbox": ("<inbox xmlns='urn:xmpp:inbox:1'/>",),
        "services": (f"<query xmlns='{DISCO}#items'/>", HOST),
        "room service": (f"<query xmlns='{DISCO}#info'/>", ROOMS),
        "rooms": (f"<query xmlns='{DISCO}#items'>{PAGE}</query>", ROOMS),
        "nodes": (f"<query xmlns='{DISCO}#items'>{PAGE}</query>", NODES),
        "channel search": (channel_search(q="Room"), ROOMS),
        "channel search without a match": (channel_search(q="nothing"), ROOMS),
        "user search": (
            f"<query xmlns='jabber:iq:search'><last>{digest(user(n + 1))[:8]}</last></query>",
            f"search.{HOST}",
            "set",
        ),
        "subscribe to a room": ("<subscribe xmlns='urn:xmpp:mucsub:0' nick='phone'/>", own_room, "set"),
        "room subscriptions": ("<subscriptions xmlns='urn:xmpp:mucsub:0'/>", ROOMS),
        "node subscriptions": (pubsub("<subscriptions/>"), NODES),
        "node affiliations": (pubsub("<affiliations/>"), NODES),
        "subscribe to a node": (pubsub(f"<subscribe node='node1' jid='{user(n)}'/>"), NODES, "set"),
        "create a node": (pubsub(f"<create node='own{n}'/>"), NODES, "set"),
        "publish": (pubsub(f"<publish node='{node}'>{ITEM}</publish>"), NODES, "set"),
        "items": (pubsub(f"<items node='{node}'/>"), NODES),
        "publish to contacts": (pubsub(f"<publish node='urn:example'>{ITEM}</publish>"), None, "set"),
        "upload slot": ("<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='1'/>", f"upload.{HOST}"),
    }


def log_in(deployment, account):
    client = Client(int(deployment.clients.split(":")[1]), f"{account}/phone", PASSWORD, "PLAIN")
    assert client.iq("<query xmlns='jabber:iq:roster'/>").get("type") == "result"
    client.exchange("<presence/>")
    return client


def send(client, to, kind="chat"):
    """The second request follows the message through the recipient's queue."""
    client.exchange(f"<message to='{to}' type='{kind}'><body>hello</body></message>")
    client.iq("<vCard xmlns='vcard-temp'/>", to)
    assert not [it for it in client.received if it.tag.endswith("message") and it.get("type") == "error"]


def run(deployment, meter, n):
    """Returns the clients, which stay online."""
    with meter("client: login after an erasure"):
        client = log_in(deployment, user(n))
    for name, to in {"an offline user": user(n + 3), "a large inbox": SUPPORT}.items():
        with meter(f"client: message to {name}"):
            send(client, to)
    with meter("client: login with an offline message"):
        other = log_in(deployment, user(n + 3))
        other.expect(lambda it: it.findtext("{*}body") == "hello")
    with meter("client: message"):
        send(client, user(n + 3))
    with meter("client: presence"):
        client.exchange("<presence><show>away</show></presence>")
    with meter("client: subscription request"):
        client.exchange(f"<presence to='{user(n + 32)}' type='subscribe'/>")
    with meter("client: join a room"):
        assert client.join(f"{room(n // 2)}/phone")[-1].get("type") == "groupchat"
    with meter("client: room message"):
        send(client, room(n // 2), "groupchat")
    with meter("client: create a room"):
        client.join(f"own{n}@{ROOMS}/phone")
        answer = client.iq(f"<query xmlns='{MUC}#owner'>{form({})}</query>", f"own{n}@{ROOMS}", "set")
        assert answer.get("type") == "result"
    for name, request in requests(n).items():
        with meter(f"client: {name}"):
            answer = client.iq(*request)
            assert answer.get("type") == "result", (name, [(it.tag, it.text) for it in answer.iter()])
    return [client, other]
