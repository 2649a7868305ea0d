"""The committed dashboards and rules are what the generator writes."""

import json

import pytest
from generate import files

FILES = files()


@pytest.mark.parametrize("path", FILES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_file_is_current(path):
    assert path.read_text() == FILES[path], "run `tests/monitoring/run --generate` and commit the result"


def test_panels_fit_the_grid_without_overlapping():
    for text in (text for path, text in FILES.items() if path.suffix == ".json"):
        places = [panel["gridPos"] for panel in json.loads(text)["panels"]]
        cells = [(x, y) for at in places for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])]
        assert len(cells) == len(set(cells)) and max(x for x, _ in cells) == 23
