"""Runs the containers of the preflight Job as processes, with their volumes as directories."""

import re
import subprocess

import pytest
import yaml
from app_secrets import app_secrets
from chart import CLUSTER, EXAMPLES, ROOT, TRIAL, render
from vesta_process import BINARY

DATABASE = {"database": {"uri": "postgres://vesta@localhost/vesta"}}
LDAP = {"urls": ["ldaps://dc.example.com"], "bind_dn": "cn=vesta", "base_dn": "dc=example"}
OIDC = {"issuer": "https://id.example.com", "client_id": "vesta"}
ALL_SECRETS = {
    "authentication": {f"{name}Secret": "later" for name in ("ldap", "ldapCa", "oidc", "oidcCa", "clientCa", "kerberos")},
    "accountPages": {"logoSecret": "later"},
    "console": {"openfire": {"existingSecret": "later"}, "https": {"enabled": True, "existingSecret": "later"}},
    "smtp": {"host": "mail.example.com", "from": "a@example.com", "caSecret": "later"},
    "telemetry": {"otlp": {"endpoint": "http://collector:4317", "headersSecret": "later"}},
    "config": {"authentication": {"providers": ["ldap", "oidc", "certificate", "kerberos"], "ldap": LDAP, "oidc": OIDC}},
}
APP_CAS = {
    "tokens": {"jwksUrl": "https://localhost/keys", "caSecret": "later"},
    "push": [{"name": "chat", "fcm": {"existingSecret": "later", "caSecret": "later"}}],
}
FIRST_INSTALLS = EXAMPLES | {
    "all-secrets": TRIAL | ALL_SECRETS,
    "app-key-set": TRIAL | {"apps": {"tokens": {"keySetSecret": "later"}}},
    "app-cas": TRIAL | {"apps": APP_CAS},
    "ldap-ca": TRIAL | {"authentication": {"ldapCaSecret": "later"}, "config": {"authentication": {"providers": ["ldap"], "ldap": LDAP | {"bind_dn": None}}}},
    "oidc-ca": TRIAL | {"authentication": {"oidcCaSecret": "later"}, "config": {"authentication": {"providers": ["oidc"], "oidc": OIDC}}},
}


def files_of(volume, pod, secrets, installed):
    if "projected" in volume:
        (item,) = volume["projected"]["sources"][0]["downwardAPI"]["items"]
        text = pod["metadata"]["annotations"][item["fieldRef"]["fieldPath"].split("'")[1]]
        return {item["path"]: text} | installed
    source = volume["secret"]
    assert source["optional"]
    data = secrets.get(source["secretName"], {})
    return {item["path"]: data[item["key"]] for item in source["items"] if item["key"] in data} if "items" in source else data


@pytest.fixture
def errors(tmp_path_factory):
    """Runs the Job, and returns the output of the containers that fail."""

    def run_container(container, volumes):
        root = tmp_path_factory.mktemp("container")

        def local(text):
            return re.sub("/etc/vesta/|/preflight/", lambda path: f"{root}{path[0]}", text)

        for mount in container["volumeMounts"]:
            directory = root / mount["mountPath"][1:]
            (directory / "..data").mkdir(parents=True)
            for name, text in volumes[mount["name"]].items():
                (directory / name).write_text(local(text))
        environment = {it["name"]: local(it["value"]) for it in container["env"] if "value" in it}
        command = [BINARY, *map(local, container["args"])]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        return f"{container['name']}: {result.stderr}" if result.returncode else ""

    def run(values, secrets=DATABASE, is_installed=True, config_map=None):
        installed = config_map or ({"vesta.toml": ""} if is_installed else {})
        (pod,) = [it["spec"]["template"] for name, it in render(values).items() if name.startswith("Job/vesta-preflight")]
        volumes = {volume["name"]: files_of(volume, pod, secrets, installed) for volume in pod["spec"]["volumes"]}
        return "".join(run_container(container, volumes) for container in pod["spec"]["containers"])

    return run


