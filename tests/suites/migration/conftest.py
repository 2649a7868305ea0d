import asyncio

import openfire
import pytest
from installation import Vesta, new_database


@pytest.fixture(autouse=True)
def loop():
    asyncio.set_event_loop(loop := asyncio.new_event_loop())
    yield
    tasks = asyncio.all_tasks(loop)
    for task in tasks:
        task.cancel()
    loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
    loop.close()


@pytest.fixture
def vesta(tmp_path):
    return Vesta(tmp_path / "vesta")


@pytest.fixture(params=["sqlite", "postgres"])
def either(request, tmp_path):
    """An installation on each kind of database."""
    return Vesta(tmp_path / "vesta", new_database() if request.param == "postgres" else None)


@pytest.fixture
def home(tmp_path):
    """The directory of a stopped Openfire."""
    return openfire.write_embedded(tmp_path / "openfire", openfire.tables())
