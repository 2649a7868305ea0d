"""Generates values.schema.json and the tables of values from the comments in values.yaml."""

import json
import re

import yaml
from chart import CHART, ROOT, assert_current

TYPES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}


def documented_values():
    """Yields the path, default, description and schema constraints of each value."""
    text = (CHART / "values.yaml").read_text()
    defaults, path, description, constraints = yaml.safe_load(text), [], None, {}
    for line in text.splitlines():
        if match := re.match(r" *# -- (.*)", line):
            description = match[1]
        elif match := re.match(r" *# @schema (.*)", line):
            constraints = yaml.safe_load(match[1])
        elif match := re.match(r"( *)(\w+):(.*)", line):
            path = [*path[: len(match[1]) // 2], match[2]]
            assert bool(match[3]) == bool(description), f"{'.'.join(path)}: only and every value needs a description"
            if description:
                default = defaults
                for step in path:
                    default = default[step]
                yield path, default, description, constraints
            description, constraints = None, {}


def section():
    return {"type": "object", "additionalProperties": False, "properties": {}}


def test_schema_is_current():
    root = {"$schema": "http://json-schema.org/draft-07/schema#"} | section()
    for path, default, description, constraints in documented_values():
        parent = root
        for step in path[:-1]:
            parent = parent["properties"].setdefault(step, section())
        parent["properties"][path[-1]] = {"description": description, "type": TYPES[type(default)]} | constraints
    root["properties"]["global"] = {"description": "Set by Helm when this is a subchart.", "type": "object"}
    assert_current(CHART / "values.schema.json", json.dumps(root, indent=2) + "\n")


def test_tables_of_values_are_current():
    table = "| Value | Default | Description |\n|---|---|---|\n"
    for path, default, description, constraints in documented_values():
        choices = ", ".join(f"`{choice}`" for choice in constraints.get("enum", []) if choice)
        table += f"| `{'.'.join(path)}` | `{json.dumps(default)}` | {description}{f' One of {choices}.' if choices else ''} |\n"
    notice = "<!-- Generated from values.yaml by tests/helm/test_generated.py. Do not edit. -->\n\n"
    assert_current(ROOT / "docs/reference/chart.md", f"{notice}# Helm chart values\n\n{table}")
    introduction = (CHART / "README.md").read_text().split(notice)[0]
    assert_current(CHART / "README.md", introduction + notice + table)
