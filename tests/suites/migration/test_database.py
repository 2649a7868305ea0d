"""`vesta database` without Citus, and restores of a partitioned archive."""

from administration import sql
from installation import Vesta, new_database


def test_distribution_names_what_is_missing(either):
    remedy = "CREATE EXTENSION citus" if either.database else "SQLite cannot be distributed"
    assert remedy in either.run("database", "distribute", succeeds=False)


def test_status_does_not_migrate(either):
    for _ in range(2):
        either.run("database", "status", succeeds=False)
    either.run("migrate")
    assert ("archive: not distributed" if either.database else "database: SQLite") in either.run("database", "status")


def test_a_restore_forgets_the_replaced_retention(tmp_path):
    vesta = Vesta(tmp_path / "vesta", new_database())
    vesta.run("migrate")
    vesta.run("backup", tmp_path / "backup")
    sql(vesta, "INSERT INTO archive_cutoffs VALUES ('localhost', 1, 24)")
    vesta.run("restore", tmp_path / "backup", "--overwrite")
    assert sql(vesta, "SELECT 1 FROM archive_cutoffs") == []
