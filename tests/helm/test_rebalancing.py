"""The values under `managers.rebalancing`."""

import tomllib

from chart import render


def table(**rebalancing):
    values = {"domain": "example.com", "postgresql": {"existingSecret": "database"}, "managers": {"rebalancing": rebalancing}}
    return tomllib.loads(render(values)["ConfigMap/vesta-manager"]["data"]["vesta.toml"]).get("rebalancing")


def test_rebalancing_is_on_by_default_and_can_be_tuned():
    assert table(tolerancePercent=0) == {"enabled": True, "delay": "30 s", "tolerance_percent": 0, "sessions_per_second": 100}


def test_disabled_rebalancing_adds_no_key_that_an_earlier_release_would_refuse():
    assert table(enabled=False) is None
