import os
import shutil
import tempfile
import uuid
from pathlib import Path

import pytest
from deployments import Cluster, SingleProcess
from harness import TESTS, run


@pytest.fixture(scope="session")
def trust_store():
    """The directory that tests/suites/programs/run has mounted on /etc/ssl/certs."""
    directory = os.environ.get("VESTA_TEST_TRUST_STORE")
    assert directory, "start this suite with tests/suites/programs/run"
    return Path(directory)


@pytest.fixture(scope="session")
def postgres():
    """The URL of a PostgreSQL server. The one in VESTA_TEST_POSTGRES is outside the network namespace."""
    environment = os.environ | {"VESTA_POSTGRES_DIR": tempfile.mkdtemp(prefix="vesta-postgres-")}
    yield run(TESTS / "support/services/postgres", "start", env=environment).strip()
    run(TESTS / "support/services/postgres", "stop", env=environment)


def new_database(server):
    name = f"programs_{uuid.uuid4().hex}"
    run("psql", "--no-psqlrc", server, "--command", f"CREATE DATABASE {name}")
    return f"{server.rsplit('/', 1)[0]}/{name}"


def trust_only(ca, trust_store):
    for file in trust_store.iterdir():
        file.unlink()
    shutil.copyfile(ca, trust_store / "ca-certificates.crt")
    run("openssl", "rehash", trust_store)


@pytest.fixture
def settings():
    """TOML for every node. A test file overrides this fixture to declare a component."""
    return ""


@pytest.fixture(params=["serve", "cluster"])
def server(request, settings, trust_store, tmp_path_factory):
    """A new deployment, whose CA is the only one in the system's trust store."""
    # `tmp_path` has the test's name, which can make the path of the server's Unix socket too long.
    directory = tmp_path_factory.mktemp(request.param) / "vesta"
    if request.param == "serve":
        deployment = SingleProcess(directory, settings)
    else:
        database = new_database(request.getfixturevalue("postgres"))
        deployment = Cluster(directory, settings, database)
    with deployment:
        trust_only(deployment.ca, trust_store)
        yield deployment


@pytest.fixture
def romeo(server):
    """The JID of the program's account."""
    return server.add_account("romeo")


@pytest.fixture
def juliet(server):
    """A witness with an account of its own."""
    return server.log_in(server.add_account("juliet"))


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """An empty home directory, so that programs neither read nor change the user's files."""
    directory = tmp_path / "home"
    directory.mkdir()
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    monkeypatch.setenv("VESTA_CACHE", os.environ.get("VESTA_CACHE") or f"{cache}/vesta")
    monkeypatch.setenv("HOME", str(directory))
    for name in ("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR", "DBUS_SESSION_BUS_ADDRESS"):
        monkeypatch.delenv(name, raising=False)
    return directory
