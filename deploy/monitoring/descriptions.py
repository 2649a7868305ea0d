"""A panel's default description: the help texts of its metrics."""

import re
from collections.abc import Iterable
from pathlib import Path

from promql import METRIC

REFERENCE = Path(__file__).resolve().parents[2] / "docs/reference/metrics.md"
HELP = dict(re.findall(r"^\| `(\w+)` \| \w+ \|.*\| (.*) \|$", REFERENCE.read_text(), re.MULTILINE))


def describe(queries: Iterable[str]) -> str:
    # The metrics after `unless` only filter the result.
    names = (name for query in queries for name, _ in METRIC.findall(query.partition(" unless ")[0]))
    return " ".join(dict.fromkeys(HELP.get(name) or HELP[re.sub("_(bucket|sum|count)$", "", name)] for name in names))
