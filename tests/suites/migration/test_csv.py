"""User lists as spreadsheets and directories write them, and the import's report."""

import csv
import re
import subprocess

import openfire
import pytest
from administration import Api, add_users
from vesta_process import ENVIRONMENT

from xmpp import Refused


def write(vesta, text):
    path = vesta.directory / "users.csv"
    path.write_text(text)
    return path


def accounts_in(dump, table):
    return sorted(set(re.findall(rf"^{table} \('(.*?)@localhost'", dump, re.MULTILINE)))


def test_quotes_and_rows_that_do_not_fit(vesta):
    good = ['ann, " a,""b"" secret" , Ann', 'bob,in"side it,', "cy,#Summer24!,NULL", f"bot,{'0f' * 24},"]
    bad = ['d,"secret"x,D', 'e,secret",E', "f,Fay Lee", "g,top,secret,", "h,“secret”,H", "NULL,secret,N"]
    report = vesta.load("csv", write(vesta, "\n".join(["username,password,name", *good, *bad])))
    assert report.count("skipped", "rows") == len(bad)
    assert report.count("changed", "accounts", "is left out") == 1
    with vesta:
        vesta.log_in("ann", ' a,"b" secret')
        vesta.log_in("bob", 'in"side it')
        vesta.log_in("cy", "#Summer24!")


def test_a_quoted_line_break_is_a_space_in_a_name_and_an_error_elsewhere(vesta):
    rows = ['ann,secret,"Lee,\r\nAnn"', 'bob,"sec\nret",Bob', 'cy,secret,"Cy\neve,secret,Eve"', '"ida\n",secret,Ida']
    report = vesta.load("csv", write(vesta, "\n".join(["username,password,name", *rows])))
    assert sorted(report.subjects("skipped", "rows")) == ["line 4", "line 6"]
    with vesta:
        assert [vesta.read("user", "show", it)["name"] for it in ("ann", "ida")] == ["Lee, Ann", "Ida"]


def test_a_heading_and_a_name_with_commas_may_have_line_breaks(vesta):
    vesta.load("csv", write(vesta, 'username,"Long\nnote",password,name\nann,,secret,"Lee\nSales, North, EU, Earth"\n'))
    with vesta:
        assert vesta.read("user", "show", "ann")["name"] == "Lee Sales, North, EU, Earth"


def test_text_in_place_of_a_password_is_refused(vesta):
    errors = ["#NAME?", "#¿NOMBRE?", "#DIV/0!", "#ИМЯ?", "#NV", "#N/A", "#名前?", "Err:502", "=A1"]
    others = ["NULL", "\\N", "(null)", "1,23457E+11", "1234.0", "01-Mar", "********", "System.Security.SecureString"]
    texts = [*errors, *others, "$2b$10$" + "x" * 53, "{SSHA}abcd", "0f" * 20]
    rows = "".join(f"user{number};{text}\n" for number, text in enumerate(texts))
    report = vesta.load("csv", write(vesta, f"user;password\n{rows}"), "--dry-run")
    assert report.count("skipped", "rows", "cannot be used") == len(texts)
    report = vesta.load("csv", write(vesta, f"user;verbatim password\n{rows}"), "--dry-run")
    assert report.count("imported", "accounts") == len(texts)


# In each export, zoë is enabled, bob is disabled, and no other row is a user.
EXPORTS = {
    "csvde": """DN,objectClass,name,displayName,userAccountControl,accountExpires,sAMAccountName,userPrincipalName
"CN=Z,DC=corp",user,Z,X'5a6fc3ab',66048,9223372036854775807,X'7a6fc3ab',z@corp.example
"CN=B,DC=corp",user,B,,514,0,bob,
"CN=PC,DC=corp",computer,PC,,4096,0,PC$,
"CN=Staff,DC=corp",group,Staff,,,,Staff,""",
    "Export-Csv": """#TYPE Microsoft.ActiveDirectory.Management.ADUser
"Enabled","mail","EmailAddress","SamAccountName","sn","Surname"
"True",,,"Zoë","Z","Z"
"False",,,"bob","B","B"
""",
    "expired": "sAMAccountName,accountExpires\nCORP\\zoë,0\nbob,132000000000000000",
    "expiry date": "sAMAccountName,AccountExpirationDate\nzoë,1/2/2140 12:00:00 AM\nbob,31.01.2020 00:00:00",
    "Entra ID": """userPrincipalName,displayName,accountEnabled
zoë@corp.example,Z,True
bob@corp.example,B,False
x_example.net#EXT#@corp.example,X,True""",
    "Entra ID template": """version:v1.0
User name [userPrincipalName] Required,Block sign in (Yes/No) [accountEnabled] Required
zoë@corp.example,No
bob@corp.example,Yes""",
    "Google": """Email Address [Required],Password [Required],Password Hash Function [UPLOAD ONLY],Status [READ ONLY]
zoë@corp.example,****,,Active
bob@corp.example,****,,Suspended""",
    "Okta": "user.id,user.login,user.status\n00u1,zoë@corp.example,ACTIVE\n00u2,bob@corp.example,DEPROVISIONED",
    "Keycloak": "id,email,enabled,username\n1,,t,zoë\n2,,f,bob",
    "unknown state": "username,status\nzoë,active\nbob,left in May",
}


