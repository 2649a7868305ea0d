-- Lets jobs and pollers find their work without a statement or a row for each domain.

-- The catalogs whose first order is by expiry.
CREATE INDEX catalog_by_expiry ON catalog_entries (key, sort_0) WHERE key IN ('invitation', 'ended-subscriptions');

CREATE INDEX accounts_awaiting_approval ON accounts (created_at) WHERE domain LIKE '%.registrations.invalid';

CREATE INDEX runtime_settings_by_time ON runtime_settings (changed_at);

-- The last 100 changes of `runtime_settings`. `store/administration/settings_changes.rs` explains them.
CREATE TABLE settings_changes (
    number     INTEGER NOT NULL PRIMARY KEY,
    nonce      INTEGER NOT NULL DEFAULT (abs(random() / 2)),
    changed_at INTEGER NOT NULL
) STRICT;

CREATE TRIGGER setting_change_logged AFTER INSERT ON settings_changes BEGIN
    DELETE FROM settings_changes WHERE number <= new.number - 100;
END;

CREATE TRIGGER setting_added AFTER INSERT ON runtime_settings BEGIN
    INSERT INTO settings_changes (changed_at) VALUES (new.changed_at);
END;

CREATE TRIGGER setting_changed AFTER UPDATE ON runtime_settings BEGIN
    INSERT INTO settings_changes (changed_at) VALUES (old.changed_at), (new.changed_at);
END;

CREATE TRIGGER setting_removed AFTER DELETE ON runtime_settings BEGIN
    INSERT INTO settings_changes (changed_at) VALUES (old.changed_at);
END;
