-- Lets pruning find the message stores that are due. `message_store/due.rs` explains `oldest_id`. `retention_days` is a room's own
-- retention, or 0. Triggers copy it from `account_data`, which also covers imports and earlier releases.
ALTER TABLE logs ADD COLUMN IF NOT EXISTS oldest_id BIGINT NOT NULL DEFAULT 0;
ALTER TABLE logs ADD COLUMN IF NOT EXISTS retention_days BIGINT NOT NULL DEFAULT 0;

-- step
CREATE OR REPLACE FUNCTION copy_retention_days() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    UPDATE logs SET retention_days = COALESCE(substring(encode(new.value, 'escape') FROM '^[0-9]{1,10}$')::bigint, 0)
    WHERE account = COALESCE(new.account, old.account);
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER retention_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key = 'retention-days') EXECUTE FUNCTION copy_retention_days();

CREATE OR REPLACE TRIGGER retention_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key = 'retention-days') EXECUTE FUNCTION copy_retention_days();

-- Fires the trigger for the existing values.
-- step: batches
WITH batch AS (
    SELECT account FROM account_data
    WHERE key = 'retention-days' AND account > COALESCE(current_setting('vesta.cursor', true), '') ORDER BY account LIMIT 500
), updated AS (
    UPDATE account_data SET value = value WHERE key = 'retention-days' AND account = ANY (ARRAY(SELECT account FROM batch))
)
SELECT max(account) FROM batch;

-- step: concurrently
CREATE INDEX IF NOT EXISTS logs_by_age ON logs (split_part(account, '@', -1), oldest_id);

-- step: concurrently
CREATE INDEX IF NOT EXISTS logs_by_expiry ON logs (split_part(account, '@', -1), ((oldest_id >> 20) + retention_days * 86400000))
    WHERE retention_days > 0;

-- step: concurrently
CREATE INDEX IF NOT EXISTS logs_by_domain ON logs (split_part(account, '@', -1), number);

-- step
-- Identifies the day and the domains' retentions for which `retention_hours` was chosen.
ALTER TABLE archive_maintenance ADD COLUMN IF NOT EXISTS sampled_for TEXT;
-- Identifies the expiry and the domains' retentions for which the survivors' stores were made due.
ALTER TABLE archive_maintenance ADD COLUMN IF NOT EXISTS marked_for TEXT;

SELECT set_config('search_path', format('%I, pg_temp', current_schema()), true);

-- The next owners from `from_owner` on that have messages between two ids, or NULL if none has. `known` is the previous result.
CREATE OR REPLACE FUNCTION archive_next_owners(known integer[], from_owner integer, from_id bigint, to_id bigint, is_offline_only boolean)
RETURNS integer[] LANGUAGE plpgsql STRICT AS $$
DECLARE
    owners integer[] := ARRAY(SELECT owner FROM unnest(known) owner WHERE owner >= from_owner);
    lookahead bigint;
    found_owner integer;
BEGIN
    IF owners <> '{}' THEN
        RETURN owners;
    END IF;
    -- Citus asks every shard for the next owner, so it fetches several at once.
    lookahead := CASE WHEN archive_is_distributed() THEN 1000 ELSE 1 END;
    IF is_offline_only THEN
        FOR found_owner IN
            SELECT owner FROM log_entries WHERE owner >= from_owner AND id BETWEEN from_id AND to_id AND waiting ORDER BY owner LIMIT lookahead
        LOOP
            owners := owners || found_owner;
        END LOOP;
    ELSE
        FOR found_owner IN
            SELECT owner FROM log_entries WHERE owner >= from_owner AND id BETWEEN from_id AND to_id ORDER BY owner LIMIT lookahead
        LOOP
            owners := owners || found_owner;
        END LOOP;
    END IF;
    RETURN NULLIF(owners, '{}');
END $$;

GRANT EXECUTE ON FUNCTION archive_next_owners TO PUBLIC;

DO $$ BEGIN
    EXECUTE format('ALTER FUNCTION archive_next_owners OWNER TO %s', (SELECT relowner::regrole FROM pg_class WHERE oid = 'log_entries'::regclass));
END $$;

-- Copies for about 50 ms. Returns whether more steps are needed.
--
-- It merges two ascending sequences: the owners of offline messages, and the owners of any message. At an owner of an expired domain, the
-- second sequence skips to the next store of another domain.
--
-- `logs.last_id` is not raised for the dropped messages. Only a clock that is late by the whole retention could produce their ids again.
CREATE OR REPLACE FUNCTION archive_copy_step() RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    state record;
    store record;
    deadline timestamptz;
    changes bigint;
    from_owner integer;
    from_id bigint;
    to_id bigint;
    kept_domains text[];
    owners integer[];
    offline_owners integer[];
BEGIN
    PERFORM archive_authorize();
    IF NOT archive_rewrite_is_valid() THEN
        RETURN FALSE;
    END IF;
    SELECT * INTO state FROM archive_maintenance;
    changes := archive_replay_changes();
    SET LOCAL enable_seqscan = off;
    SET LOCAL enable_sort = off;
    from_owner := state.next_owner;
    from_id := state.bounds[1];
    to_id := COALESCE(NULLIF(state.bounds[cardinality(state.bounds)], 9223372036854775807) - 1, 9223372036854775807);
    owners := archive_next_owners('{}', from_owner, from_id, to_id, FALSE);
    IF state.expired_domains IS NOT NULL THEN
        offline_owners := archive_next_owners('{}', from_owner, from_id, to_id, TRUE);
        WITH RECURSIVE domains (domain) AS (
            SELECT min(split_part(account, '@', -1)) FROM logs
            UNION ALL
            SELECT (SELECT min(split_part(account, '@', -1)) FROM logs WHERE split_part(account, '@', -1) > domain)
            FROM domains WHERE domain IS NOT NULL
        )
        SELECT array_agg(domain) INTO kept_domains FROM domains WHERE domain <> ALL (state.expired_domains);
    END IF;
    deadline := clock_timestamp() + '50 ms';
    LOOP
        IF least(owners[1], offline_owners[1]) IS DISTINCT FROM state.next_owner THEN
            state.next_owner := least(owners[1], offline_owners[1]);
            state.next_id := from_id;
        END IF;
        EXIT WHEN state.next_owner IS NULL OR clock_timestamp() >= deadline;
        SELECT number, split_part(account, '@', -1) = ANY (state.expired_domains) AS is_expired
        INTO store FROM logs WHERE number = state.next_owner;
        state.next_id := archive_copy_batch(store.number, state.next_id, to_id, store.is_expired IS TRUE);
        CONTINUE WHEN state.next_id IS NOT NULL;
        from_owner := state.next_owner + 1;
        offline_owners := archive_next_owners(offline_owners, from_owner, from_id, to_id, TRUE);
        IF store.is_expired AND owners[1] = store.number THEN
            -- With an equality on the domain, the planner would filter the primary key.
            SELECT min(number) INTO from_owner FROM unnest(kept_domains) kept, LATERAL (
                SELECT split_part(account, '@', -1) AS domain, number FROM logs
                WHERE (split_part(account, '@', -1), number) >= (kept, from_owner) ORDER BY 1, 2 LIMIT 1
            ) next_store WHERE domain = kept;
        END IF;
        owners := archive_next_owners(owners, from_owner, from_id, to_id, FALSE);
    END LOOP;
    UPDATE archive_maintenance SET next_owner = state.next_owner, next_id = state.next_id;
    RETURN state.next_owner IS NOT NULL OR changes > 2000;
END $$;
