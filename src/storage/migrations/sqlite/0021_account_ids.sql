-- Permanent account ids. An account without a row has its name as its id. A row outlives its account's removal, so that administrators can
-- still see who wrote a message, and an erasure can still find it. The erasure marks the row first, and deletes it last.
CREATE TABLE account_ids (
    id              TEXT NOT NULL PRIMARY KEY,
    account         TEXT UNIQUE REFERENCES accounts (account) ON DELETE SET NULL,
    name            TEXT NOT NULL,
    -- The account has no messages from before this time. 0 after an import, and NULL for an account of an earlier release.
    since           INTEGER DEFAULT 0,
    is_being_erased INTEGER NOT NULL DEFAULT FALSE
) STRICT;

CREATE INDEX account_ids_by_name ON account_ids (name);

-- Earlier releases have kept retracted one-to-one messages, so their databases go on keeping them by default.
INSERT INTO deployment_secrets (name, value) SELECT 'keeps-retracted', X'' WHERE EXISTS (SELECT 1 FROM accounts);
