"""Several database hosts, and read replicas."""

import tomllib

from chart import CLUSTER, refusal, render, secret_holders


def database(**values):
    return CLUSTER | {"postgresql": {"existingSecret": "db"} | values}


def storage(objects):
    return tomllib.loads(objects["ConfigMap/vesta-router"]["data"]["vesta.toml"])["storage"]


def test_each_host_gets_a_port_that_the_network_policy_allows():
    objects = render(database(host="a, b:5433,fd00::1", port=6000, readReplicas={"host": "[fd00::2]:5434"}))
    assert storage(objects)["url"] == "postgres://vesta@a:6000,b:5433,[fd00::1]:6000/vesta?sslmode=verify-full"
    assert storage(objects)["replica_url"].startswith("postgres://vesta@[fd00::2]:5434/vesta?sslmode=verify-full")
    ports = {rule["port"] for rule in objects["NetworkPolicy/vesta-router"]["spec"]["egress"][0]["ports"]}
    assert ports >= {6000, 5433, 5434} and 1 not in ports


def test_replica_url_comes_from_a_secret():
    objects = render(database(readReplicas={"existingSecret": "standbys"}))
    assert storage(objects)["replica_url_file"] == "/etc/vesta/postgresql-replicas/url"
    assert secret_holders(objects, "standbys") == ["StatefulSet/vesta-router"]
    assert "needs postgresql.host" in refusal(database(readReplicas={"host": "b"}))