@pytest.mark.parametrize("source", EXPORTS)
def test_directory_exports_keep_disabled_accounts_locked(vesta, source):
    assert vesta.load("csv", write(vesta, EXPORTS[source])).count("changed", "accounts", "no password") == 2
    dump = vesta.dump()
    assert accounts_in(dump, "accounts") == ["bob", "zoë"]
    assert accounts_in(dump, "account_locks") == ["bob"]
    assert accounts_in(dump, "credentials") == []


def test_the_server_locks_disabled_accounts_and_keeps_passwords(vesta):
    def load(rows, *options):
        path = write(vesta, f"sAMAccountName,Password,Enabled,Name\n{rows}")
        return vesta.ctl("user", "import", "localhost", path, *options)

    with vesta:
        assert "no password" in load("ann,her secret,True,\nbob,his secret,False,\ncy,,True,")
        assert "keeps its password" in load("ann,,True,Ann Lee\nbob,,True,\ncy,,False,", "--overwrite")
        vesta.log_in("ann", "her secret")
        with pytest.raises(Refused):
            vesta.log_in("bob", "his secret")
    assert accounts_in(vesta.dump(), "account_locks") == ["bob", "cy"]


def test_an_overwritten_password_ends_the_accounts_tokens(vesta):
    with vesta:
        add_users(vesta, "ann")
        vesta.ctl("role", "grant", "ann@localhost", "administrator")
        api = Api.of_account(vesta, "ann@localhost", "script")
    vesta.load("csv", write(vesta, "user,password\nann,a new secret"), "--overwrite")
    with vesta:
        assert api.request("GET /audit")[0] == 401
        assert vesta.logs_in_to_console("ann@localhost", "a new secret")


def test_users_above_the_header_are_reported(vesta):
    text = "Staff,,,\nann,secret,,\nuser,password,name,email\nzoë,secret,NULL,NULL"
    report = vesta.load("csv", write(vesta, text), "--dry-run")
    assert (report.subjects("skipped", "rows"), report.count("changed", "accounts")) == (["line 2"], 1)


def test_a_query_on_ofuser_gives_only_passwords_that_openfire_uses(vesta):
    text = "username,plainPassword,encryptedPassword\nadmin,admin,NULL\nann,stale,0a1b\nbob,NULL,NULL\ncy,secret,\\N"
    assert vesta.load("csv", write(vesta, text)).subjects("skipped", "rows") == ["line 2", "line 3", "line 4"]


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("version: 1\n\ndn: uid=ann,dc=corp\n", "csvde"),
        ('[ {"username": "ann"} ]', "JSON"),
        ("Name\tType\tDescription\nAnn\tUser\t", "Logon Name"),
        ("user,password,Password\n", "keep one"),
        ('user,password,note\nann,secret,"a\nbob,secret,"b"', "line 2: a quotation mark"),
    ],
)
def test_other_files_are_refused_with_a_remedy(vesta, text, remedy):
    assert remedy in vesta.run("import", "csv", write(vesta, text), "--dry-run", succeeds=False)


def test_the_report_file_is_complete_and_has_no_formulas(vesta, tmp_path):
    path, output = write(vesta, "user,password,=1+1\n" + "ann,,\n" * 150), tmp_path / "report.csv"
    command = vesta.command("import", "csv", path, "--report", output)
    result = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, check=True)
    assert "Nothing is imported (skipped rows: the password is empty)" in result.stderr
    subjects = [row["subject"] for row in csv.DictReader(output.read_text("utf-8-sig").splitlines())]
    assert subjects == ["'=1+1", *(f"line {number}" for number in range(2, 152))]
    assert "is not a report" in vesta.run("import", "csv", path, "--report", path, succeeds=False)


def test_duplicates_and_unknown_settings_are_all_reported(vesta, tmp_path):
    tables = openfire.tables([(f"custom{number}.option", "x", 0) for number in range(150)])
    tables["ofRoster"][1].append((9, "ann", "BEN@localhost", 0, -1, -1, None, None))
    message = openfire.chat("ben@localhost/pc", "ann@localhost", "same id")
    tables["ofOffline"][1].append(("ann", 1 + 2**17, openfire.date(7), message))
    report = vesta.load("openfire", openfire.write_embedded(tmp_path / "openfire", tables))
    assert report.subjects("skipped", "rows that are counted as imported") == ["ann@localhost contact ben@localhost"]
    assert len(set(re.findall(r"custom\d+", str(report.lines)))) == 150
    assert "same id" in vesta.dump()


@pytest.mark.migration
def test_the_database_reports_a_distant_duplicate(either, tmp_path):
    tables = openfire.tables()
    contacts = [*(f"c{number}@example.net" for number in range(400_000)), "BEN@localhost"]
    tables["ofRoster"][1].extend((10 + n, "ann", jid, 0, -1, -1, None, None) for n, jid in enumerate(contacts))
    report = either.load("openfire", openfire.write_embedded(tmp_path / "openfire", tables))
    assert report.count("skipped", "rows that are counted as imported") == 1
