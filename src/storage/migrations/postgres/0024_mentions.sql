-- Indexes by which an erasure or a rename finds an account in other data. Triggers keep them, so they also cover the writes of imports and
-- of earlier releases. `store/erasure/values.rs` describes `value_mentions`.
CREATE TABLE IF NOT EXISTS value_mentions (
    name    BYTEA NOT NULL,
    key     TEXT COLLATE "C" NOT NULL,
    account TEXT COLLATE "C" NOT NULL,
    PRIMARY KEY (name, key, account)
);

-- The addresses in each audit entry's `subjects`, as they stand in the JSON text. An entry without `subjects` has the empty address.
CREATE TABLE IF NOT EXISTS audit_mentions (
    address TEXT COLLATE "C" NOT NULL,
    id      BIGINT NOT NULL,
    PRIMARY KEY (address, id)
);

-- The accounts that the latest steps of the cache epoch concern, each between spaces.
CREATE TABLE IF NOT EXISTS cache_invalidations (
    epoch    BIGINT NOT NULL PRIMARY KEY,
    accounts TEXT NOT NULL
);

CREATE OR REPLACE FUNCTION mentioned_names(account TEXT, key TEXT, value BYTEA) RETURNS SETOF BYTEA LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    content TEXT COLLATE "C" := encode(value, 'escape');
BEGIN
    IF key LIKE 'invitation:%' THEN
        -- Its user names have no domain.
        content := replace(content, '''', '@');
    ELSIF key = 'pubsub' AND strpos(content, ' creator=''' || account || '''') > 0 THEN
        -- PEP nodes name only their own account.
        RETURN;
    END IF;
    RETURN QUERY
    SELECT DISTINCT CASE WHEN key = 'properties' AND word ~ '[^a-z0-9._+@-]' THEN '' ELSE substr(decode(rtrim(word, '@'), 'escape'), 1, 64) END
    FROM unnest(string_to_array(replace(translate(lower(content), E'\n"''<>=,:', '        '), '@', '@ '), ' ')) word WHERE word LIKE '%@';
END $$;

-- A restore or a bulk load would otherwise keep the plan for an empty table.
CREATE OR REPLACE FUNCTION index_value_mentions() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    old_key TEXT := 'properties';
    new_key TEXT := 'properties';
    old_value BYTEA;
    new_value BYTEA;
BEGIN
    IF tg_nargs = 0 THEN
        SELECT old.key, old.value, new.key, new.value INTO old_key, old_value, new_key, new_value;
    ELSE
        SELECT convert_to(old.properties, 'UTF8'), convert_to(new.properties, 'UTF8') INTO old_value, new_value;
    END IF;
    IF tg_op <> 'INSERT' THEN
        DELETE FROM value_mentions WHERE key = old_key AND account = old.account AND name = ANY (ARRAY(
            SELECT mentioned_names(old.account, old_key, old_value)
            EXCEPT SELECT mentioned_names(new.account, new_key, new_value) WHERE (old.account, old_key) = (new.account, new_key)));
    END IF;
    INSERT INTO value_mentions SELECT mentioned_names(new.account, new_key, new_value), new_key, new.account ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION audited_addresses(subjects TEXT) RETURNS SETOF TEXT LANGUAGE sql IMMUTABLE AS $$
    SELECT substr(part, 1, 200) FROM unnest(string_to_array(subjects, '"')) part WHERE part LIKE '%@%'
    UNION ALL SELECT '' WHERE subjects IS NULL
$$;

CREATE OR REPLACE FUNCTION index_audit_mentions() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$ BEGIN
    IF tg_op <> 'INSERT' THEN
        DELETE FROM audit_mentions WHERE id = old.id AND address = ANY (ARRAY(SELECT * FROM audited_addresses(old.subjects)));
    END IF;
    IF tg_op <> 'DELETE' THEN
        INSERT INTO audit_mentions SELECT *, new.id FROM audited_addresses(new.subjects) ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END $$;

-- step
CREATE OR REPLACE TRIGGER mentions_saved AFTER INSERT OR UPDATE ON account_data FOR EACH ROW
    WHEN (new.key IN ('archive', 'blocklist', 'pubsub', 'reports') OR new.key LIKE 'invitation:%') EXECUTE FUNCTION index_value_mentions();

CREATE OR REPLACE TRIGGER mentions_removed AFTER DELETE ON account_data FOR EACH ROW
    WHEN (old.key IN ('archive', 'blocklist', 'pubsub', 'reports') OR old.key LIKE 'invitation:%') EXECUTE FUNCTION index_value_mentions();

-- step
CREATE OR REPLACE TRIGGER mentions_changed AFTER INSERT OR UPDATE OR DELETE ON account_properties
    FOR EACH ROW EXECUTE FUNCTION index_value_mentions('properties');

-- step
CREATE OR REPLACE TRIGGER entry_added_or_removed AFTER INSERT OR DELETE ON audit_log FOR EACH ROW EXECUTE FUNCTION index_audit_mentions();

CREATE OR REPLACE TRIGGER subjects_changed AFTER UPDATE ON audit_log
    FOR EACH ROW WHEN (old.subjects IS DISTINCT FROM new.subjects) EXECUTE FUNCTION index_audit_mentions();

-- The row locks keep a batch from indexing a name that is erased meanwhile.
-- step: batches
WITH batch AS (
    SELECT account FROM accounts WHERE account > COALESCE(current_setting('vesta.cursor', true), '') ORDER BY account LIMIT 500
), data AS (
    SELECT account, key, value FROM account_data WHERE account = ANY (ARRAY(SELECT account FROM batch))
    AND (key || '' IN ('archive', 'blocklist', 'pubsub', 'reports') OR key || '' LIKE 'invitation:%') FOR SHARE
), properties AS (
    SELECT account, 'properties', convert_to(properties, 'UTF8') FROM account_properties
    WHERE account = ANY (ARRAY(SELECT account FROM batch)) FOR SHARE
), inserted AS (
    INSERT INTO value_mentions
    SELECT mentioned_names(account, key, value), key, account FROM (TABLE data UNION ALL TABLE properties) sources ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;

-- step: batches
WITH batch AS (
    SELECT id, subjects FROM audit_log WHERE id > COALESCE(NULLIF(current_setting('vesta.cursor', true), '')::bigint, -1)
    ORDER BY id LIMIT 2000 FOR SHARE
), inserted AS (
    INSERT INTO audit_mentions SELECT address, id FROM batch, audited_addresses(subjects) address ON CONFLICT DO NOTHING
)
SELECT max(id)::text FROM batch;

-- `store/erasure/items.rs` describes these two, and repeats their expressions.
-- step: concurrently
CREATE INDEX IF NOT EXISTS collection_items_by_publisher ON collection_items (split_part(encode(substr(value, 18, 100), 'escape'), '''', 1), account)
WHERE collection LIKE 'pubsub:%' AND split_part(encode(substr(value, 18, 100), 'escape'), '''', 1) <> account;

-- step: concurrently
CREATE INDEX IF NOT EXISTS collection_items_by_contact ON collection_items
(substr(lower(split_part(key, '@', 1)), 1, 64 * (collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key !~ '[^ -~].*@')::integer), account)
WHERE collection IN ('pubsub:urn:xmpp:mds:displayed:0', 'pubsub:urn:xmpp:notification-settings:1');

-- An account's counters end in the SHA-256 digest of its address.
-- step: concurrently
CREATE INDEX IF NOT EXISTS admin_counters_by_digest ON admin_counters (substr(name, length(name) - 63));

-- With `at + 0`, the planner cannot prefer `audit_log_by_time` to these two.
-- step: concurrently
CREATE INDEX IF NOT EXISTS audit_log_by_topic ON audit_log (substr(command, 1, 3), (at + 0), id);

-- step: concurrently
CREATE INDEX IF NOT EXISTS audit_log_by_outcome ON audit_log (substr(outcome, 1, 1), (at + 0), id) WHERE outcome <> 'done';

-- step: concurrently
CREATE INDEX IF NOT EXISTS webhook_deliveries_by_status ON webhook_deliveries (status, webhook, id);
