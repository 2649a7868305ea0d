"""What erasure and retention do to the audit log."""

import json
import re
import time

import pytest
from administration import PASSWORD, Api, add_users, execute, sql
from harness import until
from installation import Vesta, new_database

PSEUDONYM = re.compile(r"erased:[0-9a-f]{16}@[a-z.]*[a-z]")
ROOM = "den@rooms.localhost"


def insert(vesta, actor, command, fields, outcome="done", domain="localhost", at=None):
    """Writes an entry as release 0.1.1 does, without subjects."""
    texts = (actor, "rest", command, domain, json.dumps(fields, ensure_ascii=False, separators=(",", ":")), outcome)
    values = ", ".join("'" + text.replace("'", "''") + "'" for text in texts)
    columns = "at, actor, via, command, domain, input, outcome"
    sql(vesta, f"INSERT INTO audit_log ({columns}) VALUES ({at or int(time.time() * 1000)}, {values})")


def pseudonyms(entries):
    return set(PSEUDONYM.findall(json.dumps(entries)))


def masked(entries):
    """The entries, with X for their only pseudonym."""
    assert len(pseudonyms(entries)) == 1
    return json.loads(PSEUDONYM.sub("X", json.dumps(entries)))


def last(entries, command):
    return [it for it in entries if it["command"] == command][-1]


def administrator(vesta, account, *options):
    add_users(vesta, account)
    vesta.ctl("role", "grant", account, "administrator", *options)
    return Api.of_account(vesta, account, "deploy")


def test_erasing_a_name_in_free_text_changes_no_entry(either):
    with either:
        api = Api.of_ctl(either)
        add_users(either, "victim", "bystander")
        for reason in ("nobody@localhost", "bystander@localhost"):
            api.ok(f"GET /archive?account=victim@localhost&reason={reason}")
        insert(either, 'token "x\\" of nobody@localhost"', "archive.search", {"reason": "nobody@localhost"})
        before = [it for it in api.audit() if it["command"] == "archive.search"]
        for name in ("nobody", "bystander", "done", "localhost"):
            api.ok(f"DELETE /users/{name}@localhost/personal-data")
        assert [it for it in api.audit() if it["command"] == "archive.search"] == before


def test_entries_still_say_who_did_what_to_whom(either):
    with either:
        api, spy = Api.of_ctl(either), administrator(either, "spy@localhost")
        add_users(either, "victim", "other")
        spy.ok("GET /archive?account=Victim@localhost&with=other@localhost&reason=VICTIM@localhost+asked")
        spy.ok("POST /users", {"account": "third@localhost", "password": PASSWORD, "name": "Third"})
        spy.ok("DELETE /users/victim@localhost/personal-data")
        entries, [victim] = masked(api.audit()), pseudonyms(api.audit())
        search = last(entries, "archive.search")
        assert search["actor"] == 'token "deploy" of spy@localhost'
        assert search["input"] == {
            "domain": "localhost",
            "account": "X",
            "with": "other@localhost",
            "reason": "X asked",
        }
        assert (last(entries, "user.erase")["input"], last(entries, "user.erase")["outcome"]) == (
            {"account": "X"},
            "done",
        )

        status, refusal = spy.request("DELETE /users/SPY@localhost/personal-data")
        assert status == 400 and "your own account" in str(refusal)
        api.ok("DELETE /users/spy@localhost/personal-data")
        entries = api.audit()
        [actor] = pseudonyms(entries) - {victim}
        search = last(entries, "archive.search")
        assert (search["actor"], search["input"]["account"]) == (f'token "deploy" of {actor}', victim)
        assert last(entries, "user.add")["input"]["name"] == "Third"
        assert last(entries, "console.login")["actor"] == actor
        assert "spy@" not in either.dump().lower()

        # Neither a guessed name nor the pseudonym itself leads to the entries.
        for name in ("victim@localhost", victim.removeprefix("erased:")):
            api.ok(f"DELETE /users/{name}/personal-data")
        assert api.audit()[: len(entries)] == entries
        assert victim not in pseudonyms(api.audit()[len(entries) :])


