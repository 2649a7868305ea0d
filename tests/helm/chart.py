"""Renders the chart, and compares generated files with the committed ones."""

import json
import os
import subprocess
from pathlib import Path

import yaml
from harness import tool

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "helm/vesta"
TRIAL = {"domain": "example.com"}
CLUSTER = TRIAL | {"postgresql": {"existingSecret": "database"}}
EXAMPLES = {"trial": TRIAL, "cluster": CLUSTER} | {
    path.stem: yaml.safe_load(path.read_text()) for path in sorted((CHART / "examples").glob("*.yaml"))
}


def helm(*arguments, values):
    command = [tool("helm"), *arguments, str(CHART), "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def render(values, release="vesta"):
    """The objects by `Kind/name`."""
    result = helm("template", release, "--kube-version", "1.34.0", values=values)
    assert result.returncode == 0, result.stderr
    objects = [item for item in yaml.load_all(result.stdout, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) if item]
    named = {f"{item['kind']}/{item['metadata']['name']}": item for item in objects}
    assert len(named) == len(objects), "two objects have the same name"
    return named


def refusal(values):
    result = helm("template", "vesta", "--kube-version", "1.34.0", values=values)
    assert result.returncode != 0
    return result.stderr


def pods(objects):
    """The pod of each workload, by the workload's `Kind/name`."""
    found = {name: item.get("spec", {}).get("template") for name, item in objects.items()}
    return {name: pod for name, pod in found.items() if pod} | {n: i for n, i in objects.items() if i["kind"] == "Pod"}


def server_pods(objects):
    """The pods of the Deployments and StatefulSets."""
    return {name: pod for name, pod in pods(objects).items() if name.startswith(("Deployment/", "StatefulSet/"))}


def secret_holders(objects, text):
    """The workloads whose pods mention a Secret, except the preflight Job, which checks the Secrets of all."""
    return [name for name, pod in pods(objects).items() if text in json.dumps(pod) and "-preflight" not in name]


def assert_current(path, text):
    if os.environ.get("VESTA_UPDATE"):
        path.write_text(text)
    assert path.read_text() == text, f"{path.name} is out of date: run `VESTA_UPDATE=1 tests/helm/run` and commit the result"
