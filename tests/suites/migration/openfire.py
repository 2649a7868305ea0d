"""A small Openfire database, in each form that the import reads."""

import base64
import hashlib
import hmac

from Crypto.Cipher import Blowfish
from Crypto.Util.Padding import pad

T = 1_700_000_000_000
SALT = b"0123456789abcdef"
PASSWORDS = {"ann": "½ a password", "ben": "only SCRAM", "cléo": "plain one", "dan": "locked", "eve": "only encrypted"}
SECURITY = f"""<?xml version="1.0"?><!-- a comment --><security><encrypt><algorithm>Blowfish</algorithm>
<blowfish><kdf>pbkdf2</kdf><salt>{base64.b64encode(SALT).decode()}</salt></blowfish></encrypt></security>"""
LONG = "é" * 40_000


def date(offset):
    return f"{T + offset:015}"


def scram(password):
    salted = hashlib.pbkdf2_hmac("sha1", password.encode(), SALT, 4096)
    keys = (
        hashlib.sha1(hmac.digest(salted, b"Client Key", "sha1")).digest(),
        hmac.digest(salted, b"Server Key", "sha1"),
        SALT,
    )
    return *(base64.b64encode(key).decode() for key in keys), 4096


def encrypt(text, secret="the key"):
    key = hashlib.pbkdf2_hmac("sha512", secret.encode(), SALT, 100_000, 32)
    return (
        b"8 bytes." + Blowfish.new(key, Blowfish.MODE_CBC, b"8 bytes.").encrypt(pad(text.encode("utf-16-be"), 8))
    ).hex()


def chat(sender, to, body, kind="chat", more=""):
    return f'<message type="{kind}" from="{sender}" to="{to}"><body>{body}</body>{more}</message>'


def node(service, name, model):
    return service, name, 1, date(0), 1, 1, 5, 1, 1, "publishers", model, "ann@localhost/pc"


def tables(properties=()):
    """Each table's columns and rows. The order of the columns is not Openfire's usual one."""
    no_keys, team = (
        (None,) * 4,
        base64.b32hexencode(b"Team").decode().lower() + "@localhost/" + hashlib.md5(b"Team").hexdigest(),
    )
    real = '<addresses xmlns="http://jabber.org/protocol/address"><address type="ofrom" jid="ben@localhost/pc"/></addresses>'
    room = "den@private.localhost"
    return {
        "ofProperty": ("name propValue encrypted", [
            ("xmpp.domain", "localhost", 0), ("passwordKey", "the key", 0), ("admin.authorizedJIDs", "ben@localhost", 0), *properties,
        ]),
        "ofUser": ("name username storedKey serverKey salt iterations plainPassword encryptedPassword email creationDate", [
            ("Ann O'Hara", "ann", *scram(PASSWORDS["ann"]), None, encrypt(PASSWORDS["ann"]), "ann@example.org", date(0)),
            ("Ben", "ben", *scram(PASSWORDS["ben"]), None, None, None, "0              "),
            ("Bad", "no spaces", *no_keys, "x", None, None, date(0)),
            ("Cléo", "cléo", *no_keys, PASSWORDS["cléo"], None, None, date(0)),
            (None, "dan", *scram(PASSWORDS["dan"]), None, None, None, date(0)),
            (None, "eve", *no_keys, None, encrypt(PASSWORDS["eve"]), None, date(0)),
        ]),
        "ofUserFlag": ("username name startTime endTime", [("dan", "lockout", None, None), ("eve", "lockout", None, date(0))]),
        "ofRoster": ("rosterID username jid sub ask recv nick stanza", [
            (1, "ann", "ben@localhost", 3, -1, -1, "B\x01", None),
            (2, "ann", "a@b@c", 3, -1, -1, None, None),
            (3, "ann", "far@example.net", 0, 0, -1, None, None),
            (4, "ann", "eve@localhost", 0, -1, 1, None, '<presence type="subscribe" from="eve@localhost"><status>Hi</status></presence>'),
        ]),
        "ofRosterGroups": ("rosterID groupName", [(1, "R&D")]),
        "ofGroup": ("groupName description", [("Team", "All of us"), ("Secret", None)]),
        "ofGroupProp": ("groupName name propValue", [("Team", "sharedRoster.showInRoster", "onlyGroup"), ("Team", "sharedRoster.displayName", "Our team")]),
        "ofGroupUser": ("groupName username administrator", [("Team", "ann", 1), ("Team", "cléo", 0), ("Secret", "ann", 0), ("Secret", "dan", 0)]),
        "ofVCard": ("username vcard", [("ann", '<vCard xmlns="vcard-temp"><NICKNAME>annie</NICKNAME><PHOTO><BINVAL>AAAA</BINVAL></PHOTO></vCard>'), ("ben", "<vCard")]),
        "ofPrivacyList": ("username name isDefault list", [
            ("ann", "b", 1, '<list xmlns="jabber:iq:privacy" name="b"><item xmlns="" type="jid" value="spam.example" action="deny" order="0"/></list>'),
        ]),
        "ofOffline": ("username messageID creationDate stanza", [
            ("ann", 2, date(7), chat("ben@localhost/pc", "ann@localhost", "two\nlines \\u0041 🎉")),
            ("ann", 1, date(7), chat("ben@localhost/pc", "ann@localhost", "it's one")),
        ]),
        "ofPubsubNode": ("serviceID nodeID leaf creationDate deliverPayloads persistItems maxItems sendItemSubscribe subscriptionEnabled publisherModel accessModel creator", [
            node("ann@localhost", "storage:bookmarks", "whitelist"), node("ann@localhost", "urn:x:prefs", "whitelist"), node("pubsub", "news", "open"),
            node("ann@localhost", "urn:xmpp:avatar:data", "presence"), node("ann@localhost", "urn:xmpp:avatar:metadata", "presence"),
        ]),
        "ofPubsubAffiliation": ("serviceID nodeID jid affiliation", [("pubsub", "news", "ann@localhost", "owner")]),
        "ofPubsubSubscription": ("serviceID nodeID jid state", [("pubsub", "news", "cléo@localhost", "subscribed")]),
        "ofPubsubItem": ("serviceID nodeID id jid creationDate payload", [
            ("ann@localhost", "storage:bookmarks", "current", "ann@localhost", date(1), f'<storage xmlns="storage:bookmarks"><conference jid="{room}"/></storage>'),
            ("ann@localhost", "urn:x:prefs", "current", "ann@localhost", date(1), '<prefs xmlns="urn:x:prefs">dark</prefs>'),
            ("ann@localhost", "urn:xmpp:avatar:data", "h", "ann@localhost", date(1), '<data xmlns="urn:xmpp:avatar:data">AAAA</data>'),
            ("ann@localhost", "urn:xmpp:avatar:metadata", "h", "ann@localhost", date(1), '<metadata xmlns="urn:xmpp:avatar:metadata"><info id="h" type="image/png"/></metadata>'),
            ("pubsub", "news", "a", "ann@localhost/pc", date(2), f'<entry xmlns="urn:x">{LONG}</entry>'),
            ("pubsub", "news", "b", "ann@localhost/pc", date(1), '<entry xmlns="urn:x">first</entry>'),
        ]),
        "ofMucService": ("serviceID subdomain", [(1, "conference"), (2, "private")]),
        "ofMucRoom": ("serviceID roomID name naturalName publicRoom membersOnly logEnabled roomPassword canDiscoverJID maxUsers allowpm rolesToBroadcast subject", [
            (1, 1, "hall", "The Hall", 1, 0, 1, None, 1, 0, None, 7, None), (2, 2, "den", "Den", 0, 1, 1, "open up", 0, 12, 3, 4, "Plain <text>"),
        ]),
        "ofMucAffiliation": ("roomID jid affiliation", [(2, "ann@localhost", 10), (2, "dan@localhost", 40)]),
        "ofMucMember": ("roomID jid nickname", [(2, team, "x"), (2, "ben@localhost", "Benny")]),
        "ofMucConversationLog": ("roomID messageID sender nickname logTime subject body stanza", [
            (2, 2, "ben@localhost/pc", "Benny", date(9_000), None, "logged", chat(f"{room}/Benny", room, "logged", "groupchat", real)),
            (2, 1, "ann@localhost/pc", "Ann", date(8_000), None, "no stanza", None),
        ]),
        "ofMessageArchive": ("messageID fromJID fromJIDResource toJID toJIDResource sentDate stanza body isPMforJID", [
            (1, "ann@localhost", "pc", "ben@localhost", None, T + 1, chat("ann@localhost/pc", "ben@localhost", "hello"), "hello", None),
            (None, "far@example.net", "x", "ann@localhost", None, T + 2, None, "from afar", None),
            (3, "ben@localhost", "pc", room, "Benny", T + 3, None, "before the log", None),
            (4, "ben@localhost", "pc", room, "Benny", T + 9_002, None, "logged", None),
            (5, "ben@localhost", "pc", room, "Benny", T + 5, None, "whispered", "ann@localhost"),
        ]),
    }  # fmt: skip


