"""The operations that the growth test does not hold to its limit, each with the reason."""

# Commands that it does not run.
UNMEASURED = {
    "analytics.refresh": "recounts a domain on request",
    "archive.reindex": "rebuilds the index of every message",
    "cluster.finalize": "works only during an upgrade",
    "cluster.reshard": "moves every account",
    "domain.adopt-emails": "copies the address of every account",
    "ldap.confirm": "applies a comparison with the whole directory",
    "ldap.sync": "compares all accounts with the whole directory",
    "secrets.encrypt": "rewrites every stored secret",
    "secrets.reset": "deletes every encrypted secret",
    "cluster.run-job": "is measured once for each job",
    "console.setup": "works only while there is no administrator",
    **dict.fromkeys(
        ["cluster.decommission", "cluster.drain", "cluster.restart", "cluster.shutdown", "cluster.size"],
        "starts or stops nodes, which is measured as a start and a takeover",
    ),
    **dict.fromkeys(
        [
            "blocklist.fetch",
            "certificate.retry",
            "domain.dns",
            "federation.test",
            "jwt.test",
            "ldap.test",
            "mail.test",
            "oidc.test",
            "push.test",
            "webhook.test",
        ],
        "calls another system, and reads at most one account",
    ),
    **dict.fromkeys(["certificate.remove", "certificate.upload"], "needs a certificate, and writes one setting"),
    **dict.fromkeys(
        ["jwt.add-user", "jwt.revoke", "push.remove-device", "user.revoke"],
        "needs an issuer or a device, and changes one account",
    ),
    **dict.fromkeys(
        ["registration.approve", "registration.reject", "totp.disable", "totp.enable", "totp.prepare", "totp.renew"],
        "needs an applicant or a console session, and changes one account",
    ),
}

OF_SESSIONS = {
    **dict.fromkeys(["message.broadcast", "message.motd"], "addresses every session"),
    **dict.fromkeys(["start", "takeover"], "takes over the sessions of the router's shards"),
    "job usage-counts": "records once a day that each account with a session is active",
}

# Measured operations that may grow, by dimension.
MAY_GROW = {
    "accounts": {
        "audit.list search": "looks for a substring until its page is full; the console stops after half a second",
        "page /audit?search=nothing": "scans entries for at most half a second, and offers to continue",
        "audit.list total": "counts every entry on request",
        "invite.list": "returns every open invitation, at most 10,000, unless `sort` asks for pages",
        "job storage-measurement": "sums the size of all stored data, once a day",
        "job message-index": "removes expired messages from their index, once a week",
        "job file-scan": "compares all stored files with their records, once a week",
    },
    "domains": {
        "message.broadcast": "addresses every domain",
        "message.motd": "is stored for every domain",
        "job statistics": "writes each domain's figures of the day",
        "job retention": "visits each domain that has a retention, and runs less often the more there are",
        "job storage-measurement": "measures each domain's stored data, once a day",
        "start": "builds every domain's modules",
    },
    "sessions": OF_SESSIONS,
    "sleeping_phones": OF_SESSIONS,
    "shards": dict.fromkeys(["start", "takeover"], "elects a leader for each shard of the router"),
}

# What each further unit of a dimension may hold on a node. Memory is in bytes.
BUDGETS = {
    "accounts": {},
    "domains": {"memory": 128 << 10},
    "sessions": {"memory": 32 << 10, "tasks": 1, "descriptors": 1},
    "sleeping_phones": {"memory": 16 << 10},
    "shards": {"memory": 256 << 10, "tasks": 13},
}

# The tables whose rows the soak keeps permanently, with the most rows for one of its days.
KEPT_ROWS = {
    # Administrators still see who wrote a removed account's messages. An erasure deletes the row.
    "account_ids": 15,
    # The daily figures of each domain, its clients and its busiest rooms.
    "statistics": 60,
    "account_counts": 10,
    # Levels off only after 100 erasures.
    "cache_invalidations": 10,
}

# Source files that use a store and a timer without a `Schedule`. Each reads a fixed number of rows, or the work in progress.
POLLERS = {
    "admin/src/commands": "cluster/control",
    "admin/src/services": "cache_epoch plugins/webhook_delivery plugins/webhooks rename secrets settings",
    "connection-manager/src": "admission/reputation/tracker web/file_store/health",
    "router/src": "administration cluster/placer cluster/resharding cluster/rollback shard/leader/catch_up shard/leader/drain",
    "server/src/compose": "distribution last_backup readiness recovery rollback/mod router",
    "server/src/probe": "account",
}
