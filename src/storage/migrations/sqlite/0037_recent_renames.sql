-- The renames of the last hour, for login attempts that were still buffered. `account` is the account's current name.
CREATE TABLE recent_renames (
    account    TEXT NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    renamed_at INTEGER NOT NULL,
    old_name   TEXT NOT NULL,
    new_name   TEXT NOT NULL,
    PRIMARY KEY (account, renamed_at, old_name)
) STRICT;

CREATE INDEX recent_renames_by_time ON recent_renames (renamed_at);
