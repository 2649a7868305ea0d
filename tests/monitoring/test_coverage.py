"""Every metric has a panel, or a reason why it needs none."""

import json
import re

from generate import MONITORING, ROOT
from promql import METRIC

WITHOUT_PANEL = {
    "process_start_time_seconds": "The Uptime panel shows the same. Generic process dashboards expect this name.",
    "tokio_parks_total": "Only useful for profiling. Worker utilization shows the load.",
    "vesta_database_rollback_timestamp_seconds": "The input of an alert. A step in the Database rollbacks panel shows the time.",
    "vesta_node_certificates_loaded": "Always 1. The Job that replaces the CA reads its label.",
    "xmpp_server_logins_waiting": "A scrape misses short bursts, so the panel shows xmpp_server_logins_waiting_peak.",
    "xmpp_server_stanzas_in_total": "A sum of xmpp_server_stanzas_total, which has panels.",
    "xmpp_server_stanzas_out_total": "A sum of xmpp_server_stanzas_total, which has panels.",
}


def families():
    """All metric families. src/server/tests/reference.rs fails unless this page lists exactly those that the code registers."""
    page = (ROOT / "docs/reference/metrics.md").read_text()
    found = set(re.findall(r"^\| `(\w+)` \| \w+ \|.*\|.*\|$", page, re.MULTILINE))
    assert len(found) > 100
    return found


def families_with_panel():
    panels = [panel for path in MONITORING.glob("dashboards/*.json") for panel in json.loads(path.read_text())["panels"]]
    names = {name for panel in panels for target in panel.get("targets", []) for name, _ in METRIC.findall(target["expr"])}
    return names | {re.sub("_(bucket|sum|count)$", "", name) for name in names}


def test_every_metric_has_a_panel_or_a_reason():
    missing = families() - families_with_panel() - {name for name, reason in WITHOUT_PANEL.items() if reason}
    assert not missing, "add a panel to deploy/monitoring/dashboards.py, or a reason to WITHOUT_PANEL"


def test_no_reason_is_stale():
    assert not WITHOUT_PANEL.keys() - families(), "these metrics no longer exist"
    assert not WITHOUT_PANEL.keys() & families_with_panel(), "these metrics have a panel now"


def test_every_event_of_a_built_in_module_starts_at_zero():
    def strings(code):
        return set(re.findall(r'"(\w+)"', code))

    code = "".join(path.read_text() for crate in ("admin", "engine", "modules") for path in ROOT.glob(f"src/{crate}/src/**/*.rs"))
    calls = re.findall(r"\.count_(?:page_)?event\((.*?)\)[;,]", code, re.DOTALL)
    assert len(calls) > 30
    rows = [strings(row) for row in re.findall(r"(?:\.with_events\(|const EVENTS: .*? =)(.*?);", code, re.DOTALL)]
    modules = set(re.findall(r"^    (\w+): ", (ROOT / "src/modules/src/lib.rs").read_text(), re.MULTILINE))
    for names in map(strings, calls):
        assert any(names - modules <= row for row in rows), f"add {names} to the module's manifest"
