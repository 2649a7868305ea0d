"""Checks the release workflow, and runs those of its steps that need only the checkout."""

import os
import shutil
import subprocess
import tomllib

import pytest
import yaml
from code_blocks import ROOT
from harness import run, tool

WORKFLOW = ROOT / ".github/workflows/release.yml"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


@pytest.fixture
def checkout(tmp_path):
    (tmp_path / "helm/vesta").mkdir(parents=True)
    for file in ("Cargo.toml", "CHANGELOG.md", "helm/vesta/Chart.yaml", "helm/vesta/values.yaml"):
        shutil.copy(ROOT / file, tmp_path / file)
    return tmp_path


def run_step(checkout, name, version=VERSION, registry="registry.example/owner"):
    jobs = yaml.safe_load(WORKFLOW.read_text())["jobs"].values()
    [script] = [step["run"] for job in jobs for step in job["steps"] if step.get("name") == name]
    environment = os.environ | {
        "GIT_DIR": str(ROOT / ".git"),
        "GITHUB_OUTPUT": "outputs",
        "GITHUB_REF_NAME": f"v{version}",
        "GITHUB_REPOSITORY": "owner/vesta",
        "GITHUB_SERVER_URL": "https://git.example",
        "REGISTRY": registry,
    }
    command = ["bash", "-eo", "pipefail", "-c", script]
    return subprocess.run(command, cwd=checkout, env=environment, check=False).returncode


def test_tag_must_equal_every_version(checkout):
    step = "Compare the tag with the versions"
    assert run_step(checkout, step) == 0
    assert f"version={VERSION}\n" in (checkout / "outputs").read_text()
    assert run_step(checkout, step, "99.0.0") == 1
    chart = checkout / "helm/vesta/Chart.yaml"
    chart.write_text(chart.read_text().replace("appVersion: ", "appVersion: 9"))
    assert run_step(checkout, step) == 1


@pytest.mark.parametrize(
    ("registry", "status"), [("registry.example/owner", 0), ("", 1), ("registry.example/Owner", 1)]
)
def test_registry_must_be_set(checkout, registry, status):
    assert run_step(checkout, "Check the registry's name", registry=registry) == status


def test_notes_are_one_section_with_absolute_links(checkout):
    step = "Extract the release notes"
    assert run_step(checkout, step) == 0
    (checkout / "CHANGELOG.md").write_text("## 2.0.0\n[a](docs/a.md#b) [c](https://c.example)\n## 1.0.0\nOld\n")
    assert run_step(checkout, step, "2.0.0") == 0
    expected = "[a](https://git.example/owner/vesta/blob/v2.0.0/docs/a.md#b) [c](https://c.example)\n"
    assert (checkout / "notes.md").read_text() == expected
    assert run_step(checkout, step, "3.0.0") == 1


def test_published_chart_uses_the_published_image(checkout):
    assert run_step(checkout, "Point the chart at the published image") == 0
    values = yaml.safe_load((checkout / "helm/vesta/values.yaml").read_text())
    assert values["image"]["repository"] == "registry.example/owner/vesta"


@pytest.mark.debian
def test_actionlint_finds_no_fault():
    run(tool("actionlint"), *WORKFLOW.parent.iterdir())
