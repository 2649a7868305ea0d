-- The renames of the last hour, for login attempts that were still buffered. `account` is the account's current name.
CREATE TABLE recent_renames (
    account    TEXT COLLATE "C" NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    renamed_at BIGINT NOT NULL,
    old_name   TEXT COLLATE "C" NOT NULL,
    new_name   TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (account, renamed_at, old_name)
);

CREATE INDEX recent_renames_by_time ON recent_renames (renamed_at);

DO $$ BEGIN
    PERFORM archive_copy_privileges('pending_renames', 'recent_renames');
END $$;
