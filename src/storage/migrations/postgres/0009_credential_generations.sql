-- The migrator skips this index in migration 6, where it would block writes.
-- step: concurrently
CREATE INDEX IF NOT EXISTS accounts_by_creation ON accounts (domain, created_at);

-- step
-- The credential generation. A console session or API token is valid only in the generation that it has recorded.
ALTER TABLE accounts ADD COLUMN generation BIGINT NOT NULL DEFAULT 0;

-- NULL for a token without an account, and for one that an earlier release has issued.
ALTER TABLE admin_tokens ADD COLUMN generation BIGINT;
-- The hash of the API token that has created this one.
ALTER TABLE admin_tokens ADD COLUMN parent TEXT;

-- The role that an account's groups at the OpenID provider gave it at its last console login.
CREATE TABLE sso_roles (
    account TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    role    TEXT NOT NULL,
    domain  TEXT NOT NULL
);
