"""The Secrets that docs/apps/kubernetes.md creates, with new keys."""

import functools
import json

from harness import install, run


def openssl(command):
    install("OpenSSL")
    return run("openssl", *command.split())


@functools.cache
def app_secrets():
    service_account = {
        "type": "service_account",
        "project_id": "chat",
        "private_key_id": "1",
        "private_key": openssl("genpkey -algorithm RSA"),
        "client_email": "push@example.com",
        "token_uri": "https://localhost/token",
    }
    return {
        "push-keys": {
            "apns.p8": openssl("genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256"),
            "apns.id": "KEY1234567",
            "fcm.json": json.dumps(service_account),
            "vapid.pem": openssl("ecparam -name prime256v1 -genkey -noout"),
        },
        "app-tokens": {"secret": openssl("rand -hex 32").strip()},
        "app-webhook": {"secret": "whsec_" + openssl("rand -base64 32").strip()},
    }