@pytest.mark.parametrize("has_subjects", [True, False])
@pytest.mark.migration
def test_every_spelling_on_every_front_end_gets_the_pseudonym(either, tmp_path, has_subjects):
    either.config.write_text(either.config.read_text() + 'modules.invitations.accounts = "administrators"')
    with either:
        api = Api.of_ctl(either)
        add_users(either, "ann", "joquill")
        either.ctl("role", "grant", "ann@localhost", "administrator")
        (tmp_path / "users.csv").write_text(f"username,password,name\nQUILL,{PASSWORD},Quill Feather\n")
        either.ctl("user", "import", "localhost", tmp_path / "users.csv")
        for command in (
            "user passwd Quill@localhost",
            "group create localhost staff",
            "group add localhost staff ann Quill joquill",
            "invite create QUILL@localhost",
            f"room create {ROOM} --owner ann@localhost",
            f"room affiliation {ROOM} Quill@localhost member",
            "pubsub create pubsub.localhost news",
            "pubsub affiliation pubsub.localhost news Quill@localhost publisher",
            "user set-contact ann@localhost ｑuill@LOCALHOST. --name Quilly",
            "user set-properties quill@localhost --properties city=Quillton",
            "user set-properties ann@localhost --properties boss=Quill@localhost",
            "setting set modules.access_lists.blocked ann@localhost,Quill@localhost,spam.example,QUILL@localhost",
            "setting reset modules.access_lists.blocked",
            "rule add quiet drop --senders Quill@localhost --pattern never",
            "rule remove quiet",
        ):
            either.ctl(*command.split(), text=f"{PASSWORD}\n")
        api.ok("DELETE /domains/localhost/groups/staff/members?accounts=%EF%BD%91uill")
        api.ok("GET /archive?room=Quill@localhost&reason=test")
        api.ok("GET /archive?text=word&reason=test&cursor=1+quill@localhost")
        api.request("DELETE /sessions/Quill@localhost%2Fquills-phone")
        assert api.request("PUT /users/Quill/lock")[0] == 400
        assert (
            api.request("POST /users", {"account": " Quill@localhost ", "password": PASSWORD, "name": "Quill"})[0]
            == 409
        )
        api.openfire("PUT /users/Quill", {"name": "Quill Feather", "email": "quill@mail.example"})
        api.openfire("PUT /groups/staff", {"name": "staff", "admins": ["Quill"], "members": ["ann"]})
        ann = either.log_in("ann", PASSWORD)
        execute(ann, "localhost", "http://jabber.org/protocol/admin#disable-user", accountjids="QUILL@localhost")
        insert(either, "provider ldap", "user.set-provider", {"account": "quill@localhost", "provider": "ldap"})
        insert(either, 'token "Quill\'s script" of quill@localhost', "user.lock", {"account": "ann@localhost"})
        insert(either, "vesta ctl", "trace", {"account": "quill@localhost"}, "failed: quill@localhost is busy")
        if not has_subjects:
            sql(either, "UPDATE audit_log SET subjects = NULL")
        before = api.audit()

        either.ctl("user", "erase", "quill@localhost")
        assert re.findall("(?i).*(?<!jo)[qｑ]uill.*", either.dump()) == []
        after = masked(api.audit())[:-1]
        assert len(after) == len(before)
        for old, new in zip(before, after):
            assert ("X" in json.dumps(new)) == bool(
                re.search("(?i)(?<!jo)uill", json.dumps(old).replace("joquill", ""))
            )
            assert (new["command"], new["input"].keys()) == (old["command"], old["input"].keys())
            for other in ("ann@localhost", "joquill", "spam.example", "staff", ROOM):
                assert json.dumps(new).count(other) == json.dumps(old).count(other)
        assert last(after, "setting.set")["input"]["value"] == "ann@localhost,X,spam.example,X"
        assert last(after, "user.set-provider")["input"] == {"account": "X", "provider": "ldap"}
        assert last(after, "trace")["outcome"] == "failed: X is busy"


