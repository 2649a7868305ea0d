"""Reused values, the types that `--set` gives, and the Job that prepares an upgrade."""

import json
import shutil
import tomllib

import chart
import pytest
import yaml
from chart import CHART, CLUSTER, TRIAL, helm, refusal, render

DEFAULTS = yaml.safe_load((CHART / "files/defaults.yaml").read_text())


def manifests(values, *settings):
    result = helm("template", "vesta", "--kube-version", "1.34.0", *(f"--set={it}" for it in settings), values=values)
    assert result.returncode == 0, result.stderr
    return result.stdout


def settings_for(path, value):
    """The arguments of `--set` for each scalar in a value."""
    if isinstance(value, dict):
        return [it for key, item in value.items() for it in settings_for(path + "." + key.replace(".", r"\."), item)]
    if isinstance(value, list):
        return [it for index, item in enumerate(value) for it in settings_for(f"{path}[{index}]", item)]
    return [path + "=" + (value.replace(",", r"\,") if isinstance(value, str) else json.dumps(value))]


def test_values_reused_from_the_first_chart_get_the_newer_defaults_and_nulls_stay(tmp_path, monkeypatch):
    nulls = CLUSTER | {"pods": {"securityContext": {"runAsUser": None}, "dnsConfig": None}, "preflight": {"skip": None}}
    expected = [manifests(values) for values in (TRIAL, CLUSTER, nulls)]
    for default in ("runAsUser", "ndots", "/vault/secrets"):
        assert default in expected[1] and default not in expected[2]

    # `--reuse-values` replaces the chart's defaults.
    old = {}
    for path, value in DEFAULTS.items():
        if value["since"] == "0.1.1":
            *sections, key = path.split(".")
            table = old
            for section in sections:
                table = table.setdefault(section, {})
            table[key] = value["default"]
    monkeypatch.setattr(chart, "CHART", shutil.copytree(CHART, tmp_path / "vesta"))
    (tmp_path / "vesta/values.yaml").write_text(json.dumps(old))
    assert [manifests(values) for values in (TRIAL, CLUSTER, nulls)] == expected


def test_every_default_can_be_given_with_set():
    defaults = [it for path, value in DEFAULTS.items() for it in settings_for(path, value["default"])]
    chosen = ["domain=example.com", "postgresql.existingSecret=database", "telemetry.otlp.endpoint=http://a", "telemetry.dashboards.enabled=true"]
    assert manifests({}, *defaults, *chosen) == manifests({}, *chosen)


def test_set_gives_fractions_and_text_made_of_digits():
    values = {
        "telemetry": {"otlp": {"endpoint": "http://a", "traceRatio": 0.02}},
        "postgresql": {"existingSecret": "1", "host": "db", "database": "20240101"},
        "commonLabels": {"cost-centre": "4711"},
        "pods": {"annotations": {"prometheus.io/scrape": "true"}, "extraEnv": [{"name": "VESTA_THREADS", "value": "2"}]},
        "routers": {"scheduling": {"nodeSelector": {"ssd": "true"}, "tolerations": [{"key": "tier", "value": "1"}]}},
        "config": {"authentication": {"oidc": {"client_id": "123456789012345678"}}},
    }
    assert manifests(TRIAL, *(it for key, value in values.items() for it in settings_for(key, value))) == manifests(TRIAL | values)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"telemetry": {"otlp": {"traceRatio": "1.5"}}}, "traceRatio must be at most 1"),
        ({"telemetry": {"otlp": {"traceRatio": "half"}}}, "traceRatio"),
        ({"config": {"authentication": {"oidc": {"client_id": 123456789012345678}}}}, "--set-string"),
        ({"config": {"limits": {"conections_per_second": 5}}}, "Did you mean connections_per_second?"),
        ({"config": {"limits.connections": 5}}, "nested keys"),
        ({"config": {"limits": {"connections": "many"}}}, "config.limits.connections must be a number"),
        ({"config": {"plugins": {"webhooks": [{"urll": "x"}]}}}, "config.plugins.webhooks.urll"),
        ({"extraDomains": [{"domain": "b.example", "modules": {"mucc": {}}}]}, "modules.mucc"),
        ({"pods": {"extraEnv": [{"name": "VESTA_THREDS", "value": "1"}]}}, "VESTA_THREDS"),
    ],
)
def test_a_wrong_setting_does_not_render(values, message):
    assert message in refusal(TRIAL | values)


