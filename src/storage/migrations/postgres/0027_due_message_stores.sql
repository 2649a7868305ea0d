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

-- step
-- Identifies the day and the domains' retentions for which `retention_hours` was chosen.
ALTER TABLE archive_maintenance ADD COLUMN IF NOT EXISTS sampled_for TEXT;

SELECT set_config('search_path', format('%I, pg_temp', current_schema()), true);

-- Copies for about 50 ms, and visits only the owners that have rows in the old partitions. Returns whether more steps are needed.
CREATE OR REPLACE FUNCTION archive_copy_step() RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    state record;
    store record;
    deadline timestamptz;
    changes bigint;
    from_owner integer;
    found_owner integer;
    from_id bigint;
    to_id bigint;
    newest_id bigint;
    owners integer[] := '{}';
    lookahead bigint;
    idle_owners integer[];
    newest_ids bigint[];
BEGIN
    PERFORM archive_authorize();
    IF NOT archive_rewrite_is_valid() THEN
        RETURN FALSE;
    END IF;
    SELECT * INTO state FROM archive_maintenance;
    changes := archive_replay_changes();
    SET LOCAL enable_seqscan = off;
    SET LOCAL enable_sort = off;
    from_id := state.bounds[1];
    to_id := COALESCE(NULLIF(state.bounds[cardinality(state.bounds)], 9223372036854775807) - 1, 9223372036854775807);
    -- Citus asks every shard for the next owner, so it fetches several at once.
    lookahead := CASE WHEN archive_is_distributed() THEN 1000 ELSE 1 END;
    WHILE state.next_owner IS NOT NULL AND (deadline IS NULL OR clock_timestamp() < deadline) LOOP
        IF owners = '{}' THEN
            from_owner := state.next_owner;
            FOR found_owner IN
                SELECT owner FROM log_entries WHERE owner >= from_owner AND id BETWEEN from_id AND to_id ORDER BY owner LIMIT lookahead
            LOOP
                owners := owners || found_owner;
            END LOOP;
        END IF;
        deadline := COALESCE(deadline, clock_timestamp() + '50 ms');
        IF owners[1] IS DISTINCT FROM state.next_owner THEN
            state.next_owner := owners[1];
            state.next_id := from_id;
        END IF;
        EXIT WHEN state.next_owner IS NULL;
        SELECT number, last_id, (SELECT domain = ANY (state.expired_domains) FROM accounts a WHERE a.account = l.account) AS is_expired
        INTO store FROM logs l WHERE number = state.next_owner;
        IF store.is_expired THEN
            SELECT id INTO newest_id FROM log_entries WHERE owner = store.number ORDER BY id DESC LIMIT 1;
            IF newest_id > store.last_id AND newest_id <= to_id THEN
                idle_owners := idle_owners || store.number;
                newest_ids := newest_ids || newest_id;
            END IF;
        END IF;
        state.next_id := archive_copy_batch(store.number, state.next_id, to_id, store.is_expired IS TRUE);
        IF state.next_id IS NULL THEN
            owners := array_remove(owners, owners[1]);
            state.next_owner := state.next_owner + 1;
            state.next_id := from_id;
        END IF;
    END LOOP;
    -- These owners lose their newest message, so record its id to prevent reuse. This comes last, because writers need the same rows.
    SET LOCAL lock_timeout = '50ms';
    FOR i IN 1..COALESCE(cardinality(idle_owners), 0) LOOP
        UPDATE logs SET last_id = newest_ids[i] WHERE number = idle_owners[i] AND last_id < newest_ids[i];
    END LOOP;
    UPDATE archive_maintenance SET next_owner = state.next_owner, next_id = state.next_id;
    RETURN state.next_owner IS NOT NULL OR changes > 2000;
END $$;