def literal(value, escape=lambda text: text):
    return (
        "NULL"
        if value is None
        else str(value)
        if isinstance(value, int)
        else "'" + escape(value.replace("'", "''")) + "'"
    )


def sql(tables):
    """For PostgreSQL, and for MySQL without backslash escapes."""
    for name, (columns, rows) in tables.items():
        kinds = ("BIGINT" if any(isinstance(it, int) for it in values) else "MEDIUMTEXT" for values in zip(*rows))
        yield f"CREATE TABLE {name} ({', '.join(map(' '.join, zip(columns.split(), kinds)))});"
        yield from (f"INSERT INTO {name} VALUES ({', '.join(map(literal, row))});" for row in rows)


def write_embedded(home, tables):
    def escape(text):
        units = memoryview(text.replace("\\u", "\0u").encode("utf-16-le")).cast("H")
        return "".join(chr(unit) if 32 <= unit < 127 else f"\\u{unit or 0x5C:04x}" for unit in units)

    lines, lobs = ["SET FILES LOB SCALE 32"], b""
    for name, (columns, rows) in tables.items():
        definitions = "".join(f"{column.upper()} VARCHAR(64)," for column in columns.split())
        lines.append(f"CREATE MEMORY TABLE PUBLIC.{name.upper()}({definitions}CONSTRAINT X PRIMARY KEY(A,B))")
        for number, row in enumerate(rows):
            if name == "ofPubsubItem":
                data = row[-1].encode("utf-16-be")
                blocks = len(data) // 32768 + 1
                lines += [
                    f"INSERT INTO LOBS VALUES({len(lobs) // 32768},{blocks},0,{number})",
                    f"INSERT INTO LOB_IDS VALUES({number},{len(data) // 2},1,40)",
                ]
                lobs, row = lobs + data.ljust(blocks * 32768, b"\0"), (*row[:-1], number)
            lines.append(f"INSERT INTO {name.upper()} VALUES({','.join(literal(value, escape) for value in row)})")
    for name, content in [
        ("embedded-db/openfire.script", "\r\n".join(lines).encode()),
        ("embedded-db/openfire.lobs", lobs),
        ("conf/security.xml", SECURITY.encode()),
    ]:
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_bytes(content)
    return home
