-- Renamed accounts whose old address may still be in other data. The old name is also in `pending_removals`, and stays there until this
-- row is gone.
CREATE TABLE pending_renames (
    account      TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    old_name     TEXT COLLATE "C" NOT NULL UNIQUE,
    blocks_login BOOLEAN NOT NULL
);
