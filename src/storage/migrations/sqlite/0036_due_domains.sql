-- Lets jobs and pollers find their work without a statement or a row for each domain.

-- The catalogs whose first order is by expiry.
CREATE INDEX catalog_by_expiry ON catalog_entries (key, sort_0) WHERE key IN ('invitation', 'ended-subscriptions');

CREATE INDEX accounts_awaiting_approval ON accounts (created_at) WHERE domain LIKE '%.registrations.invalid';

-- Each change of `runtime_settings` replaces the row with a random one.
CREATE TABLE settings_versions (version INTEGER NOT NULL PRIMARY KEY) STRICT;

CREATE TRIGGER setting_added AFTER INSERT ON runtime_settings BEGIN
    DELETE FROM settings_versions;
    INSERT INTO settings_versions VALUES (abs(random() / 2));
END;

CREATE TRIGGER setting_changed AFTER UPDATE ON runtime_settings BEGIN
    DELETE FROM settings_versions;
    INSERT INTO settings_versions VALUES (abs(random() / 2));
END;

CREATE TRIGGER setting_removed AFTER DELETE ON runtime_settings BEGIN
    DELETE FROM settings_versions;
    INSERT INTO settings_versions VALUES (abs(random() / 2));
END;
