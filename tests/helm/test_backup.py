"""Scheduled backups and maintenance."""

import tomllib

import pytest
from chart import CLUSTER, TRIAL, refusal, render

BACKUP = {"backup": {"enabled": True}}
S3 = {"s3": {"bucket": "files", "endpoint": "http://minio:9000", "accessKeyId": "id", "existingSecret": "s3"}}


def job(objects):
    return objects["CronJob/vesta-backup"]["spec"]["jobTemplate"]["spec"]["template"]


def sources(pod, kind, key):
    return {volume[kind][key] for volume in pod["spec"]["volumes"] if kind in volume}


@pytest.mark.parametrize(("values", "holder"), [(TRIAL, "StatefulSet/vesta-trial"), (CLUSTER, "Deployment/vesta-tools")])
def test_the_job_runs_beside_the_pod_that_holds_its_claim(values, holder):
    objects = render(values | BACKUP)
    (term,) = job(objects)["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert term["labelSelector"] == objects[holder]["spec"]["selector"]
    for pod in (job(objects), objects[holder]["spec"]["template"]):
        assert "vesta-backups" in sources(pod, "persistentVolumeClaim", "claimName")
    assert objects["PersistentVolumeClaim/vesta-backups"]["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"


def test_an_existing_claim_is_not_created():
    objects = render(CLUSTER | {"backup": {"enabled": True, "persistence": {"existingClaim": "mine"}}})
    assert sources(job(objects), "persistentVolumeClaim", "claimName") == {"mine"}
    assert not [name for name in objects if name.startswith("PersistentVolumeClaim")]


def test_the_job_reaches_the_database_and_the_buckets():
    objects = render(CLUSTER | S3 | {"backup": {"enabled": True, "bucket": "backups/chat"}})
    assert "s3://backups/chat" in job(objects)["spec"]["containers"][0]["args"]
    assert "--allow-missing-files" not in str(job(objects))
    assert sources(job(objects), "secret", "secretName") == {"database", "s3", "vesta-secrets-key"}
    assert "s3_secret_file" in tomllib.loads(objects["ConfigMap/vesta-backup"]["data"]["vesta.toml"])["files"]
    assert "s3_secret_file" not in str(objects["ConfigMap/vesta-router"])
    policy = objects["NetworkPolicy/vesta-backup"]["spec"]
    assert policy["podSelector"]["matchLabels"].items() <= job(objects)["metadata"]["labels"].items()
    assert {it["port"] for it in policy["egress"][0]["ports"]} == {53, 5432, 6432, 9000}


def test_maintenance_stops_the_servers_and_uses_the_owner_of_the_schema():
    database = {"postgresql": {"existingSecret": "database", "migration": {"existingSecret": "owner"}}}
    overrides = {"overrides": {"Deployment/vesta-manager": {"merge": {"spec": {"minReadySeconds": 5}}}}}
    objects = render(TRIAL | BACKUP | database | overrides | {"maintenance": True})
    assert objects["StatefulSet/vesta-router"]["spec"]["replicas"] == 0
    assert objects["CronJob/vesta-backup"]["spec"]["suspend"]
    assert [it for it in objects if it.startswith(("Deployment", "Job/vesta-migration"))] == ["Deployment/vesta-tools"]
    tools = objects["Deployment/vesta-tools"]["spec"]["template"]
    assert sources(tools, "secret", "secretName") == {"owner", "vesta-secrets-key"}


@pytest.mark.parametrize("enabled", [False, True])
def test_the_alert_needs_a_schedule(enabled):
    objects = render(TRIAL | {"backup": {"enabled": enabled}, "telemetry": {"prometheus": {"rules": {"enabled": True}}}})
    assert ("VestaBackupOverdue" in str(objects["PrometheusRule/vesta"])) == enabled


def test_values_that_would_lose_data_are_refused():
    assert "trial.persistence" in refusal(TRIAL | {"maintenance": True, "trial": {"persistence": {"enabled": False}}})
    assert "another bucket" in refusal(TRIAL | S3 | {"backup": {"enabled": True, "bucket": "files/backups"}})


@pytest.mark.parametrize(("values", "readers"), [(TRIAL, ["backup", "trial"]), (CLUSTER, ["backup"])])
def test_a_backup_bucket_needs_no_bucket_for_uploads(values, readers):
    objects = render(values | {"s3": S3["s3"] | {"bucket": ""}, "backup": {"enabled": True, "bucket": "backups"}})
    assert "s3" in sources(job(objects), "secret", "secretName")
    for name in readers:
        files = tomllib.loads(objects[f"ConfigMap/vesta-{name}"]["data"]["vesta.toml"])["files"]
        assert set(files) == {"s3_endpoint", "s3_access_key_id", "s3_secret_file"}
        assert "9000" in str(objects[f"NetworkPolicy/vesta-{name}"]["spec"]["egress"])
    assert "/etc/vesta/s3" not in str([it for name, it in objects.items() if name.endswith(("-manager", "-router"))])
