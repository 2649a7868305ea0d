"""Each file in `templates` prints the objects that it defines."""

import re

import pytest
import yaml
from chart import CHART, CLUSTER, helm

TEMPLATES = CHART / "templates"


@pytest.mark.parametrize(
    ("file", "kind", "name"),
    [
        ("router-statefulset.yaml", "StatefulSet", "vesta-router"),
        ("manager-deployment.yaml", "Deployment", "vesta-manager"),
    ],
)
def test_workload_comes_from_the_file_of_its_name(file, kind, name):
    result = helm("template", "vesta", "--kube-version", "1.34.0", "--show-only", f"templates/{file}", values=CLUSTER)
    assert result.returncode == 0, result.stderr
    objects = [item for item in yaml.safe_load_all(result.stdout) if item]
    assert [(item["kind"], item["metadata"]["name"]) for item in objects] == [(kind, name)]


def test_every_part_is_built_and_printed_once():
    """Helm reports no error for a part that is only built, or only printed. Its objects would be missing."""
    printed = []
    for path in TEMPLATES.glob("*.yaml"):
        printed += re.findall(r'"vesta.render" \(list \. "(\w+)"\)', path.read_text())
    built = []
    for line in (TEMPLATES / "_objects.tpl").read_text().splitlines():
        if "$parts" in line or '"vesta.addPart" (list $hooks' in line:
            built += re.findall(r'"(\w+)"', line)
    assert sorted(printed) == sorted([*built, "extraObjects"])
