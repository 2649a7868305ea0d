-- Accounts that cannot log in.
CREATE TABLE account_locks (
    account TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE
) STRICT;

-- Free-form properties of an account or group, as a JSON object.
CREATE TABLE account_properties (
    account    TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    properties TEXT NOT NULL
) STRICT;

-- An empty domain means all domains, here and below. Times are milliseconds since 1970.
CREATE TABLE admin_roles (
    account TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    role    TEXT NOT NULL,
    domain  TEXT NOT NULL
) STRICT;

-- API tokens, console sessions and set-up links, by the SHA-256 of their secret. A session's name is a fingerprint of the password.
CREATE TABLE admin_tokens (
    hash       TEXT NOT NULL PRIMARY KEY,
    kind       TEXT NOT NULL,
    name       TEXT NOT NULL,
    account    TEXT REFERENCES accounts (account) ON DELETE CASCADE,
    role       TEXT NOT NULL,
    domain     TEXT NOT NULL,
    expires_at INTEGER NOT NULL,
    used_at    INTEGER NOT NULL
) STRICT;

CREATE INDEX admin_tokens_by_account ON admin_tokens (account);

-- Counters that restart after `until`: login attempts, and leases for periodic jobs.
CREATE TABLE admin_counters (
    name  TEXT NOT NULL PRIMARY KEY,
    count INTEGER NOT NULL,
    until INTEGER NOT NULL
) STRICT;

CREATE TABLE audit_log (
    id      INTEGER PRIMARY KEY,
    at      INTEGER NOT NULL,
    actor   TEXT NOT NULL,
    via     TEXT NOT NULL,
    command TEXT NOT NULL,
    domain  TEXT NOT NULL,
    input   TEXT NOT NULL,
    outcome TEXT NOT NULL
) STRICT;

CREATE INDEX audit_log_by_domain ON audit_log (domain, id);

-- What all nodes apply at run time. The key is a configuration key with a domain as its scope, `host` with a domain, or `ban` with
-- an address.
CREATE TABLE runtime_settings (
    scope      TEXT NOT NULL,
    key        TEXT NOT NULL,
    value      TEXT NOT NULL,
    changed_at INTEGER NOT NULL,
    PRIMARY KEY (scope, key)
) STRICT;

-- When each account last had a session, and with which client.
CREATE TABLE account_activity (
    account TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    domain  TEXT NOT NULL,
    seen_at INTEGER NOT NULL,
    client  TEXT NOT NULL
) STRICT;

CREATE INDEX account_activity_by_time ON account_activity (domain, seen_at);
CREATE INDEX accounts_by_creation ON accounts (domain, created_at);

-- Daily roll-ups. A day is counted from 1970 in UTC. The subject is a room or a client's name, or empty.
CREATE TABLE statistics (
    domain  TEXT NOT NULL,
    metric  TEXT NOT NULL,
    day     INTEGER NOT NULL,
    subject TEXT NOT NULL,
    value   INTEGER NOT NULL,
    PRIMARY KEY (domain, metric, day, subject)
) STRICT;

-- The full-text index of the archives. It stays empty unless `storage.search_index` is set.
CREATE TABLE search_entries (
    number INTEGER PRIMARY KEY,
    owner  INTEGER NOT NULL,
    id     INTEGER NOT NULL,
    words  TEXT NOT NULL,
    UNIQUE (owner, id)
) STRICT;

CREATE VIRTUAL TABLE search_words USING fts5 (
    words, content = search_entries, content_rowid = number, detail = none, columnsize = 0, tokenize = "ascii"
);

CREATE TRIGGER search_entry_added AFTER INSERT ON search_entries BEGIN
    INSERT INTO search_words (rowid, words) VALUES (new.number, new.words);
END;

CREATE TRIGGER search_entry_removed AFTER DELETE ON search_entries BEGIN
    INSERT INTO search_words (search_words, rowid, words) VALUES ('delete', old.number, old.words);
END;
