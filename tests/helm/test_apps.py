"""The values for chat inside an app: push, tokens, subscriptions, the inbox and the back end."""

import json
import tomllib

import pytest
from app_secrets import app_secrets
from chart import EXAMPLES, TRIAL, refusal, render, secret_holders

EXAMPLE = EXAMPLES["chat-in-an-app"]
SECRET = {"existingSecret": "push-keys"}
APP = {"name": "chat", "fcm": SECRET}
TOKENS = {"apps": {"tokens": {"existingSecret": "app-tokens"}}}


def config(objects, component):
    return tomllib.loads(objects[f"ConfigMap/vesta-{component}"]["data"]["vesta.toml"])


def egress_ports(objects, component):
    return {it["port"] for it in objects[f"NetworkPolicy/vesta-{component}"]["spec"]["egress"][0]["ports"]}


def test_everything_is_off_by_default():
    objects = render(TRIAL)
    assert not config(objects, "trial").keys() & {"push", "modules", "authentication", "plugins"}
    assert egress_ports(objects, "trial") == {53}


def test_both_roles_know_the_features_but_only_routers_get_keys_and_traffic():
    objects = render(EXAMPLE)
    router, manager = config(objects, "router"), config(objects, "manager")
    assert router["push"] == manager["push"]
    assert router["modules"] == manager["modules"] == {name: {"enabled": True} for name in ("back_end", "inbox", "mucsub")}
    assert router["authentication"]["providers"] == manager["authentication"]["providers"] == ["internal", "jwt"]
    for name in app_secrets():
        assert secret_holders(objects, name) == ["StatefulSet/vesta-router"]
    assert {443, 8080} <= egress_ports(objects, "router") and egress_ports(objects, "manager") == {53}
    console = objects["NetworkPolicy/vesta-router"]["spec"]["ingress"][0]
    assert console["from"] == EXAMPLE["networkPolicy"]["consoleFrom"] + EXAMPLE["apps"]["backEnd"]["from"]


@pytest.mark.parametrize(
    ("values", "ports"),
    [
        ({"apps": {"push": [APP | {"fcm": SECRET | {"url": "https://relay.example.com:2197"}}]}}, {443, 2197}),
        ({"config": {"push": {"apps": [{"name": "own"}]}}}, {443}),
        ({"apps": {"tokens": {"jwksUrl": "https://[2001:db8::1]:8444/keys"}, "egressPorts": [3000]}}, {8444, 3000}),
    ],
)
def test_egress_follows_the_urls(values, ports):
    assert egress_ports(render(TRIAL | values), "trial") == {53} | ports


def test_config_keeps_its_entries_and_wins_and_templates_stay_text():
    template = json.dumps({"data": {"text": "{{ .Values }} '\\\" Grüße {body}"}}, ensure_ascii=False, indent=1)
    apns = SECRET | {"team_id": 1234567890, "key_id": 2345678901, "topic": "a", "secretKey": "AuthKey.p8", "templates": {"message": template}}
    own = {
        "push": {"apps": [{"name": "own"}]},
        "plugins": {"webhooks": [{"name": "own"}], "private_ranges": ["10.0.0.1"]},
        "modules": {"inbox": {"enabled": False}},
        "authentication": {"providers": ["jwt"]},
    }
    objects = render(TRIAL | {"apps": EXAMPLE["apps"] | {"push": [{"name": "chat", "apns": apns}]}, "config": own})
    found = config(objects, "trial")
    assert [it["name"] for it in found["push"]["apps"] + found["plugins"]["webhooks"]] == ["own", "chat", "own", "app-back-end"]
    assert not found["modules"]["inbox"]["enabled"] and found["authentication"]["providers"] == ["jwt"]
    table = found["push"]["apps"][1]["apns"]
    assert (table["team_id"], table["key_id"], table["templates"]["message"]) == ("1234567890", "2345678901", template)
    assert secret_holders(objects, "AuthKey.p8") and not secret_holders(objects, "apns.id")


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"apps": {"push": [APP, APP]}}, "two apps named chat"),
        ({"apps": {"push": [{"name": "chat"}]}}, "needs apns, fcm or webpush"),
        ({"apps": {"push": [APP | {"webpush": SECRET}]}}, "subject"),
        ({"apps": {"push": [APP | {"collapseKey": "a"}]}}, "Did you mean collapse_key?"),
        ({"apps": {"push": [APP | {"fcm": SECRET | {"template": {}}}]}}, "Did you mean templates?"),
        ({"apps": {"push": [APP | {"fcm": SECRET | {"service_account": "{}"}}]}}, "comes from fcm.existingSecret"),
        ({"apps": {"tokens": {"caSecret": "ca"}}}, "needs apps.tokens.jwksUrl"),
        ({"apps": {"webhook": {"url": "https://app.example.com"}}}, "apps.webhook.existingSecret"),
        ({"apps": {"webhook": SECRET | {"url": "http://back-end.shop.svc:80"}}}, "config.plugins.private_ranges"),
        (TOKENS | {"config": {"authentication": {"providers": ["ldap"]}}}, "add jwt to config.authentication.providers"),
        (TOKENS | {"image": {"tag": "0.1.1"}}, "apps needs Vesta 0.1.2"),
    ],
)
def test_wrong_values_are_refused_with_the_remedy(values, message):
    assert message in refusal(TRIAL | values)
