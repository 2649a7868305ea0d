"""The values that tune alerts, and the probe's objects."""

import json
import re
import subprocess
import tomllib

import pytest
from chart import CLUSTER, TRIAL, refusal, render
from harness import install


def with_rules(interval="30s", **rules):
    return TRIAL | {"telemetry": {"prometheus": {"interval": interval, "rules": {"enabled": True} | rules}}}


def alerts(objects):
    return {rule["alert"]: rule for group in objects["PrometheusRule/vesta"]["spec"]["groups"] for rule in group["rules"]}


@pytest.fixture(scope="module")
def defaults():
    return render(CLUSTER | with_rules())


def test_every_alert_can_be_tuned(defaults, tmp_path):
    text = 'Say "hi" to {{ $labels.pod }}\n---\n'
    changes = {"threshold": "0.25", "for": "1h30m", "severity": "page", "labels": {"tier": 1}, "annotations": {"summary": text}}
    objects = render(with_rules(alerts=dict.fromkeys(alerts(defaults), changes)))
    for name, before in alerts(defaults).items():
        comparison = re.fullmatch(r"(\(.*\) [<>=]+) [-0-9.]+", before["expr"])
        assert comparison, f"{name} must end with its threshold"
        assert alerts(objects)[name] == before | {
            "expr": f"{comparison[1]} 0.25",
            "for": "1h30m",
            "labels": before["labels"] | {"severity": "page", "tier": "1"},
            "annotations": before["annotations"] | {"summary": text},
        }
    (tmp_path / "rules.yaml").write_text(json.dumps(objects["PrometheusRule/vesta"]["spec"]))
    install("Prometheus")
    subprocess.run(["promtool", "check", "rules", tmp_path / "rules.yaml"], check=True)


def test_alerts_and_the_probe_can_be_switched_off(defaults):
    changes = {"VestaClockSkew": {"enabled": False}, "VestaPeerBacklog": {"threshold": 0}}
    objects = render(with_rules("1m30s", alerts=changes) | {"probe": {"enabled": False}})
    assert alerts(defaults).keys() - alerts(objects).keys() == {"VestaClockSkew", "VestaProbeAbsent"}
    assert alerts(objects)["VestaPeerBacklog"]["expr"].endswith("> 0")
    assert "[95s]" in alerts(objects)["VestaDown"]["expr"]
    assert "vesta-probe" not in str(objects)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        (with_rules(alerts={"VestaDwon": {"enabled": False}}), "there is no alert VestaDwon"),
        (with_rules(alerts={"VestaDown": {"treshold": 1}}), "treshold"),
        (with_rules(alerts={"VestaDown": {"threshold": "many"}}), "threshold"),
        (with_rules(alerts={"VestaDown": {"for": "5 minutes"}}), "for"),
        (TRIAL | {"probe": {"enabled": True}, "config": {"authentication": {"providers": ["ldap"]}}}, "probe.existingSecret"),
    ],
)
def test_mistakes_are_refused(values, message):
    assert message in refusal(values)


def test_alerts_ignore_other_releases_in_the_namespace(defaults):
    down = alerts(defaults)["VestaDown"]
    assert down["labels"] == {"severity": "critical", "namespace": "default", "release": "vesta"}
    pods = re.compile(re.search('pod=~"(.*?)"', down["expr"])[1])
    assert all(pods.fullmatch(it) for it in ("", "vesta-trial-0", "vesta-router-11", "vesta-manager-5d9c7b6f4-x2x7q"))
    assert not any(pods.fullmatch(it) for it in ("vesta-two-router-0", "my-vesta-router-0", "vesta-probe-trial-0"))


def test_probe_holds_only_its_password_and_reaches_only_the_client_port(defaults):
    pod = defaults["Deployment/vesta-probe"]["spec"]["template"]["spec"]
    assert not pod["automountServiceAccountToken"]
    assert [item["key"] for it in pod["volumes"] if "secret" in it for item in it["secret"]["items"]] == ["password", "tls.crt"]
    assert {port["port"] for rule in defaults["NetworkPolicy/vesta-probe"]["spec"]["egress"] for port in rule["ports"]} == {53, 5222}
    assert "probe_password_file" in tomllib.loads(defaults["ConfigMap/vesta-router"]["data"]["vesta.toml"])["administration"]
    assert "vesta-probe" not in str(defaults["Deployment/vesta-manager"])


def test_domain_without_stored_passwords_needs_an_existing_account():
    values = with_rules() | {"config": {"authentication": {"providers": ["oidc"], "oidc": {"issuer": "https://login.example"}}}}
    without = render(values)
    assert "Deployment/vesta-probe" not in without and "VestaProbeAbsent" not in alerts(without)
    objects = render(values | {"probe": {"existingSecret": "monitor", "oidc": {"clientId": "monitor"}}})
    arguments = objects["Deployment/vesta-probe"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert {"--user=$(PROBE_USER)", "--oidc-issuer=https://login.example"} <= set(arguments)
    assert "probe" not in objects["ConfigMap/vesta-trial"]["data"]["vesta.toml"]
    assert {"port": 443} in objects["NetworkPolicy/vesta-probe"]["spec"]["egress"][0]["ports"]


def test_probe_reaches_a_collector_that_is_set_in_config():
    objects = render(with_rules() | {"config": {"telemetry": {"otlp": "http://collector:4317"}}})
    assert {"port": 4317} in objects["NetworkPolicy/vesta-probe"]["spec"]["egress"][0]["ports"]


def test_managers_know_the_target_of_their_autoscaler(defaults):
    container = defaults["Deployment/vesta-manager"]["spec"]["template"]["spec"]["containers"][0]
    directory = next(it["mountPath"] for it in container["volumeMounts"] if it["name"] == "config")
    assert {"name": "AUTOSCALER_TARGETS_DIR", "value": directory} in container["env"]
    assert defaults["ConfigMap/vesta-manager"]["data"]["autoscaler-cpu"] == "70"
