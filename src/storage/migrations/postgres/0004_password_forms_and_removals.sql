-- StoredKey and ServerKey of each further form of the password (SASLprep, as typed), concatenated. NULL for an ASCII password.
ALTER TABLE credentials ADD COLUMN alternative_keys BYTEA;

-- Removed accounts whose room affiliations may not all be revoked yet. The name can't be registered again while it is listed.
CREATE TABLE pending_removals (
    account TEXT COLLATE "C" NOT NULL PRIMARY KEY
);
