-- The catalogs of rooms, nodes, groups and other values, which `engine/data/catalog.rs` describes. `change_id` identifies the last
-- change of the value, and is 0 once the entry is up to date. `name` is NULL until the entry is first filled in.
CREATE TABLE IF NOT EXISTS catalog_entries (
    account     TEXT COLLATE "C" NOT NULL,
    key         TEXT COLLATE "C" NOT NULL,
    domain      TEXT COLLATE "C" NOT NULL,
    change_id   BIGINT NOT NULL DEFAULT (txid_current()),
    name        TEXT COLLATE "C",
    search_text TEXT COLLATE "C",
    summary     TEXT,
    sort_0      TEXT COLLATE "C",
    sort_1      TEXT COLLATE "C",
    sort_2      TEXT COLLATE "C",
    sort_3      TEXT COLLATE "C",
    sort_4      TEXT COLLATE "C",
    sort_5      TEXT COLLATE "C",
    sort_6      TEXT COLLATE "C",
    sort_7      TEXT COLLATE "C",
    sort_8      TEXT COLLATE "C",
    sort_9      TEXT COLLATE "C",
    PRIMARY KEY (account, key)
);

-- The expression keeps a planner whose statistics show only stale entries from choosing the primary key.
CREATE INDEX IF NOT EXISTS catalog_stale ON catalog_entries (domain, key, (account || '')) WHERE change_id <> 0;
CREATE INDEX IF NOT EXISTS catalog_order_0 ON catalog_entries (domain, key, (sort_0 || name)) WHERE sort_0 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_1 ON catalog_entries (domain, key, (sort_1 || name)) WHERE sort_1 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_2 ON catalog_entries (domain, key, (sort_2 || name)) WHERE sort_2 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_3 ON catalog_entries (domain, key, (sort_3 || name)) WHERE sort_3 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_4 ON catalog_entries (domain, key, (sort_4 || name)) WHERE sort_4 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_5 ON catalog_entries (domain, key, (sort_5 || name)) WHERE sort_5 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_6 ON catalog_entries (domain, key, (sort_6 || name)) WHERE sort_6 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_7 ON catalog_entries (domain, key, (sort_7 || name)) WHERE sort_7 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_8 ON catalog_entries (domain, key, (sort_8 || name)) WHERE sort_8 IS NOT NULL;
CREATE INDEX IF NOT EXISTS catalog_order_9 ON catalog_entries (domain, key, (sort_9 || name)) WHERE sort_9 IS NOT NULL;

-- The number of entries that have a name. It is a sum: a transaction that finds all rows locked adds one, so none waits.
CREATE TABLE IF NOT EXISTS catalog_sizes (
    domain  TEXT COLLATE "C" NOT NULL,
    key     TEXT COLLATE "C" NOT NULL,
    part    BIGINT NOT NULL DEFAULT (txid_current()),
    entries BIGINT NOT NULL,
    PRIMARY KEY (domain, key, part)
);

CREATE OR REPLACE FUNCTION count_catalog_entry() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    difference BIGINT := CASE TG_OP WHEN 'DELETE' THEN -1 ELSE 1 END;
BEGIN
    INSERT INTO catalog_sizes AS s VALUES (old.domain, old.key, COALESCE(
        (SELECT part FROM catalog_sizes WHERE domain = old.domain AND key = old.key LIMIT 1 FOR UPDATE SKIP LOCKED), txid_current()
    ), difference) ON CONFLICT (domain, key, part) DO UPDATE SET entries = s.entries + difference;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER catalog_entry_filled AFTER UPDATE ON catalog_entries
    FOR EACH ROW WHEN (old.name IS NULL AND new.name IS NOT NULL) EXECUTE FUNCTION count_catalog_entry();

CREATE OR REPLACE TRIGGER catalog_entry_removed AFTER DELETE ON catalog_entries
    FOR EACH ROW WHEN (old.name IS NOT NULL) EXECUTE FUNCTION count_catalog_entry();

CREATE OR REPLACE FUNCTION mark_catalog_entry_stale() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO catalog_entries (account, key, domain) VALUES (new.account, new.key, split_part(new.account, '@', -1))
    ON CONFLICT (account, key) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION remove_catalog_entry() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    DELETE FROM catalog_entries WHERE account = old.account AND key = old.key;
    RETURN NULL;
END $$;

-- A service's node has 32 digits as its localpart, which tells it from nearly all accounts with personal nodes.
-- step
CREATE OR REPLACE TRIGGER catalog_value_saved AFTER INSERT OR UPDATE ON account_data FOR EACH ROW
    WHEN (new.key IN ('room', 'group', 'reports', 'ended-subscriptions') OR (new.key = 'pubsub' AND strpos(new.account, '@') = 33))
    EXECUTE FUNCTION mark_catalog_entry_stale();

CREATE OR REPLACE TRIGGER catalog_value_removed AFTER DELETE OR UPDATE OF account ON account_data FOR EACH ROW
    WHEN (old.key IN ('room', 'group', 'reports', 'ended-subscriptions', 'pubsub')) EXECUTE FUNCTION remove_catalog_entry();

