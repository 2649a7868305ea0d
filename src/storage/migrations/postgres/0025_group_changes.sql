-- The last change to each row that routers cache about groups. `part` is 'group' for a group's header, 'properties', or 'import' for the
-- end of its import; with 'directory', `entity` is a host. Triggers fill the table, so that it also covers imports and earlier releases.
-- A deleted group keeps its rows, and its address is a hash.
-- Each row has a single source row, whose lock its writer holds already. `change_id` is the transaction's id, so writers share no counter.
CREATE TABLE IF NOT EXISTS group_changes (
    entity    TEXT COLLATE "C" NOT NULL,
    part      TEXT COLLATE "C" NOT NULL,
    domain    TEXT COLLATE "C" NOT NULL,
    change_id BIGINT NOT NULL,
    PRIMARY KEY (entity, part)
);

CREATE INDEX IF NOT EXISTS group_changes_in_order ON group_changes (domain, change_id);

CREATE OR REPLACE FUNCTION log_group_change() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    address TEXT := COALESCE(new.account, old.account);
BEGIN
    INSERT INTO group_changes VALUES (address, TG_ARGV[0], split_part(address, '@', 2), txid_current())
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION log_directory_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO group_changes VALUES (new.domain, 'directory', new.domain, txid_current())
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;

-- step
CREATE OR REPLACE TRIGGER group_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key = 'group' AND new.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change('group');

CREATE OR REPLACE TRIGGER group_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key = 'group' AND old.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change('group');

CREATE OR REPLACE TRIGGER group_imported AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key = 'import' AND old.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change('import');

-- step
CREATE OR REPLACE TRIGGER group_properties_saved AFTER INSERT OR UPDATE ON account_properties
    FOR EACH ROW WHEN (new.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change('properties');

-- step
CREATE OR REPLACE TRIGGER directory_state_saved AFTER INSERT OR UPDATE ON directory_state
    FOR EACH ROW EXECUTE FUNCTION log_directory_change();
