"""Trusted proxies, the first administrator, service accounts, the throw-away database, and the notes."""

import re
import tomllib

import pytest
from chart import CLUSTER, EXAMPLES, TRIAL, helm, pods, refusal, render

THROWAWAY = EXAMPLES["try-a-cluster"]
BALANCER, INGRESS, OFFICE = ["10.1.0.0/16"], ["10.2.0.0/16"], ["10.3.0.0/16"]


def config(objects, component):
    return tomllib.loads(objects[f"ConfigMap/vesta-{component}"]["data"]["vesta.toml"])


def trusted(settings, table):
    return settings.get(table, {}).get("trusted_proxies", settings.get("clients", {}).get("trusted_proxies", []))


def accounts(objects):
    return {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod["spec"].get("serviceAccountName") for pod in pods(objects).values()}


def notes(values):
    """The items of both lists, by their subjects."""
    result = helm("install", "vesta", "--dry-run=client", "--kubeconfig", "/dev/null", values=values)
    assert result.returncode == 0, result.stderr
    return dict(re.findall(r"^  - (.+?): (.*)", result.stdout.split("\nNOTES:\n")[1], re.MULTILINE))


@pytest.mark.parametrize(("base", "frontend", "backend"), [(TRIAL, "trial", "trial"), (CLUSTER, "manager", "router")])
@pytest.mark.parametrize(("service", "web", "console"), [(BALANCER, [], []), ([], INGRESS, []), (BALANCER, INGRESS, OFFICE)])
def test_each_listener_trusts_only_its_own_proxies(base, frontend, backend, service, web, console):
    given = {"service": service, "web": web, "console": console}
    objects = render(base | {name: {"trustedProxies": ranges} for name, ranges in given.items() if ranges})
    wanted = {"clients": service, "federation": service, "proxy": service, "web": web, "components": []}
    assert {table: trusted(config(objects, frontend), table) for table in wanted} == wanted
    assert trusted(config(objects, backend), "console") == (console or web)


def test_managers_do_not_get_the_first_administrators_password():
    objects = render(CLUSTER | {"firstAdmin": {"existingSecret": "initial-password"}})
    assert config(objects, "router")["administration"]["first_admin"] == "admin"
    assert "initial-password" in str(objects["StatefulSet/vesta-router"])
    assert "initial-password" not in str(objects["Deployment/vesta-manager"])


def test_annotations_reach_each_account_and_restart_its_pods():
    objects = render(CLUSTER | {"serviceAccount": {"annotations": {"role": "all"}, "components": {"manager": {"annotations": {"role": "own"}}}}})
    for component, role in {"router": "all", "migration": "all", "manager": "own"}.items():
        assert objects[f"ServiceAccount/{accounts(objects)[component]}"]["metadata"]["annotations"]["role"] == role
    assert "pre-install" in objects["ServiceAccount/vesta-migration"]["metadata"]["annotations"]["helm.sh/hook"]
    assert "checksum/service-account" in pods(objects)["Deployment/vesta-manager"]["metadata"]["annotations"]


def test_existing_account_gets_only_the_roles_of_its_pods():
    objects = render(CLUSTER | {"serviceAccount": {"existing": "mine"}, "routers": {"zoneAware": True}, "tests": {"deletePod": True}})
    assert {component for component, account in accounts(objects).items() if account == "mine"} == {"router", "manager", "migration"}
    assert "ServiceAccount/vesta-router" not in objects
    bound = {name for name, item in objects.items() if any(subject["name"] == "mine" for subject in item.get("subjects", []))}
    assert bound == {"RoleBinding/vesta-router", "ClusterRoleBinding/default-vesta-router"}


@pytest.mark.parametrize(
    ("values", "wanted"),
    [
        ({"s3": {"bucket": "b", "endpoint": "https://s3:9000"}}, {9000, 443}),
        ({"s3": {"bucket": "b", "endpoint": "https://s3:9000", "accessKeyId": "a", "existingSecret": "s"}}, {9000}),
        ({"config": {"files": {"s3_bucket": "b"}, "smtp": {"host": "mail", "security": "tls"}}}, {443, 465}),
    ],
)
def test_policy_allows_sts_and_the_services_in_config(values, wanted):
    rules = render(TRIAL | values)["NetworkPolicy/vesta-trial"]["spec"]["egress"]
    assert {port["port"] for rule in rules if "to" not in rule for port in rule["ports"]} == wanted | {53}


def test_throwaway_database_is_not_restarted_by_scaling_or_upgrades():
    changed = THROWAWAY | {"routers": {"replicas": 9}, "image": {"tag": "next"}}
    assert render(THROWAWAY)["StatefulSet/vesta-postgres"] == render(changed)["StatefulSet/vesta-postgres"]


def test_throwaway_database_excludes_another():
    assert "database of your own" in refusal(TRIAL | {"postgresql": {"throwaway": {"enabled": True}, "existingSecret": "mine"}})


def test_notes_name_what_is_off_and_its_value():
    items = notes(THROWAWAY)
    assert items["File uploads"] == "set s3.bucket and web.host."
    assert {"Throw-away database", "Scheduled backups", "Alerts", "Federation", "Calls across NAT"} <= set(items)
    assert "File uploads" not in notes(TRIAL)
    assert notes(TRIAL | {"service": {"type": "NodePort"}})["File uploads"] == "set web.host."


def test_notes_follow_config():
    keys = {
        "files": {"s3_bucket": "b"},
        "web": {"public_url": "https://chat.example.com"},
        "smtp": {"host": "mail"},
        "modules": {"external_services": {"services": ["stun:example.com"]}},
    }
    assert not {"File uploads", "Password resets by mail", "Calls across NAT"} & set(notes(CLUSTER | {"config": keys}))
    assert "File uploads" in notes(TRIAL | {"config": {"modules": {"upload": {"enabled": False}}}})


def test_production_example_leaves_nothing_off():
    assert notes(EXAMPLES["production"]) == {}


def test_notes_during_maintenance_name_no_stopped_pod():
    result = helm("install", "vesta", "--dry-run=client", "--kubeconfig", "/dev/null", values=CLUSTER | {"maintenance": True})
    text = result.stdout.split("\nNOTES:\n")[1]
    assert "deployment/vesta-tools" in text and "vesta-router-0" not in text
