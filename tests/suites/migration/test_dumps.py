"""Every form of Openfire's database imports the same data, or is refused with a remedy."""

import bz2
import gzip
import lzma
import re
import uuid

import exports
import openfire
import pytest
from harness import run
from installation import Vesta, new_database, psql, running_mariadb

DUMP = "parts of the dump"
TABLES = openfire.tables()
SQL = "\n".join(openfire.sql(TABLES))
UPGRADED_USERS = {
    "ofUser": (
        "username plainPassword encryptedPassword name email creationDate modificationDate storedKey serverKey salt iterations",
        [("zoé", None, None, "Zoé", "zoe@example.org", openfire.date(0), "0", *openfire.scram("hers"))],
    )
}


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.migration)


def in_postgres(sql):
    psql(url := new_database(), sql.replace("MEDIUMTEXT", "TEXT"))
    return url


@pytest.fixture(scope="module")
def postgres():
    return in_postgres(SQL)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "it's a dump"


@pytest.fixture(scope="module")
def check(tmp_path_factory):
    """Asserts that a source gives the same counts and texts as the embedded database."""
    home = openfire.write_embedded(tmp_path_factory.mktemp("dumps"), TABLES)

    def content(source):
        vesta = Vesta(home / uuid.uuid4().hex)
        report = vesta.load("openfire", source, "--security-xml", home / "conf/security.xml")
        counts = [(it["outcome"], it["kind"], it["count"]) for it in report.lines if it["kind"] != DUMP]
        return counts, sorted(re.findall("<(?:body|FN|entry|group)[^<]*", vesta.export().read_text()))

    expected = content(home)

    def compare(source):
        assert content(source) == expected

    return compare


def refusal(vesta, source):
    return vesta.run("import", "openfire", source, "--dry-run", succeeds=False)


def dry_run(vesta, source):
    return vesta.load("openfire", source, "--dry-run")


@pytest.mark.parametrize("options", ["--encoding=LATIN1", "--data-only"])
def test_an_upgraded_table_is_read_in_its_own_order(vesta, path, options):
    run("pg_dump", "--inserts", options, "--file", path, in_postgres("\n".join(openfire.sql(UPGRADED_USERS))))
    report = vesta.load("openfire", path, "--domain", "localhost")
    export = vesta.export().read_text()
    assert "<FN>Zoé</FN>" in export and f"<stored-key>{openfire.scram('hers')[0]}<" in export
    assert report.count("changed", DUMP, "names no columns") == (options == "--data-only")


def test_an_unknown_order_is_refused(vesta, path, postgres):
    run("pg_dump", "--inserts", "--data-only", "--file", path, postgres)
    assert "the values do not show their order" in refusal(vesta, path)


def test_alter_table_applies_to_later_rows(vesta, path):
    path.write_text("""
        CREATE TABLE ofUser (username text, old int, plainPassword text);
        INSERT INTO ofUser VALUES ('ann', 1, 'hers');
        ALTER TABLE ofUser DROP COLUMN old, ADD COLUMN name text FIRST; INSERT INTO ofUser VALUES ('Ben', 'ben', 'his');
    """)
    assert vesta.load("openfire", path, "--domain", "localhost").count("imported", "accounts") == 2
    assert re.findall("<FN>(.*?)<", vesta.export().read_text()) == ["Ben"]


@pytest.mark.parametrize(
    "options",
    [
        "--rows-per-insert=3 --quote-all-identifiers --create --clean --compress=6",
        slow("--inserts --on-conflict-do-nothing --verbose"),
        slow("--encoding=GB18030"),
    ],
)
def test_pg_dump(check, path, postgres, options):
    run("pg_dump", *options.split(), "--file", path, postgres)
    check(path)


@pytest.mark.parametrize("code_page", ["cp850", slow("cp437"), slow("cp866"), slow("utf-8")])
def test_powershell_redirection(check, path, postgres, code_page):
    text = run("pg_dump", "--inserts", postgres).encode().decode(code_page)
    path.write_text(text, encoding="utf-16", newline="\r\n")
    check(path)


def test_one_of_several_schemas_has_to_be_chosen(vesta, check, path):
    other = "\n".join(openfire.sql(UPGRADED_USERS))
    run("pg_dump", "--file", path, in_postgres(f"{other} CREATE SCHEMA chat; SET search_path = chat; {SQL}"))
    assert '["public", "chat"]; choose one' in refusal(vesta, path)
    check(f"{path}#chat")


