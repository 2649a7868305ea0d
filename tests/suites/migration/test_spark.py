"""Spark's requests, sent with Smack."""

import pytest
from cluster import Cluster
from harness import TESTS, run
from installation import Vesta


@pytest.mark.smack
@pytest.mark.parametrize("installation", [Vesta, Cluster])
def test_smack_gets_the_answers_that_spark_needs(tmp_path, installation):
    classpath = run(TESTS / "suites/interop/classpath").strip()
    with installation(tmp_path / "vesta", settings="modules.search.enabled = true") as vesta:
        for name in ("ann", "bob"):
            vesta.ctl("user", "add", f"{name}@localhost", text=f"{name}\n")
        vesta.ctl("user", "update", "bob@localhost", "--name", "Robert Smith", "--email", "rs@example.com")
        vesta.ctl("group", "create", "localhost", "Staff", "--all-accounts")
        vesta.ctl("room", "create", "bookclub@rooms.localhost", "--owner", "ann@localhost", "publicroom=1")
        assert run("java", "-classpath", classpath, "interop.SparkRequests", vesta.port).splitlines() == [
            "offline: 1 [waiting] 0",
            "invisible: 1 false hello",
            "visible: true",
            "blocked: [bob@localhost] service-unavailable",
            "search: [bob, Robert Smith, rs@example.com]",
            "shared groups: [Staff]",
            "rooms: [bookclub] away",
            "bookmarks: [bookclub@rooms.localhost]",
        ]
