-- The last change to each row that routers cache about groups. `part` is 'group' for a group's header; with 'directory', `entity` is a host.
-- Triggers fill this migration's tables, so that they also cover imports and earlier releases.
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
    INSERT INTO group_changes VALUES (address, 'group', split_part(address, '@', 2), txid_current())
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
    FOR EACH ROW WHEN (new.key = 'group' AND new.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change();

CREATE OR REPLACE TRIGGER group_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key = 'group' AND old.account LIKE '%@roster-groups.%') EXECUTE FUNCTION log_group_change();

-- step
CREATE OR REPLACE TRIGGER directory_state_saved AFTER INSERT OR UPDATE ON directory_state
    FOR EACH ROW EXECUTE FUNCTION log_directory_change();

-- step
-- The names of the groups that a group is shared with. The empty name stands for everybody.
CREATE TABLE IF NOT EXISTS group_viewers (
    account TEXT COLLATE "C" NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    viewers TEXT COLLATE "C" NOT NULL,
    domain  TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (account, viewers)
);

CREATE INDEX IF NOT EXISTS group_viewers_by_name ON group_viewers (viewers, domain);

-- The number of a group's members is the sum of its parts. Only the group's leader or its import writes them.
CREATE TABLE IF NOT EXISTS group_sizes (
    account TEXT COLLATE "C" NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    part    BIGINT NOT NULL,
    members BIGINT NOT NULL,
    PRIMARY KEY (account, part)
);

CREATE OR REPLACE FUNCTION viewers_in_header(header BYTEA) RETURNS SETOF TEXT LANGUAGE sql STABLE AS $$
    SELECT replace(replace(replace(replace(replace(name, '&lt;', '<'), '&gt;', '>'), '&quot;', '"'), '&apos;', ''''), '&amp;', '&')
    FROM regexp_matches(encode(header, 'escape'), '<viewers group=''([^'']*)''| everybody=''true''', 'g') found,
        convert_from(decode(COALESCE(found[1], ''), 'escape'), 'UTF8') name
$$;

CREATE OR REPLACE FUNCTION index_group_viewers() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_OP = 'UPDATE' THEN
        DELETE FROM group_viewers WHERE account = new.account AND viewers NOT IN (SELECT viewers_in_header(new.value));
    END IF;
    INSERT INTO group_viewers SELECT new.account, name, split_part(new.account, '@', 2) FROM viewers_in_header(new.value) name
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$;

-- Each update of a row is slower than the last one in its transaction, so a transaction takes the next part after 1,000 members.
CREATE OR REPLACE FUNCTION count_group_member() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    counted BIGINT := COALESCE(NULLIF(current_setting('vesta.counted_members', true), ''), '0');
BEGIN
    IF TG_OP = 'DELETE' THEN
        IF NOT EXISTS (SELECT 1 FROM accounts WHERE account = old.account) THEN
            RETURN NULL;
        END IF;
    END IF;
    PERFORM set_config('vesta.counted_members', (counted + 1)::text, true);
    INSERT INTO group_sizes AS s VALUES (COALESCE(new.account, old.account), counted / 1000, CASE TG_OP WHEN 'DELETE' THEN -1 ELSE 1 END)
    ON CONFLICT (account, part) DO UPDATE SET members = s.members + excluded.members;
    RETURN NULL;
END $$;

-- step
CREATE OR REPLACE TRIGGER group_sharing_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key = 'group' AND new.account LIKE '%@roster-groups.%') EXECUTE FUNCTION index_group_viewers();

CREATE OR REPLACE TRIGGER group_member_added AFTER INSERT ON account_data
    FOR EACH ROW WHEN (new.key LIKE 'group:member:%') EXECUTE FUNCTION count_group_member();

CREATE OR REPLACE TRIGGER group_member_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key LIKE 'group:member:%') EXECUTE FUNCTION count_group_member();

-- Part -1 has the members that the triggers have not counted. The row locks skip groups that are removed meanwhile.
-- step: batches
WITH batch AS (
    SELECT account, domain, value FROM account_data JOIN accounts USING (account)
    WHERE key = 'group' AND account > COALESCE(current_setting('vesta.cursor', true), '') AND account LIKE '%@roster-groups.%'
    ORDER BY account LIMIT 100 FOR KEY SHARE OF accounts
), shared AS (
    INSERT INTO group_viewers SELECT account, name, domain FROM batch, viewers_in_header(value) name ON CONFLICT DO NOTHING
), counted AS (
    INSERT INTO group_sizes SELECT account, -1,
        (SELECT COUNT(*) FROM account_data d WHERE d.account = batch.account AND key LIKE 'group:member:%')
        - (SELECT COALESCE(SUM(members), 0) FROM group_sizes s WHERE s.account = batch.account)
    FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;