@pytest.mark.parametrize(
    ("tool", "encoding"), [(exports.sql_server, "utf-16"), (exports.oracle, "utf-8"), (exports.mysqldump, "utf-8-sig")]
)
def test_scripts(check, path, tool, encoding):
    path.write_bytes(tool(TABLES).encode(encoding))
    check(path)


@pytest.mark.parametrize("write", [exports.write_csv, exports.write_dbeaver])
def test_a_file_for_each_table(check, path, write):
    path.mkdir()
    write(path, TABLES)
    check(path)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("Results\nname,membersOnly\nden,1\n", "above its header"),
        ("name, membersOnly\nden, 1\n", "padded"),
        ("name,membersOnly\nden,1.0\n", "formatted number"),
        ("name,membersOnly\rden,1\r", "CR as the line ending"),
        ('name,membersOnly\n"de', "truncated"),
    ],
)
def test_csv_that_would_be_misread_is_refused(vesta, path, text, cause):
    path.mkdir()
    exports.write_csv(path, TABLES)
    (path / "dbo.ofMucRoom.csv").write_text(text)
    assert cause in refusal(vesta, path)


@pytest.mark.parametrize("is_named", [True, False])
def test_omitted_clobs_are_reported(vesta, path, is_named):
    columns, rows = TABLES["ofPubsubItem"]
    text = exports.oracle(TABLES | {"ofPubsubItem": (columns, [(*row[:-1], "CLOB") for row in rows])})
    text = text.replace("'CLOB'", "EMPTY_CLOB()") if is_named else re.sub(",'CLOB'|,PAYLOAD", "", text)
    path.write_text(text)
    assert dry_run(vesta, path).subjects("skipped", DUMP) == ["ofpubsubitem.payload"]


def test_truncated_dumps_are_refused(vesta, path, postgres):
    plain, mysql = run("pg_dump", postgres).encode(), exports.mysqldump(TABLES).encode()
    script = exports.sql_server(TABLES | {"ofVersion": ("name version", [("openfire", 38)])}).encode()
    for content in [
        plain[: plain.rindex(b"COPY")],
        gzip.compress(plain)[:-9],
        mysql[: mysql.rindex(b"INSERT")],
        script[: script.rindex(b"INSERT")],
        script[: script.rindex(b"N'")],
    ]:
        path.write_bytes(content)
        assert "is truncated" in refusal(vesta, path)


