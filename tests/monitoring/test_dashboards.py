"""The values that dashboard panels show."""

import json
import re

import pytest
import yaml
from generate import MONITORING
from test_alerts import promtool

ACME = {'vesta_certificate_expiry_timestamp_seconds{kind="host",domain="a"}': 500000}
FRESH = {'vesta_acme_fresh_expiry_timestamp_seconds{domain="a"}': 500000}
NODE = {'vesta_certificate_expiry_timestamp_seconds{kind="node"}': 9000000}


@pytest.mark.parametrize(("series", "seconds"), [(ACME | FRESH, float("inf")), (ACME | FRESH | NODE, 9000000), (ACME | NODE, 500000)])
def test_expiry_counts_an_acme_certificate_only_once_its_renewal_is_due(series, seconds, tmp_path):
    panels = json.loads((MONITORING / "dashboards/overview.json").read_text())["panels"]
    query = next(it for it in panels if it["title"] == "First certificate expiry")["targets"][0]["expr"]
    for variable in ("$namespace", "$job", "$instance"):
        query = query.replace(variable, ".*")
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": str(value)} for name, value in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "0m", "exp_samples": [{"labels": "{}", "value": seconds}]}],
    }
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"tests": [case]}))
    promtool("test", "rules", tmp_path / "test.yaml")


def test_dashboards_have_rows_descriptions_and_pod_names():
    for path in MONITORING.glob("dashboards/*.json"):
        panels = json.loads(path.read_text())["panels"]
        assert panels[0]["type"] == "row"
        for panel in (it for it in panels if it["type"] != "row"):
            assert panel["description"], panel["title"]
            assert all("instance" not in it["legendFormat"] for it in panel["targets"])


def test_overview_of_a_quiet_server_is_green_soon_after_an_outage(tmp_path):
    panels = json.loads((MONITORING / "dashboards/overview.json").read_text())["panels"]
    queries = {it["title"]: re.sub(r"\$\w+", ".*", re.sub(r"\$__\w+", "1h", it["targets"][0]["expr"])) for it in panels if "targets" in it}
    counters = [
        'xmpp_server_logins_total{outcome="temporary-auth-failure"}',
        'xmpp_server_stanza_errors_total{condition="resource-constraint"}',
        'xmpp_server_delivery_duration_seconds_bucket{le="+Inf"}',
        "vesta_queue_dropped_total",
    ]
    gauges = ["vesta_ready", 'vesta_build_info{role="all"}', 'vesta_capacity_utilization_ratio{resource="cpu"}']
    series = dict.fromkeys(counters, "0 50x10") | dict.fromkeys(gauges, "1x11")
    expected = {"Login success": 1, "Server errors": 0, "Delivery p99": 0, "Queue drops": 0, "Routers": 1}
    case = {
        "interval": "30s",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {"expr": f"sum({queries[title]})", "eval_time": "3m", "exp_samples": [{"labels": "{}", "value": value}]}
            for title, value in expected.items()
        ],
    }
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"tests": [case]}))
    promtool("test", "rules", tmp_path / "test.yaml")
