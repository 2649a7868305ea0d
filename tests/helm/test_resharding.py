"""What a change of routers.shards does."""

import tomllib

import pytest
from chart import CLUSTER, refusal, render


def cluster_settings(values):
    return tomllib.loads(render(CLUSTER | values)["ConfigMap/vesta-router"]["data"]["vesta.toml"])["cluster"]


def test_routers_follow_the_value():
    settings = cluster_settings({"routers": {"shards": 128}})
    assert (settings["shards"], settings["auto_reshard"]) == (128, True)


def test_the_default_names_no_number_so_that_an_upgrade_cannot_reshard():
    assert "shards" not in cluster_settings({})


def test_a_change_restarts_the_routers_but_not_the_managers():
    before, after = render(CLUSTER), render(CLUSTER | {"routers": {"shards": 128}})
    assert before["StatefulSet/vesta-router"]["spec"]["template"] != after["StatefulSet/vesta-router"]["spec"]["template"]
    assert before["Deployment/vesta-manager"] == after["Deployment/vesta-manager"]


def test_following_can_be_turned_off():
    assert cluster_settings({"config": {"cluster": {"auto_reshard": False}}})["auto_reshard"] is False


def test_the_previous_image_gets_no_unknown_key():
    assert "auto_reshard" not in cluster_settings({"image": {"tag": "0.1.1"}})


@pytest.mark.parametrize("shards", [-1, 4097])
def test_a_number_out_of_range_is_refused(shards):
    assert "shards" in refusal(CLUSTER | {"routers": {"shards": shards}})
