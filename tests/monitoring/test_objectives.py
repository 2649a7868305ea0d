"""Critical alerts fire within two minutes of an outage, and only for faults that users notice."""

import json
from itertools import accumulate

import pytest
from generate import MONITORING
from objectives import OBJECTIVES
from test_alerts import promtool
from test_availability import firing

# Samples are 30 s apart, so the fault begins at 600 s.
HEALTHY = [0] * 20
EVER_CRITICAL = 'max_over_time(ALERTS{alertstate="firing",severity="critical",alertname!~"VestaDown|VestaNo.*"}[1h])'


def series(name, events, bad):
    """The counters for `events` in each interval, and a list of how many of them are bad."""
    every, good = [events] * len(bad), [events - it for it in bad]
    counters = {
        "MessageFailure": {'stanzas_total{direction="in",kind="message"}': every, "failed_messages_total": bad},
        "LoginFailure": {'logins_total{outcome="bound"}': good, 'logins_total{outcome="temporary-auth-failure"}': bad},
        "MessageDelay": {"ack_duration_seconds_count": every, 'ack_duration_seconds_bucket{le="5.0"}': good},
        "LoginDelay": {"login_duration_seconds_count": every, 'login_duration_seconds_bucket{le="5"}': good},
    }
    return {f"xmpp_server_{key}": " ".join(map(str, accumulate(values, initial=0))) for key, values in counters[name].items()}


def check(directory, *cases):
    tests = [
        {"interval": "30s", "input_series": [{"series": name, "values": it} for name, it in inputs.items()], "promql_expr_test": expected}
        for inputs, *expected in cases
    ]
    document = {"rule_files": [str(MONITORING / "alerts.yaml")], "evaluation_interval": "15s", "tests": tests}
    (directory / "test.yaml").write_text(json.dumps(document))
    promtool("test", "rules", directory / "test.yaml")


@pytest.mark.parametrize("objective", OBJECTIVES, ids=lambda it: it.name)
def test_burn_rates(objective, tmp_path):
    name, burning = objective.name, 'ALERTS{alertstate="firing",alertname=~".*Burn"}'
    outage = series(name, 10, HEALTHY + [10] * 4 + HEALTHY)
    failover = series(name, 1000, [*HEALTHY, 100, *HEALTHY])
    quiet = series(name, 1, [*HEALTHY, 1, *HEALTHY])
    lasting = series(name, 1000, [int(8000 * objective.budget)] * 40)
    check(
        tmp_path,
        (outage, firing(690, [f"Vesta{name}FastBurn"], burning), firing(900, [], burning)),
        (failover, firing(800, [], EVER_CRITICAL)),
        (quiet, firing(800, [], EVER_CRITICAL)),
        (lasting, firing(1100, [f"Vesta{name}SlowBurn"], burning)),
    )


def test_isolated_nodes_without_users_raise_no_critical_alert(tmp_path):
    routers = {"ready": (1, 0), "cluster_leaderless_shards": (0, 8), "database_up": (1, 0), "router_led_shards": (8, 0)}
    inputs = {f'vesta_{name}{{instance="{node}"}}': f"{it}x10" for name, values in routers.items() for node, it in enumerate(values)}
    inputs |= {"vesta_uplink_unreachable_shards": "8x10", "xmpp_session_active": "0x10"}
    check(tmp_path, (inputs, firing(300, [], EVER_CRITICAL)))
