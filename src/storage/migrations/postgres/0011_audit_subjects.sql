-- step: concurrently
CREATE INDEX IF NOT EXISTS audit_log_by_time ON audit_log (at);

-- step
-- The accounts that an audit entry names and where, as a JSON array. NULL if the writer has not recorded them: an erasure then
-- derives them from the other columns.
ALTER TABLE audit_log ADD COLUMN subjects TEXT;

-- The random pseudonym of each account whose erasure from the audit log is incomplete. The row is deleted when it is complete.
CREATE TABLE pending_erasures (
    account   TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    pseudonym TEXT NOT NULL,
    tried_at  BIGINT NOT NULL
);
