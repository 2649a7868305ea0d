#!/usr/bin/env python3
"""Fills an empty database with a site at localhost: user0, user1 and so on, with the password "loadtest".

No server may run meanwhile. The next one to start indexes the data in the background, as after an upgrade.
VESTA_BINARY names the program that creates the schema; default: target/dist/vesta.
"""

import sqlite3
import subprocess
import sys
from argparse import ArgumentParser
from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from programs import PSQL, progress, sql, vesta
from rows import ARCHIVE_DAYS, DAY_MS, FILE_CONTENT, HOST, Rows, Site, account_line

PARTITION_DAYS = 12
# Building foreign keys and secondary indexes afterwards is several times faster.
DROP_INDEXES = """
CREATE TEMPORARY TABLE deferred AS
SELECT format('DROP INDEX %s', indexrelid::regclass) AS removal,
       replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON ') AS creation
FROM pg_index JOIN pg_class ON oid = indexrelid
WHERE relnamespace = current_schema()::regnamespace AND NOT relispartition AND NOT indisunique
UNION ALL
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname),
       format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname, pg_get_constraintdef(oid))
FROM pg_constraint WHERE connamespace = current_schema()::regnamespace AND contype = 'f';
SELECT removal FROM deferred \\gexec
"""
FINISH = """
SET maintenance_work_mem = '1GB';
SELECT creation FROM deferred \\gexec
DELETE FROM backfills;
SELECT setval(pg_get_serial_sequence('logs', 'number'), max(number)) FROM logs;
COMMIT;
VACUUM ANALYZE;
"""
NOT_EMPTY = "The database has accounts already. Use an empty one."


def fill_postgres(url: str, tables: Iterable[tuple[str, Rows]]) -> None:
    with subprocess.Popen([*PSQL, url], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as psql:
        assert psql.stdin
        psql.stdin.write(f"BEGIN; SET enable_seqscan = off; {DROP_INDEXES}")
        for table, rows in tables:
            progress(f"filling {table.split()[0]}")
            psql.stdin.write(f"COPY {table} FROM STDIN;\n")
            for row in rows:
                psql.stdin.write("\t".join([f"\\\\x{it.hex()}" if type(it) is bytes else str(it) for it in row]) + "\n")
            psql.stdin.write("\\.\n")
        progress("building indexes")
        psql.stdin.write(f"RESET enable_seqscan; {FINISH}")
    if psql.returncode != 0:
        sys.exit("psql has failed.")


def fill_sqlite(path: Path, tables: Iterable[tuple[str, Rows]]) -> None:
    with closing(sqlite3.connect(path)) as database, database:
        if database.execute("SELECT 1 FROM accounts").fetchone():
            sys.exit(NOT_EMPTY)
        database.execute("DELETE FROM backfills")
        database.execute("PRAGMA cache_size = -500000")
        for table, rows in tables:
            progress(f"filling {table.split()[0]}")
            # One statement for all rows, because FTS5 flushes its index after each.
            database.execute(f"CREATE TEMPORARY TABLE staged {table.partition(' ')[2]}")
            database.executemany(f"INSERT INTO staged VALUES (?{', ?' * table.count(',')})", rows)
            database.execute(f"INSERT INTO {table} SELECT * FROM staged")
            database.execute("DROP TABLE staged")


def generate(site: Site, data: Path, url: str | None, has_search_index: bool = True) -> None:
    data.mkdir(parents=True, exist_ok=True)
    nothing = data / "empty.xml"
    nothing.write_text(f"<server-data xmlns='urn:xmpp:pie:0'><host jid='{HOST}'/></server-data>")
    vesta("import", "xep0227", nothing, "--data", data, VESTA_STORAGE_URL=url or "sqlite")
    nothing.unlink()
    if url:
        if sql(url, "SELECT 1 FROM accounts LIMIT 1"):
            sys.exit(NOT_EMPTY)
        cuts = [site.now - days * DAY_MS << 20 for days in range(ARCHIVE_DAYS - PARTITION_DAYS, 0, -PARTITION_DAYS)]
        oldest = "SELECT * FROM archive_partitions('log_entries') ORDER BY lower_id LIMIT 1"
        sql(url, f"SELECT archive_begin_rewrite(lower_id || ARRAY{cuts} || upper_id, false) FROM ({oldest}) oldest")
        vesta("database", "maintain", "--data", data, VESTA_STORAGE_URL=url)
        fill_postgres(url, site.tables(has_search_index))
    else:
        fill_sqlite(data / "vesta.db", site.tables(has_search_index))
    for folder, name in site.uploads():
        (data / "files" / HOST / folder).mkdir(parents=True, exist_ok=True)
        (data / "files" / HOST / folder / name).write_bytes(FILE_CONTENT)
    with (data / "accounts.tsv").open("w") as accounts:
        accounts.writelines(map(account_line, range(site.accounts)))


def add_domains(url: str, count: int) -> None:
    """Stores what `domain.add` does."""
    names = f"SELECT 'tenant' || n || '.invalid', 'host', '', 0 FROM generate_series(1, {count}) n"
    sql(url, f"INSERT INTO runtime_settings (scope, key, value, changed_at) {names}")


def main() -> None:
    parser = ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="the data directory, for SQLite, the files and accounts.tsv")
    parser.add_argument("accounts", type=int, help="at least 100; the other numbers follow from it")
    parser.add_argument("--url", help="a PostgreSQL database; default: SQLite")
    parser.add_argument("--search-index", action="store_true", help="also fills the full-text index")
    kinds = ("rooms", "groups", "nodes", "files", "messages", "contacts")
    for kind in kinds:
        parser.add_argument(f"--{kind}", type=int, help=f"default for 1,000 accounts: {getattr(Site.of(1000), kind)}")
    options = parser.parse_args()
    site = replace(
        Site.of(options.accounts), **{it: vars(options)[it] for it in kinds if vars(options)[it] is not None}
    )
    if site.accounts < 100 or site.rooms < 1 or site.contacts >= site.accounts or min(vars(site).values()) < 0:
        parser.error("a site needs 100 accounts, a room, fewer contacts than accounts, and no negative number")
    generate(site, options.data, options.url, options.search_index)


if __name__ == "__main__":
    main()
