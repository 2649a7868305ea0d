-- Accounts that cannot log in.
CREATE TABLE account_locks (
    account TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE
);

-- Free-form properties of an account or group, as a JSON object.
CREATE TABLE account_properties (
    account    TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    properties TEXT NOT NULL
);

-- An empty domain means all domains, here and below. Times are milliseconds since 1970.
CREATE TABLE admin_roles (
    account TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    role    TEXT NOT NULL,
    domain  TEXT COLLATE "C" NOT NULL
);

-- API tokens, console sessions and set-up links, by the SHA-256 of their secret. A session's name is a fingerprint of the password.
CREATE TABLE admin_tokens (
    hash       TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    kind       TEXT NOT NULL,
    name       TEXT NOT NULL,
    account    TEXT COLLATE "C" REFERENCES accounts (account) ON DELETE CASCADE,
    role       TEXT NOT NULL,
    domain     TEXT COLLATE "C" NOT NULL,
    expires_at BIGINT NOT NULL,
    used_at    BIGINT NOT NULL
);

CREATE INDEX admin_tokens_by_account ON admin_tokens (account);

-- Counters that restart after `until`: login attempts, and leases for periodic jobs.
CREATE TABLE admin_counters (
    name  TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    count BIGINT NOT NULL,
    until BIGINT NOT NULL
);

CREATE TABLE audit_log (
    id      BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    at      BIGINT NOT NULL,
    actor   TEXT NOT NULL,
    via     TEXT NOT NULL,
    command TEXT NOT NULL,
    domain  TEXT COLLATE "C" NOT NULL,
    input   TEXT NOT NULL,
    outcome TEXT NOT NULL
);

CREATE INDEX audit_log_by_domain ON audit_log (domain, id);

-- What all nodes apply at run time. The key is a configuration key with a domain as its scope, `host` with a domain, or `ban` with
-- an address.
CREATE TABLE runtime_settings (
    scope      TEXT COLLATE "C" NOT NULL,
    key        TEXT COLLATE "C" NOT NULL,
    value      TEXT NOT NULL,
    changed_at BIGINT NOT NULL,
    PRIMARY KEY (scope, key)
);

-- When each account last had a session, and with which client.
CREATE TABLE account_activity (
    account TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    domain  TEXT COLLATE "C" NOT NULL,
    seen_at BIGINT NOT NULL,
    client  TEXT NOT NULL
);

CREATE INDEX account_activity_by_time ON account_activity (domain, seen_at);
CREATE INDEX accounts_by_creation ON accounts (domain, created_at);

-- Daily roll-ups. A day is counted from 1970 in UTC. The subject is a room or a client's name, or empty.
CREATE TABLE statistics (
    domain  TEXT COLLATE "C" NOT NULL,
    metric  TEXT COLLATE "C" NOT NULL,
    day     BIGINT NOT NULL,
    subject TEXT COLLATE "C" NOT NULL,
    value   BIGINT NOT NULL,
    PRIMARY KEY (domain, metric, day, subject)
);

-- The full-text index of the archives. It stays empty unless `storage.search_index` is set.
CREATE TABLE search_entries (
    id    BIGINT NOT NULL,
    owner INTEGER NOT NULL,
    words TSVECTOR NOT NULL,
    PRIMARY KEY (owner, id)
);

CREATE INDEX search_entries_by_word ON search_entries USING GIN (words);