def test_a_domains_administrator_changes_only_that_domains_entries(either):
    with either:
        either.ctl("domain", "add", "other.test")
        api, local = Api.of_ctl(either), Api.of_ctl(either, "--domain", "other.test")
        add_users(either, "victim", "boss@other.test")
        insert(either, "boss@other.test", "archive.search", {"account": "victim@localhost", "reason": "test"})
        insert(either, "boss@other.test", "cluster.restart", {}, domain="")
        assert "2 audit entries keep the name" in local.ok("DELETE /users/boss@other.test/personal-data")["message"]
        entries = api.audit()
        assert {last(entries, it)["actor"] for it in ("archive.search", "cluster.restart")} == {"boss@other.test"}
        assert pseudonyms(entries) == {last(entries, "user.add")["input"]["account"]}

        api.ok("DELETE /users/boss@other.test/personal-data")
        assert pseudonyms(api.audit()) == pseudonyms(entries)
        assert "boss@" not in either.dump()


def test_a_second_account_cannot_erase_its_creator_as_an_actor(either):
    with either:
        api, spy = Api.of_ctl(either), administrator(either, "spy@localhost")
        add_users(either, "victim")
        spy.ok("GET /archive?account=victim@localhost&reason=curiosity")
        spy.ok("POST /users", {"account": "puppet@localhost", "password": PASSWORD})
        spy.ok("PUT /roles/puppet@localhost", {"role": "administrator"})
        puppet = Api.of_account(either, "puppet@localhost", "cover")
        assert "keep the name" in puppet.ok("DELETE /users/spy@localhost/personal-data")["message"]
        assert last(api.audit(), "archive.search")["actor"] == 'token "deploy" of spy@localhost'

        either.ctl("user", "erase", "spy@localhost")
        assert len(pseudonyms(api.audit())) == 1
        assert "spy@" not in either.dump()


def add_entries(vesta, count, age_days, account):
    at = int(time.time() * 1000) - age_days * 86_400_000
    sql(
        vesta,
        f"""WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})
        INSERT INTO audit_log (at, actor, via, command, domain, input, outcome)
        SELECT {at}, '{account}', 'rest', 'ldap.sync', 'localhost', '{{}}', 'done' FROM n""",
    )


def test_a_long_log_is_pseudonymized_to_its_end(either):
    with either:
        add_entries(either, 2_500, 0, "quill@localhost")
        either.ctl("user", "erase", "quill@localhost")
        [actor] = sql(either, "SELECT DISTINCT actor FROM audit_log WHERE command = 'ldap.sync'")
        assert PSEUDONYM.fullmatch(actor)


@pytest.mark.parametrize("is_postgres", [False, True])
def test_only_the_file_sets_the_retention(tmp_path, is_postgres):
    vesta = Vesta(tmp_path / "vesta", new_database() if is_postgres else None)
    count = "SELECT COUNT(*) FROM audit_log WHERE command = 'ldap.sync'"
    with vesta:
        add_entries(vesta, 1_500, 29, "recent@localhost")
        add_entries(vesta, 2_500, 31, "old@localhost")
        for key in ("administration.audit_retention", "administration"):
            assert "can change at run time" in vesta.ctl("setting", "set", key, "1 day", succeeds=False)
    with vesta:
        vesta.ctl("audit", "list")
        assert sql(vesta, count) == ["4000"]
    vesta.config.write_text(vesta.config.read_text() + 'administration.audit_retention = "30 days"')
    with vesta:
        until(lambda: sql(vesta, f"{count} AND actor = 'old@localhost'") == ["0"])
        assert sql(vesta, count) == ["1500"]
