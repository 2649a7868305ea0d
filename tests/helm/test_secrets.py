"""The Jobs that create Secrets inside the cluster."""

import json

import pytest
from chart import CLUSTER, EXAMPLES, TRIAL, helm, refusal, render


def job(objects, component="secrets"):
    (found,) = (item for name, item in objects.items() if name.startswith(f"Job/vesta-{component}-"))
    return found


def spec(objects):
    return json.loads(job(objects)["spec"]["template"]["spec"]["containers"][0]["args"][2])


@pytest.mark.parametrize("example", EXAMPLES)
def test_rendering_twice_gives_the_same_bytes(example):
    first, second = (helm("template", "vesta", "--kube-version", "1.34.0", values=EXAMPLES[example]).stdout for _ in range(2))
    assert first and first == second


def test_jobs_may_read_only_their_own_secrets():
    objects = render(CLUSTER | {"extraDomains": [{"domain": "example.org"}]})
    assert sorted(spec(objects)["domains"].values()) == ["example.com", "example.org"]
    marker = (["configmaps"], ["get"], ["vesta-secrets-marker"])
    for role, further_rules, hidden in (("Role/vesta-secrets", [marker], []), ("Role/vesta-certificates", [], ["vesta-secrets-key"])):
        assert [(rule["resources"], rule["verbs"], rule.get("resourceNames")) for rule in objects[role]["rules"]] == [
            (["secrets"], ["create"], None),
            (["secrets"], ["get", "list", "update"], sorted(spec(objects)["metadata"].keys() - hidden)),
            (["pods"], ["list"], None),
            *further_rules,
        ]


def test_own_certificates_need_no_job():
    objects = render(TRIAL | {"tls": {"mode": "existingSecret", "existingSecret": "own"}, "internalTls": {"mode": "certManager"}})
    assert not [name for name in objects if "/vesta-secrets" in name or "/vesta-certificates" in name]


def test_changed_job_gets_another_name():
    override = {"Job/vesta-secrets": {"merge": {"spec": {"template": {"spec": {"runtimeClassName": "gvisor"}}}}}}
    changes = [{}, {"image": {"tag": "next"}}, {"internalTls": {"rotation": 1}}, {"overrides": override}]
    assert len({job(render(TRIAL | change))["metadata"]["name"] for change in changes}) == len(changes)


def test_overrides_reach_a_secret_that_is_not_rendered():
    override = {"merge": {"metadata": {"labels": {"a": "b"}}}, "patch": [{"op": "add", "path": "/metadata/annotations/c", "value": "d"}]}
    metadata = spec(render(TRIAL | {"overrides": {"Secret/vesta-ca": override}}))["metadata"]["vesta-ca"]
    assert (metadata["labels"]["a"], metadata["annotations"]["c"]) == ("b", "d")
    assert "there is no object" in refusal(TRIAL | {"overrides": {"Secret/vesta-other": override}})


def given(*names):
    data = {"ca.crt": "YQ==", "tls.crt": "Yg==", "tls.key": "Yw=="}
    return {"overrides": {f"Secret/vesta-{name}": {"merge": {"data": data}} for name in names}}


def test_secrets_with_data_from_overrides_are_rendered_and_not_generated():
    objects = render(TRIAL | given("tls-a379a6f6"))
    assert objects["Secret/vesta-tls-a379a6f6"]["data"]["tls.key"] == "Yw=="
    assert "vesta-tls-a379a6f6" not in str(spec(objects))

    objects = render(TRIAL | given("ca", "session-router-tls", "administrator-tls"))
    assert objects["Secret/vesta-session-router-tls"]["data"]["ca.crt"] == "YQ=="
    assert list(spec(objects)["metadata"]) == ["vesta-tls-a379a6f6"]
    assert "vesta-connection-manager-tls" in refusal(CLUSTER | given("session-router-tls", "administrator-tls"))


def test_first_hook_needs_no_sidecar_and_no_object_of_the_release():
    extras = {"extraEnvFrom": [{"configMapRef": {"name": "later"}}], "extraVolumes": [{"name": "v", "configMap": {"name": "later"}}]}
    pod = job(render(TRIAL | {"pods": extras}))["spec"]["template"]
    assert "later" not in str(pod)
    assert pod["metadata"]["labels"]["sidecar.istio.io/inject"] == "false"
    assert pod["metadata"]["annotations"]["linkerd.io/inject"] == "disabled"


def test_jobs_may_ask_every_server_for_its_certificates():
    objects = render(CLUSTER | {"internalTls": {"caGeneration": 1}, "networkPolicy": {"metricsFrom": []}})
    for server in ("router", "manager"):
        rules = [rule for rule in objects[f"NetworkPolicy/vesta-{server}"]["spec"]["ingress"] if {"port": "http"} in rule["ports"]]
        allowed = [peer["podSelector"]["matchLabels"] for rule in rules for peer in rule["from"]]
        for component in ("secrets", "certificates"):
            labels = job(objects, component)["spec"]["template"]["metadata"]["labels"]
            assert any(selector.items() <= labels.items() for selector in allowed)


@pytest.mark.parametrize("given", ["", "own-key"])
def test_routers_but_not_managers_get_the_key_of_the_stored_secrets(given):
    objects = render(CLUSTER | {"secretsKey": {"existingSecret": given}})
    assert ("vesta-secrets-key" in spec(objects)["passwords"]) == (not given)
    assert f'"{given or "vesta-secrets-key"}"' in json.dumps(objects["StatefulSet/vesta-router"])
    assert "/etc/vesta/secrets-key/password" in objects["ConfigMap/vesta-router"]["data"]["vesta.toml"]
    assert "secrets-key" not in json.dumps(objects["Deployment/vesta-manager"])
