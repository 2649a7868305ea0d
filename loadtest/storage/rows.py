"""The rows of a generated site, in released formats. An account has the same surroundings at every scale."""

import hashlib
import hmac
import json
import time
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import dataclass, field

Row = tuple[str | bytes | int | None, ...]
Rows = Iterator[Row]

HOST = "localhost"
PASSWORD = "loadtest"
SALT = b"a generated site"
ITERATIONS = 4096
SALTED_PASSWORD = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), SALT, ITERATIONS)
DAY_MS = 86_400_000
ARCHIVE_DAYS = 120
ROOM_SIZE = 5
GROUP_SIZE = 10
# The one account and the three groups that grow with the site.
SUPPORT = f"support@{HOST}"
LARGE_GROUP = "staff"
# Too large to be searched in memory, even with 2,000 accounts.
LARGEST_GROUP = "customers"
# As large, but most of its members are on another domain.
MIXED_GROUP = "partners"
GROWING_GROUPS = (LARGE_GROUP, LARGEST_GROUP, MIXED_GROUP)
INVITATIONS = f"invitations.{HOST}"
GUEST_HOST = f"visitors.{HOST}"
FILE_CONTENT = b"generated\n"


def user(number: int) -> str:
    return f"user{number}@{HOST}"


def room(number: int) -> str:
    return f"room{number}@rooms.{HOST}"


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def date_time(unix_ms: int) -> str:
    return time.strftime("%FT%TZ", time.gmtime(unix_ms // 1000))


def entity(name: str, service: str) -> str:
    return f"{digest(name)}@{service}.{HOST}"


def peer_hash(text: str) -> int:
    """FNV-1a, as a signed number."""
    value = 0x811C9DC5
    for byte in text.encode():
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return value - (value >> 31 << 32)


def digest128(*texts: str) -> str:
    parts = (len(it).to_bytes(8, "big") + it.encode() for it in texts)
    return hashlib.sha256(b"".join(parts)).hexdigest()[:32]


def occupant_id(secret: str, account: str) -> str:
    return digest128(secret, digest(account))


def account_line(number: int) -> str:
    """A line of the load generator's accounts file."""
    salt, key = (b64encode(it).decode() for it in (SALT, SALTED_PASSWORD))
    return f"user{number}\t{PASSWORD}\tSHA-256\t{salt}\t{ITERATIONS}\t{key}\n"


def form(fields: dict[str, object]) -> str:
    content = "".join(f"<field var='{name}'><value>{value}</value></field>" for name, value in fields.items())
    return f"<x xmlns='jabber:x:data' type='submit'>{content}</x>"


@dataclass(frozen=True)
class Site:
    """The number of each kind of object. A message counts once for each archive that has it."""

    accounts: int
    rooms: int
    groups: int
    nodes: int
    files: int
    messages: int
    contacts: int = 4
    accounts_per_guest: int = 10
    now: int = field(default_factory=lambda: int(time.time() * 1000))

    @classmethod
    def of(cls, accounts: int) -> Site:
        """A site with the usual proportions."""
        return cls(accounts, accounts // 10, accounts // 100, accounts // 100, accounts // 100, accounts * 10)

    def tables(self, has_search_index: bool) -> Iterator[tuple[str, Rows]]:
        """Each table with its columns, and its rows."""
        users, created = [user(it) for it in range(self.accounts)], self.now - 365 * DAY_MS
        owners = users + list(self.other_owners())
        yield (
            "accounts (account, domain, created_at)",
            ((it, it.split("@")[-1], created + n) for n, it in enumerate(owners)),
        )
        yield "logs (number, account)", enumerate(owners, 1)
        yield "account_ids (id, account, name)", ((digest(it), it, it) for it in users)
        client_key, server_key = (hmac.digest(SALTED_PASSWORD, it, "sha256") for it in (b"Client Key", b"Server Key"))
        verifier = ("SHA-256", SALT, ITERATIONS, hashlib.sha256(client_key).digest(), server_key)
        yield (
            "credentials (account, hash, salt, iterations, stored_key, server_key)",
            ((it, *verifier) for it in [*users, SUPPORT]),
        )
        yield (
            "roster_items (account, contact, item_groups, subscription, pending_out, approved, listed)",
            self.rosters(),
        )
        for values in (self.user_values(), self.room_values(), self.service_values(), self.moderation_values()):
            yield "account_data (account, key, value)", ((owner, key, value.encode()) for owner, key, value in values)
        yield "collection_items (account, collection, key, place, value)", self.items()
        yield from self.transient_tables(len(owners) + 1)
        yield from self.administration_tables(users)
        yield "log_entries (owner, id, peer_hash, peer, archived, waiting, stanza)", self.archive()
        if has_search_index:
            key = peer_hash(HOST) | -1 << 31
            room_key = peer_hash(f"rooms.{HOST}") | -1 << 31
            entries = (
                (owner + 1, at, body, key if owner < self.accounts else room_key)
                for owner, at, _, _, body in self.traffic()
            )
            yield "search_entries (owner, id, words, domain_key)", entries

    def transient_tables(self, first_log: int) -> Iterator[tuple[str, Rows]]:
        """Guests, and empty queues for other servers. They date from next week, so that no guest is abandoned."""
        guests = (f"{digest(f'guest{it}')}@{GUEST_HOST}" for it in range(self.accounts // self.accounts_per_guest))
        queues = (f"{HOST}@server{it}.invalid" for it in range(self.accounts // 100))
        values = [(it, "identity:anonymous", b"") for it in guests]
        values += [(f"{digest128(it)}@peer-queue.invalid", "address", it.encode()) for it in queues]
        owners = [owner for owner, _, _ in values]
        next_week = self.now + 7 * DAY_MS
        yield "accounts (account, domain, created_at)", ((it, it.split("@")[1], next_week) for it in owners)
        yield "logs (number, account)", enumerate(owners, first_log)
        yield "account_data (account, key, value)", iter(values)

    def administration_tables(self, users: list[str]) -> Iterator[tuple[str, Rows]]:
        some = list(enumerate(users[7::10]))
        activity = ((it, HOST, self.now - n % 60 * DAY_MS, f"client{n % 7}") for n, it in enumerate(users))
        yield "account_activity (account, domain, seen_at, client)", activity
        yield "account_properties (account, properties)", ((it, '{"plan":"basic"}') for _, it in some)
        yield "account_locks (account)", ((it,) for it in users[-3:])
        yield "recovery_emails (account, email, source)", ((it, f"recovery{n}@example.org", "user") for n, it in some)
        logins = ((it, self.now // 3_600_000, "192.0.2.1", "PLAIN", "success", 1, self.now, 0, 0) for _, it in some)
        yield (
            "login_history (account, hour, address, method, outcome, attempts, last_at, was_delayed, generation)",
            logins,
        )
        keys = ((digest(it), HOST, "", it, self.now - n, 1, 1) for n, it in some)
        yield "idempotency_keys (key_digest, domain, fingerprint, message_id, created_at, attempts, successes)", keys
        yield (
            "audit_log (id, at, actor, via, command, domain, input, outcome, subjects)",
            self.audit_entries(users[::2]),
        )

    def audit_entries(self, users: list[str]) -> Rows:
        for at, account in enumerate(users, self.now - 30 * DAY_MS):
            subject = {"account": account, "field": "account", "item": 0, "bytes": {"start": 0, "end": len(account)}}
            yield (
                at * 1000,
                at,
                "vesta ctl",
                "ctl",
                "user.add",
                HOST,
                f'{{"account":"{account}"}}',
                "done",
                json.dumps([subject], separators=(",", ":")),
            )

    def members(self, number: int, count: int, size: int = 1) -> list[str]:
        """The users of one of `count` objects, which are spread evenly over the accounts."""
        return [user((number * self.accounts // count + it) % self.accounts) for it in range(size)]

    def other_owners(self) -> Iterator[str]:
        yield from map(room, range(self.rooms))
        yield from (entity(f"group{it}", "roster-groups") for it in range(self.groups))
        yield from (entity(f"node{it}", "pubsub") for it in range(self.nodes))
        yield from dict.fromkeys(f"{folder}@upload.{HOST}" for folder, _ in self.uploads())
        yield from (SUPPORT, *(entity(it, "roster-groups") for it in GROWING_GROUPS), INVITATIONS)

    def uploads(self) -> Iterator[tuple[str, str]]:
        """Each file's folder and id."""
        return ((digest(self.members(it, self.files)[0]), digest(f"file{it}")) for it in range(self.files))

    def rosters(self) -> Rows:
        distances = [it for it in range(-(self.contacts // 2), self.contacts // 2 + 1) if it]
        for number in range(self.accounts):
            for distance in distances:
                yield user(number), user((number + distance) % self.accounts), "[]", "both", 0, 0, 1

    def user_values(self) -> Iterator[tuple[str, str, str]]:
        for number in range(self.accounts):
            email = f"<EMAIL><USERID>mail{number}@example.org</USERID></EMAIL>"
            yield (
                user(number),
                "vcard",
                f"<vCard xmlns='vcard-temp'><FN>Name {digest(user(number))[:8]}</FN>{email}</vCard>",
            )
        for number, at in self.support_messages():
            yield SUPPORT, f"inbox:chat:{user(number)}", f"1 0 0 {at:x} 1 {at:x} {at:x} 0 0 0 {at:x} 0 0 0"

    def moderation_values(self) -> Iterator[tuple[str, str, str]]:
        """Spam reports, and at most half as many invitations as a domain may have."""
        for number in range(5, self.accounts, 10):
            name = digest(f"invitation{number}")
            at = date_time(self.now - int(name, 16) % (30 * DAY_MS))
            report = f"<report jid='spam{number}@example.org' by='{user(number)}' at='{at}' reason='spam' messages=''/>"
            yield user(number), "reports", f"<list xmlns='urn:vesta:reports'>{report}</list>"
            if number < 50_000:
                terms = f"id='{name}' expires='{date_time(self.now + 7 * DAY_MS - number * 1000)}' account='true'"
                terms += f" username='invited{number}'"
                yield INVITATIONS, f"invitation:{name}", f"<invitation xmlns='urn:vesta:invitations' {terms}/>"

    def support_messages(self) -> list[tuple[int, int]]:
        """The sender and id of each. There are fewer than the conversations that an inbox holds."""
        return [(it, self.now - DAY_MS + it << 20) for it in range(1, min(self.accounts, 22_500), 25)]

    def room_values(self) -> Iterator[tuple[str, str, str]]:
        for number in range(self.rooms):
            address, title, is_public = room(number), f"Room {number}", number % 4 == 0
            # Its subscribers keep a temporary room alive.
            is_temporary = number % 5 == 3
            settings = {
                "roomname": title,
                "persistentroom": int(not is_temporary),
                "publicroom": int(is_public),
                "membersonly": int(not is_public),
            }
            fields = {f"muc#roomconfig_{name}": value for name, value in settings.items()} | {"allow_subscription": 1}
            configuration = form({"FORM_TYPE": "http://jabber.org/protocol/muc#roomconfig", **fields})
            yield address, "room", f"<room secret='{address}' name='{title}'>{configuration}</room>"
            if is_temporary:
                yield address, "until-empty", "true"
            if is_public:
                yield address, "directory", f"<room name='{title}'/>"
            members = self.members(number, self.rooms, ROOM_SIZE)
            for member in members:
                rank = "owner" if member == members[0] else "member"
                yield (
                    address,
                    f"person:{member}",
                    f"<item xmlns='http://jabber.org/protocol/muc#admin' affiliation='{rank}'/>",
                )
            for member in members[-2:]:
                yield (
                    address,
                    f"subscriber:{member}",
                    (
                        f"<subscription xmlns='urn:xmpp:mucsub:0' nick='{member.split('@')[0]}' events='messages subject' "
                        f"since='{self.now << 20}' time='{self.now}' occupant-id='{occupant_id(address, member)}' "
                        f"account-id='{digest(member)}' affiliation='member'/>"
                    ),
                )

    def service_values(self) -> Iterator[tuple[str, str, str]]:
        groups = {f"group{it}": self.members(it, self.groups, GROUP_SIZE) for it in range(self.groups)}
        groups[LARGE_GROUP] = [user(it) for it in range(3, min(self.accounts, 200_000), 4)]
        groups[LARGEST_GROUP] = [user(it) for it in range(self.accounts) if it % 4]
        groups[MIXED_GROUP] = [f"{digest(user(it))[:8]}@partner.invalid" for it in range(min(self.accounts, 30_000))]
        groups[MIXED_GROUP] += [user(it) for it in range(50, self.accounts, self.accounts // 10 + 1)]
        sharing = dict.fromkeys(GROWING_GROUPS, "hidden='true'")
        sharing[f"group{self.groups - 1}"] = "everybody='true'"
        for number, (name, members) in enumerate(groups.items()):
            address = entity(name, "roster-groups")
            viewers = f"<viewers group='group{number - 1}'/>" if number % 2 and name not in sharing else ""
            yield address, "group", f"<group name='{name}' version='1' {sharing.get(name, '')}>{viewers}</group>"
            yield from ((address, f"group:member:{it}", "") for it in members)
        for number in range(self.nodes):
            name, (owner,) = f"node{number}", self.members(number, self.nodes)
            node = f"<node name='{name}' creator='pubsub.{HOST}' created='{self.now}' members='true'>{form({})}</node>"
            subscription = f"<subscription jid='{owner}' subscription='subscribed'/>"
            member = f"<member><node name='{name}' affiliation='owner'>{subscription}</node></member>"
            yield entity(name, "pubsub"), "pubsub", f"<nodes>{node}</nodes>"
            yield entity(name, "pubsub"), f"pubsub:member:{owner}", member
        for folder, name in self.uploads():
            yield (
                f"{folder}@upload.{HOST}",
                f"file:{name}",
                (
                    f"<file xmlns='urn:vesta:upload' id='{name}' name='file.txt' size='{len(FILE_CONTENT)}' slot-until='1' "
                    f"until='{(self.now + 20 * DAY_MS) // 1000}' attempt='1' stored='true'/>"
                ),
            )

    def items(self) -> Rows:
        for number in range(self.nodes):
            item = (
                f"<item publisher='{self.members(number, self.nodes)[0]}'><entry xmlns='urn:example'/></item>".encode()
            )
            for place in range(5):
                yield (
                    entity(f"node{number}", "pubsub"),
                    f"pubsub:node{number}",
                    f"item{place}",
                    self.now * 1000 + place,
                    item,
                )

    def traffic(self) -> Iterator[tuple[int, int, int, int, str]]:
        """The owner, id, sender, recipient and body of each message, oldest first. Rooms are numbered after the users."""
        turns = self.messages // 5
        for turn in range(turns):
            at = self.now - ARCHIVE_DAYS * DAY_MS * (turns - turn) // turns << 20
            sender, body = turn % self.accounts, f"hello word{turn % 97} rare{turn}"
            for distance in (1, 2):
                recipient = (sender + distance) % self.accounts
                yield sender, at + distance, sender, recipient, body
                yield recipient, at + distance, sender, recipient, body
            owner = self.accounts + sender * self.rooms // self.accounts
            yield owner, at, sender, owner, body

    def archive(self) -> Rows:
        names = [*map(user, range(self.accounts)), *map(room, range(self.rooms))]
        hashes, yesterday = [peer_hash(it) for it in names], self.now - DAY_MS << 20
        for owner, at, sender, recipient, body in self.traffic():
            other, content = recipient if owner == sender else sender, f"<body>{body}</body>"
            if owner < self.accounts:
                peer, attributes = names[other], f"from='{names[sender]}/phone' to='{names[recipient]}' type='chat'"
            else:
                other, peer = owner, f"{names[owner]}/user{sender}"
                attributes = f"from='{peer}' type='groupchat'"
                content += (
                    f"<occupant-id xmlns='urn:xmpp:occupant-id:0' id='{occupant_id(names[owner], names[sender])}'/>"
                )
                content += f"<author xmlns='urn:vesta:audit' id='{digest(names[sender])}'/>"
            is_waiting = (at > yesterday or owner == 1) and owner == recipient < self.accounts
            stanza = f"<message xmlns='jabber:client' {attributes} id='{at}'>{content}</message>"
            yield owner + 1, at, hashes[other], peer, 1, int(is_waiting), stanza.encode()
        support = self.accounts + 1 + list(self.other_owners()).index(SUPPORT)
        for sender, at in self.support_messages():
            stanza = f"<message xmlns='jabber:client' from='{names[sender]}' to='{SUPPORT}' type='chat'><body>help</body></message>"
            yield support, at, hashes[sender], names[sender], 1, 0, stanza.encode()
