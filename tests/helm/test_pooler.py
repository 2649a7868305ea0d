"""A connection pooler in transaction mode."""

import json
import tomllib

from chart import CLUSTER, render


def test_pool_mode_reaches_the_routers_and_the_migration():
    objects = render(CLUSTER | {"postgresql": CLUSTER["postgresql"] | {"poolMode": "transaction"}})
    assert tomllib.loads(objects["ConfigMap/vesta-router"]["data"]["vesta.toml"])["storage"]["pool_mode"] == "transaction"
    jobs = {it["metadata"]["labels"]["app.kubernetes.io/component"]: it for it in objects.values() if it["kind"] == "Job"}
    (container,) = jobs["migration"]["spec"]["template"]["spec"]["containers"]
    assert {"name": "VESTA_STORAGE_POOL_MODE", "value": "transaction"} in container["env"]


def test_default_pool_mode_is_omitted_for_earlier_images():
    assert "pool_mode" not in json.dumps(render(CLUSTER)).lower()