-- The row locks skip values that are removed meanwhile.
-- step: batches
WITH batch AS (
    SELECT account, key FROM account_data WHERE key = 'room' AND account > COALESCE(current_setting('vesta.cursor', true), '')
    ORDER BY account LIMIT 2000 FOR KEY SHARE
), inserted AS (
    INSERT INTO catalog_entries (account, key, domain) SELECT account, key, split_part(account, '@', -1) FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- step: batches
WITH batch AS (
    SELECT account, key FROM account_data WHERE key = 'reports' AND account > COALESCE(current_setting('vesta.cursor', true), '')
    ORDER BY account LIMIT 2000 FOR KEY SHARE
), inserted AS (
    INSERT INTO catalog_entries (account, key, domain) SELECT account, key, split_part(account, '@', -1) FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- step: batches
WITH batch AS (
    SELECT account, key FROM account_data WHERE key = 'ended-subscriptions' AND account > COALESCE(current_setting('vesta.cursor', true), '')
    ORDER BY account LIMIT 2000 FOR KEY SHARE
), inserted AS (
    INSERT INTO catalog_entries (account, key, domain) SELECT account, key, split_part(account, '@', -1) FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- step: batches
WITH batch AS (
    SELECT account, key FROM account_data WHERE key = 'pubsub' AND account > COALESCE(current_setting('vesta.cursor', true), '')
    AND strpos(account, '@') = 33 ORDER BY account LIMIT 2000 FOR KEY SHARE
), inserted AS (
    INSERT INTO catalog_entries (account, key, domain) SELECT account, key, split_part(account, '@', -1) FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- step
-- Each invitation has an entry that is never stale, in the orders of `xep0401_invitations/list.rs`. Its summary is the stored value.
-- Only an update counts an entry.
CREATE OR REPLACE FUNCTION catalog_invitation() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$ BEGIN
    IF TG_OP <> 'INSERT' THEN
        DELETE FROM catalog_entries WHERE account = old.key || '@' || old.account;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO catalog_entries (account, key, domain, change_id, summary)
        VALUES (new.key || '@' || new.account, 'invitation', new.account, 0, convert_from(new.value, 'UTF8'));
        UPDATE catalog_entries SET name = new.key, sort_0 = substr(summary, strpos(summary, ' expires=') + 10, 23),
            sort_1 = left(COALESCE(substring(summary, ' username=''([^'']*)'), ''), 128) || chr(1),
            sort_2 = left(COALESCE(substring(summary, ' issuer=''([^'']*)'), substring(summary, ' creator=''([^'']*)'), ''), 128) || chr(1),
            sort_3 = ''
        WHERE account = new.key || '@' || new.account;
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER invitation_saved AFTER INSERT OR UPDATE ON account_data FOR EACH ROW
    WHEN (new.key LIKE 'invitation:%' AND new.account NOT LIKE '%@%') EXECUTE FUNCTION catalog_invitation();

CREATE OR REPLACE TRIGGER invitation_removed AFTER DELETE ON account_data FOR EACH ROW
    WHEN (old.key LIKE 'invitation:%') EXECUTE FUNCTION catalog_invitation();

-- step: batches
WITH batch AS (
    SELECT key FROM account_data WHERE key > GREATEST(current_setting('vesta.cursor', true), 'invitation:') AND key < 'invitation' || chr(59)
    ORDER BY key LIMIT 200
), saved AS (
    UPDATE account_data SET value = value WHERE key = ANY (ARRAY(SELECT key FROM batch))
)
SELECT max(key) FROM batch;

-- step
-- A group's entry also has its description and its number of members.
CREATE OR REPLACE FUNCTION mark_group_entry_stale() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    UPDATE catalog_entries SET change_id = txid_current() WHERE account = new.account AND key = 'group' AND change_id <> txid_current();
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER catalog_group_resized AFTER INSERT OR UPDATE ON group_sizes FOR EACH ROW EXECUTE FUNCTION mark_group_entry_stale();

-- step
CREATE OR REPLACE TRIGGER catalog_group_described AFTER INSERT OR UPDATE ON account_properties
    FOR EACH ROW WHEN (new.account LIKE '%@roster-groups.%') EXECUTE FUNCTION mark_group_entry_stale();

-- step: batches
WITH batch AS (
    SELECT account, key FROM account_data WHERE key = 'group' AND account > COALESCE(current_setting('vesta.cursor', true), '')
    ORDER BY account LIMIT 2000 FOR KEY SHARE
), inserted AS (
    INSERT INTO catalog_entries (account, key, domain) SELECT account, key, split_part(account, '@', -1) FROM batch ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- Who in a domain has a value under a fixed key, such as `directory`. `values_by_key.rs` repeats the expression.
-- step: concurrently
CREATE INDEX IF NOT EXISTS account_data_by_domain ON account_data
    ((key || '@' || substr(account, length(rtrim(account, replace(account, '@', ''))) + 1)), account) WHERE key NOT LIKE '%:%';