@pytest.mark.parametrize(
    ("content", "advice"),
    [
        (lzma.compress(b"x"), "xz -dc"),
        (bz2.compress(b"x"), "bzip2 -dc"),
        (b"PK\3\4", "unzip"),
        (b"TAPE\0\0", "RESTORE DATABASE"),
        (SQL.encode("cp1252", "replace"), "iconv"),
        (f"{SQL}\n{SQL}".encode(), "a second time"),
        (f"{SQL}\nDELETE FROM ofUser;".encode(), "runs no SQL"),
        (f"{SQL}\nINSERT INTO ofUserFlag VALUES ('ann', 'lockout');".encode(), "may be a lockout"),
        (exports.mysqldump(TABLES).encode("cp1252", "replace"), "without --compatible"),
        (b"CREATE TABLE ofUser (a int); INSERT INTO ofMucRoom (name) VALUES ('den');", "restricts access"),
        (b"CREATE TABLE ofUser (username text);", "no rows"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_a_refusal_names_the_remedy(vesta, path, content, advice):
    path.write_bytes(content)
    assert advice in refusal(vesta, path)


@pytest.mark.parametrize("form", ["custom", slow("tar"), slow("directory")])
def test_the_printed_command_converts_an_archive(vesta, check, path, postgres, form):
    run("pg_dump", "--format", form, "--file", path, postgres)
    run("sh", "-c", refusal(vesta, path).split("`")[1], cwd=path.parent)
    check(path.parent / "openfire.sql")


@pytest.mark.parametrize("form", ["--inserts", "--no-owner"])
def test_stray_text_hides_no_row(vesta, path, postgres, form):
    text = run("pg_dump", form, postgres)
    start = re.search("(INSERT INTO|COPY) public.ofuserflag ", text)[0]
    for damaged in ("oops " + start, "pg_dump: " + start, start[1:], start.replace(" ", "\xa0"), start[:-1] + "\xa0"):
        path.write_text(text.replace(start, damaged, 1))
        assert re.search(r"line \d+: .* is damaged", refusal(vesta, path))
    path.write_text(text.replace(start, f"Connection closed.\n{start}"))
    assert dry_run(vesta, path).count("imported", "lockouts") == dry_run(vesta, postgres).count("imported", "lockouts")


def test_a_server_reports_only_the_sites_own_tables(vesta):
    url = in_postgres(f"{SQL} CREATE VIEW broken AS SELECT 1 WHERE 1 / 0 = 1; CREATE TABLE other AS SELECT 1;")
    broken, *others = dry_run(vesta, url).subjects("skipped", "tables")
    assert "division by zero" in broken and others == ["other (1 row)"]


def test_jdbc_urls(vesta, postgres):
    assert dry_run(vesta, re.sub("^postgres(ql)?", "jdbc:postgresql", postgres)).count("imported", "rooms") == 2
    for url, advice in [
        ("jdbc:sqlserver://db.invalid;password=hush", "Generate Scripts"),
        ("jdbc:oracle:thin:chat/hush@db.invalid:1521:XE", "SQL Developer"),
    ]:
        message = refusal(vesta, url)
        assert advice in message and "hush" not in message


@pytest.mark.migration
def test_unordered_items_that_exceed_the_buffer_reach_their_nodes(vesta, path):
    names, payload = [f"n{n}" for n in range(200)], f'<a xmlns="urn:x">{"x" * 40_000}</a>'
    tables = openfire.tables()
    tables["ofPubsubNode"][1][:] = (openfire.node("pubsub", name, "open") for name in names)
    tables["ofPubsubItem"][1][:] = (
        ("pubsub", name, item, "ann@localhost", openfire.date(1), payload) for item in "abcde" for name in names
    )
    path.write_text(exports.mysqldump(tables))
    assert dry_run(vesta, path).count("imported", "pubsub items") == 1000


@pytest.fixture(scope="module")
def mariadb(tmp_path_factory):
    with running_mariadb(tmp_path_factory.mktemp("mariadb"), "-Cutf8mb4") as client:
        script = f"""SET NAMES utf8mb4; CREATE DATABASE chat CHARACTER SET utf8mb4; USE chat;
            GRANT SELECT ON chat.* TO reader@localhost IDENTIFIED BY 'hush';
            SET sql_mode = 'NO_BACKSLASH_ESCAPES';
            {SQL}
            ALTER TABLE ofVCard MODIFY vcard BLOB;
            CREATE TRIGGER clean AFTER DELETE ON ofGroup FOR EACH ROW DELETE FROM ofGroupUser;"""
        run("mariadb", *client, input=script)
        yield client


@pytest.mark.migration
@pytest.mark.parametrize(
    "options",
    [
        "chat",
        "--all-databases --routines",
        "--complete-insert --no-create-info --skip-extended-insert --hex-blob chat",
        "--compatible=ansi --default-character-set=utf8mb4 --replace chat",
        "--compatible=postgresql --default-character-set=utf8mb4 --insert-ignore chat",
        "--compact --skip-quote-names chat",
        "--default-character-set=binary --skip-comments --no-autocommit chat",
    ],
)
def test_mariadb_dump(check, path, mariadb, options):
    run("mariadb-dump", *mariadb, f"--result-file={path}", *options.split())
    check(path)


@pytest.mark.migration
@pytest.mark.parametrize("charset", ["latin1", "utf8"])
def test_a_narrow_character_set_is_reported(vesta, path, mariadb, charset):
    run("mariadb-dump", *mariadb, f"--result-file={path}", f"--default-character-set={charset}", "chat")
    assert vesta.load("openfire", path).count("changed", DUMP, "emoji") == 1
    assert "<FN>Cléo</FN>" in vesta.export().read_text()


@pytest.mark.migration
def test_a_jdbc_url_of_mariadb_has_the_login_in_its_parameters(vesta, check, mariadb):
    url = f"jdbc:mariadb://127.0.0.1:{mariadb[-1].split('=')[1]}/chat?serverTimezone=UTC&amp;user=reader&amp;password="
    check(url + "hush")
    assert "Access denied" in refusal(vesta, url + "wrong")
