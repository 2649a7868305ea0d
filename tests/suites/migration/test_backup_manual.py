"""Writes every kind of data, follows backup.md, and finds all of the data again."""

import contextlib
import json
import re
import sqlite3
from pathlib import Path

import pytest
from administration import PASSWORD, Api, add_users, sql
from cluster import Cluster
from harness import free_port, run, until
from installation import Vesta
from test_openfire import check_everything
from test_own_data import download, upload
from vesta_process import BINARY, ENVIRONMENT

from xmpp import PUBSUB, Refused, text

MANUAL = Path(__file__).parents[3] / "docs/operators/storage/backup.md"
CONTENTS = [b"a file", bytes(range(256)) * 2_000]
# Rows that exist only for moments, or that need a periodic job or another server. Their domain is not served.
PLANTED_ROWS = [
    "accounts (account, domain, created_at) VALUES ('a@idle.test', 'idle.test', 1)",
    "pending_removals VALUES ('b@idle.test')",
    "pending_renames VALUES ('a@idle.test', 'c@idle.test', TRUE)",
    "recent_renames VALUES ('a@idle.test', 9000000000000, 'c@idle.test', 'a@idle.test')",
    "pending_erasures VALUES ('d@idle.test', 'erased-1', 9000000000000)",
    "account_activity VALUES ('a@idle.test', 'idle.test', 1, 'a client')",
    "sso_roles VALUES ('a@idle.test', 'viewer', '')",
    "directory_state VALUES ('idle.test', '{}')",
    "bridge_reports VALUES ('idle.test', '{}', 9000000000000)",
    "statistics VALUES ('idle.test', 'messages', 90000, '', 7)",
    "idempotency_keys VALUES ('key', 'idle.test', 'content', 'api-1', 9000000000000, 1, 1)",
    "admin_counters VALUES ('idle.test', 3, 9000000000000)",
]
LISTINGS = [
    "user properties zoe@localhost",
    "user recovery-email zoe@localhost",
    "user files zoe@localhost",
    "group list localhost",
    "bookmark list localhost",
    "invite list localhost",
    "property list localhost",
    "role list",
    "setting list",
]


def follow(heading, vesta, backup):
    """Runs the commands of a section with this installation's paths, and compares their output."""
    section = MANUAL.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    paths = {"/var/backups/vesta-monday": backup, "/var/lib/vesta": vesta.data, "/etc/vesta/vesta.toml": vesta.config}
    for documented, actual in paths.items():
        section = section.replace(documented, str(actual))
    steps = re.findall(r"\$ vesta (.*)\n +(.*\n)", section)
    assert steps
    for command, output in steps:
        assert re.fullmatch(re.escape(output).replace("…", ".+"), run(BINARY, *command.split(), env=ENVIRONMENT))


def tables(backup):
    """The rows of each table. Leaves out what is derived from other tables or belongs to the running routers."""
    with contextlib.closing(sqlite3.connect(f"file:{backup}/vesta.db?immutable=1", uri=True)) as database:
        names = [name for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        derived = (
            "_?sql|account_counts|backfills|cache_|catalog_|fences|group_|inbox_|member_|search_words|settings_changes"
            "|user_index"
        )
        kept = (it for it in names if not re.match(derived, it))
        rows = {name: set(database.execute(f"SELECT * FROM {name}")) for name in kept}
    rows["search_entries"] = {row[1:] for row in rows["search_entries"]}
    rows["deployment_secrets"] = {row for row in rows["deployment_secrets"] if row[0] != "cluster"}
    return rows


class Written:
    """What users and administrators add to the imported data."""

    def __init__(self, vesta):
        vesta.ctl("webhook", "add", "crm", f"http://127.0.0.1:{free_port()}/")
        self.api = Api.of_ctl(vesta)
        add_users(vesta, "zoe", "yan")
        zoe = vesta.log_in("zoe", PASSWORD)
        self.urls = [upload(zoe, content) for content in CONTENTS]
        zoe.exchange("<message to='yan@localhost' type='chat'><body>back\\slash\tfindable 🎉</body></message>")
        item = "<item><nick xmlns='urn:x:nick'>Zoë</nick></item>"
        zoe.iq(f"<pubsub xmlns='{PUBSUB}'><publish node='urn:x:nick'>{item}</publish></pubsub>", kind="set")
        for command in (
            "user set-recovery-email zoe@localhost --email zoe@example.org",
            "bookmark create localhost Wiki https://wiki.example.org/",
            "invite create localhost",
            "property set localhost colour green",
            "setting set limits.roster_items 77",
        ):
            vesta.ctl(*command.split())
        for table in ("login_history", "webhook_deliveries", "search_entries"):
            until(lambda table=table: sql(vesta, f"SELECT 1 FROM {table}"))
        self.listings = [vesta.ctl(*it.split()).replace(f":{vesta.web}", "") for it in LISTINGS]
        self.audit = self.api.audit()
        for row in PLANTED_ROWS:
            sql(vesta, f"INSERT INTO {row}")

    def check(self, vesta):
        assert Api(vesta, self.api.headers).audit()[: len(self.audit)] == self.audit
        assert [vesta.ctl(*it.split()).replace(f":{vesta.web}", "") for it in LISTINGS] == self.listings
        assert "127.0.0.1" in vesta.ctl("user", "logins", "zoe@localhost")
        assert vesta.ctl("webhook", "deliveries", "crm")
        check_everything(vesta)
        assert [download(vesta, url) for url in self.urls] == CONTENTS
        assert text(vesta.log_in("zoe", PASSWORD).items("urn:x:nick"), "nick") == "Zoë"
        assert text(vesta.log_in("yan", PASSWORD).offline(1)[0], "body") == "back\\slash\tfindable 🎉"
        assert "slash" in vesta.ctl("archive", "search", "localhost", "a test", "--text", "findable")
        with pytest.raises(Refused):
            vesta.log_in("later", PASSWORD)
        add_users(vesta, "later")
        vesta.log_in("later", PASSWORD)


def install(kind, directory):
    settings = f"""
        files.directory = '{directory}/uploads'
        modules.invitations.accounts = 'administrators'
        plugins.private_ranges = ['127.0.0.1']
        """
    return kind(directory, settings=settings)


@pytest.mark.parametrize(
    ("source_kind", "target_kind"),
    [
        (Vesta, Vesta),
        pytest.param(Cluster, Cluster, marks=pytest.mark.migration),
        pytest.param(Vesta, Cluster, marks=pytest.mark.migration),
        pytest.param(Cluster, Vesta, marks=pytest.mark.migration),
    ],
)
def test_every_kind_of_data_is_restored(source_kind, target_kind, home, tmp_path):
    source, target = install(source_kind, tmp_path / "old"), install(target_kind, tmp_path / "new")
    backup = tmp_path / "backup"
    source.load("openfire", home)
    with source:
        written = Written(source)
        follow("Back up", source, backup)
        add_users(source, "later")
        steps = json.loads(source.ctl("--json", "checklist", "show"))["items"]
        assert [it["state"] for it in steps if it["step"] == "backup"] == ["done"]
    assert [name for name, rows in tables(backup).items() if not rows] == [], "write to these tables too"

    follow("Restore to a new installation", target, backup)
    follow("Back up", target, tmp_path / "again")
    assert tables(tmp_path / "again") == tables(backup)
    with target:
        written.check(target)

    follow("Go back to an earlier state", source, backup)
    with source:
        written.check(source)