@pytest.mark.parametrize("name", FIRST_INSTALLS)
def test_a_first_install_needs_no_secret_yet(errors, name):
    assert errors(FIRST_INSTALLS[name] | {"firstAdmin": {}}, secrets={}, is_installed=False) == ""


WRONG_VARIABLE = {"op": "add", "path": "/spec/template/spec/containers/0/env/-", "value": {"name": "VESTA_THREADS", "value": "x"}}


@pytest.mark.parametrize(
    ("values", "cause"),
    [
        ({"config": {"clients": {"resume_timeout": 300}}}, "clients.resume_timeout"),
        ({"config": {"console": {"http": ":5280"}}}, "cluster.listen listens on port 5280"),
        ({"config": {"smtp": {"host": "a", "from": "a@example.com", "ca": "/nowhere/ca"}}}, "/nowhere/ca"),
        ({"config": {"redis": {"url": "http://redis"}}}, "redis.url"),
        ({"telemetry": {"logLevel": "vesta=loud"}}, "telemetry.log"),
        ({"postgresql": {"existingSecret": "database", "urlKey": "url"}}, 'Secret database is missing, or has no key "url"'),
        ({"pods": {"extraEnvFrom": [{"secretRef": {"name": "absent"}}]}}, "Secret absent is missing"),
        ({"overrides": {"Deployment/vesta-manager": {"patch": [WRONG_VARIABLE]}}}, "threads"),
    ],
)
def test_an_upgrade_fails_with_the_cause(errors, values, cause):
    assert cause in errors(CLUSTER | values)


def test_an_upgrade_may_bring_its_own_secrets_and_injected_files(errors):
    values = {
        "redis": {"existingSecret": "redis"},
        "extraObjects": [{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "redis"}}],
        "turn": {"services": ["turn:a"], "existingSecret": "of-parent-chart"},
        "config": {"storage": {"password_file": "/injected/password"}, "limits": {"connections_per_second": "0.5"}},
        "preflight": {"skip": ["of-parent-chart", "/injected"]},
        "s3": {"bucket": "files", "region": "eu-west-1"},
        "tls": {"mode": "certManager", "issuerRef": {"name": "acme"}},
    }
    assert errors(CLUSTER | values) == ""


def test_the_first_administrators_secret_must_exist_until_the_release_has_it(errors):
    values = TRIAL | {"firstAdmin": {"existingSecret": "admin"}}
    assert "Secret admin is missing" in errors(values, is_installed=False)
    assert 'no key "password"' in errors(values, {"admin": {"pasword": "a long password"}})
    assert errors(values, {"admin": {"password": "a long password"}}) == ""
    assert errors(values | {"maintenance": True}, is_installed=False) == ""
    installed = render(values)["ConfigMap/vesta-trial"]["data"]
    assert errors(values, config_map=installed) == ""
    assert "Secret admni is missing" in errors(TRIAL | {"firstAdmin": {"existingSecret": "admni"}}, config_map=installed)


@pytest.mark.parametrize("base", [TRIAL, CLUSTER], ids=["trial", "cluster"])
def test_every_role_accepts_the_manuals_app_values_with_its_own_mounts(errors, base):
    values = yaml.safe_load(re.search(r"```yaml\n(.*?)```", (ROOT / "docs/apps/kubernetes.md").read_text(), re.DOTALL)[1])
    assert errors(base | values, DATABASE | app_secrets()) == ""


@pytest.mark.parametrize(
    ("secret", "key", "cause"),
    [("push-keys", "apns.p8", "apns.private_key"), ("app-tokens", "secret", "32 bytes")],
)
def test_an_unusable_app_key_stops_the_upgrade(errors, secret, key, cause):
    found = errors(EXAMPLES["chat-in-an-app"], DATABASE | app_secrets() | {secret: app_secrets()[secret] | {key: "hush"}})
    assert cause in found and "hush" not in found and "manager:" not in found
