-- Lets jobs and pollers find their work without a statement or a row for each domain.

-- step: concurrently
-- The catalogs whose first order is by expiry.
CREATE INDEX IF NOT EXISTS catalog_by_expiry ON catalog_entries (key, sort_0) WHERE key IN ('invitation', 'ended-subscriptions');

-- step: concurrently
CREATE INDEX IF NOT EXISTS accounts_awaiting_approval ON accounts (created_at) WHERE domain LIKE '%.registrations.invalid';

-- step
-- Each change of `runtime_settings` replaces the rows with a random one. It skips those that another writer has locked, so
-- writers never wait for each other.
CREATE TABLE IF NOT EXISTS settings_versions (version BIGINT NOT NULL PRIMARY KEY);

CREATE OR REPLACE FUNCTION replace_settings_version() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    DELETE FROM settings_versions WHERE version = ANY (ARRAY(SELECT version FROM settings_versions FOR UPDATE SKIP LOCKED));
    INSERT INTO settings_versions VALUES ((random() * 1e15)::bigint);
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER setting_changed AFTER INSERT OR UPDATE OR DELETE ON runtime_settings
    FOR EACH ROW EXECUTE FUNCTION replace_settings_version();
