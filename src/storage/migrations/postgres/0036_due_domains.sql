-- Lets jobs and pollers find their work without a statement or a row for each domain.

-- step: concurrently
-- The catalogs whose first order is by expiry.
CREATE INDEX IF NOT EXISTS catalog_by_expiry ON catalog_entries (key, sort_0) WHERE key IN ('invitation', 'ended-subscriptions');

-- step: concurrently
CREATE INDEX IF NOT EXISTS accounts_awaiting_approval ON accounts (created_at) WHERE domain LIKE '%.registrations.invalid';

-- step: concurrently
CREATE INDEX IF NOT EXISTS runtime_settings_by_time ON runtime_settings (changed_at);

-- step
-- The last 100 changes of `runtime_settings`. `store/administration/settings_changes.rs` explains them.
CREATE TABLE IF NOT EXISTS settings_changes (
    number     BIGINT NOT NULL PRIMARY KEY,
    nonce      BIGINT NOT NULL,
    changed_at BIGINT NOT NULL
);

-- Writers take turns, so numbers follow the order of commits. The lock precedes those of the rows, so it cannot cause a deadlock.
CREATE OR REPLACE FUNCTION lock_settings() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM pg_advisory_xact_lock(TG_RELID::bigint);
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION log_setting_change() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    row_time bigint;
    newest bigint;
BEGIN
    FOREACH row_time IN ARRAY array_remove(ARRAY[old.changed_at, new.changed_at], NULL) LOOP
        INSERT INTO settings_changes SELECT COALESCE(max(number), 0) + 1, random() * 1e15, row_time FROM settings_changes
        RETURNING number INTO newest;
    END LOOP;
    DELETE FROM settings_changes WHERE number <= newest - 100;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER settings_changing BEFORE INSERT OR UPDATE OR DELETE ON runtime_settings
    FOR EACH STATEMENT EXECUTE FUNCTION lock_settings();

CREATE OR REPLACE TRIGGER setting_changed AFTER INSERT OR UPDATE OR DELETE ON runtime_settings
    FOR EACH ROW EXECUTE FUNCTION log_setting_change();
