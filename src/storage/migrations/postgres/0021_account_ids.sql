-- Permanent account ids. An account without a row has its name as its id. A row outlives its account's removal, so that administrators can
-- still see who wrote a message, and an erasure can still find it. The erasure marks the row first, and deletes it last.
CREATE TABLE account_ids (
    id              TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    account         TEXT COLLATE "C" UNIQUE REFERENCES accounts (account) ON DELETE SET NULL,
    name            TEXT COLLATE "C" NOT NULL,
    -- The account has no messages from before this time. 0 after an import, and NULL for an account of an earlier release.
    since           BIGINT DEFAULT 0,
    is_being_erased BOOLEAN NOT NULL DEFAULT FALSE
);

CREATE INDEX account_ids_by_name ON account_ids (name);

-- Earlier releases have kept retracted one-to-one messages, so their databases go on keeping them by default.
INSERT INTO deployment_secrets (name, value) SELECT 'keeps-retracted', ''::bytea WHERE EXISTS (SELECT 1 FROM accounts);