def test_former_names_extensions_and_keys_of_other_images_render():
    config = {"limits": {"ban": "1 h", "removed": None}, "extensions": {"mine": {"any": "x"}}}
    rendered = tomllib.loads(render(TRIAL | {"config": config})["ConfigMap/vesta-trial"]["data"]["vesta.toml"])
    assert (rendered["limits"], rendered["extensions"]) == ({"ban": "1 h"}, config["extensions"])
    assert "future" in manifests(TRIAL, "config.future=1", "preflight.checkKeys=false")


def test_the_prepare_job_may_change_only_the_releases_own_objects():
    keda = {"managers": {"autoscaling": {"kedaPrometheusUrl": "http://prometheus", "targetConnections": 1}}}
    rules = render(CLUSTER | keda)["Role/vesta-prepare"]["rules"]
    assert {rule["resources"][0]: rule["resourceNames"] for rule in rules} == {
        "deployments": ["vesta-manager"],
        "statefulsets": ["vesta-router", "vesta-router-check"],
        "persistentvolumeclaims": [f"data-vesta-router-{ordinal}" for ordinal in range(3)],
        "horizontalpodautoscalers": ["vesta-manager"],
    }
    rules = render(TRIAL | {"trial": {"persistence": {"enabled": False}}})["Role/vesta-prepare"]["rules"]
    assert [rule["resourceNames"] for rule in rules] == [["vesta-trial"]]


def test_jobs_run_in_order_and_overrides_reach_the_migration_by_its_released_name():
    objects = render(CLUSTER | {"overrides": {"Job/vesta-migration": {"merge": {"spec": {"backoffLimit": 9}}}}})
    jobs = {it["metadata"]["labels"]["app.kubernetes.io/component"]: it for it in objects.values() if it["kind"] == "Job"}
    order = sorted(jobs, key=lambda name: int(jobs[name]["metadata"]["annotations"]["helm.sh/hook-weight"]))
    assert order == ["preflight", "secrets", "migration", "prepare"] and jobs["migration"]["spec"]["backoffLimit"] == 9


def test_values_that_pin_the_previous_image_use_none_of_the_newer_commands_and_keys():
    values = CLUSTER | {"image": {"tag": "0.1.1"}, "web": {"trustedProxies": ["192.0.2.0/24"]}, "telemetry": {"otlp": {"endpoint": "http://a"}}}
    objects = render(values)
    commands = {pod["spec"]["containers"][0]["args"][0] for pod in chart.pods(objects).values()}
    assert not commands & {"config", "kubernetes", "probe"}
    assert "Secret/vesta-connection-manager-tls" in objects and "CronJob/vesta-certificates" not in objects
    manager = tomllib.loads(objects["ConfigMap/vesta-manager"]["data"]["vesta.toml"])
    assert "rebalancing" not in manager and "trusted_proxies" not in manager["web"]
    assert manager["clients"]["trusted_proxies"] == ["192.0.2.0/24"]
    assert "backup.enabled needs Vesta 0.1.2" in refusal(values | {"backup": {"enabled": True}})


def test_the_previous_image_gets_the_keys_from_overrides():
    names = [f"Secret/vesta-{role}-tls" for role in ("session-router", "administrator")]
    overrides = {name: {"merge": {"data": {"tls.key": "Yw=="}}} for name in names}
    objects = render(TRIAL | {"image": {"version": "0.1.1"}, "overrides": overrides})
    assert [objects[name]["data"]["tls.key"] for name in names] == ["Yw==", "Yw=="]
