-- Lets pruning find the message stores that are due. `message_store/due.rs` explains `oldest_id`. `retention_days` is a room's own
-- retention, or 0. Triggers copy it from `account_data`, which also covers imports and earlier releases.
ALTER TABLE logs ADD COLUMN oldest_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE logs ADD COLUMN retention_days INTEGER NOT NULL DEFAULT 0;

CREATE TRIGGER retention_added AFTER INSERT ON account_data WHEN new.key = 'retention-days' BEGIN
    UPDATE logs SET retention_days = iif(CAST(new.value AS TEXT) GLOB '*[^0-9]*' OR length(new.value) > 10, 0, CAST(new.value AS INTEGER))
    WHERE account = new.account;
END;

CREATE TRIGGER retention_changed AFTER UPDATE ON account_data WHEN new.key = 'retention-days' BEGIN
    UPDATE logs SET retention_days = iif(CAST(new.value AS TEXT) GLOB '*[^0-9]*' OR length(new.value) > 10, 0, CAST(new.value AS INTEGER))
    WHERE account = new.account;
END;

CREATE TRIGGER retention_removed AFTER DELETE ON account_data WHEN old.key = 'retention-days' BEGIN
    UPDATE logs SET retention_days = 0 WHERE account = old.account;
END;

-- Fires the trigger for the existing values.
UPDATE account_data SET value = value WHERE key = 'retention-days';

CREATE INDEX logs_by_age ON logs (substr(account, instr(account, '@') + 1), oldest_id);
CREATE INDEX logs_by_expiry ON logs (substr(account, instr(account, '@') + 1), (oldest_id >> 20) + retention_days * 86400000)
    WHERE retention_days > 0;
