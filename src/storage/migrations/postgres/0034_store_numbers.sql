-- Lets new message stores reuse the numbers of deleted ones, so that 31 bits limit only the stores that exist at once.
--
-- A wider `logs.number` would rewrite the whole archive, whose rows have it as their `owner`. Citus cannot change the type of a
-- distribution column at all, and earlier releases read the column as 32 bits. This migration changes only the catalog.

-- The candidate if no store has it, and otherwise a random free number. Stepping through the sequence instead could meet millions of
-- used numbers in a row.
CREATE OR REPLACE FUNCTION free_store_number(candidate integer) RETURNS integer LANGUAGE plpgsql STRICT SET enable_seqscan = off AS $$ BEGIN
    WHILE EXISTS (SELECT FROM logs WHERE number = candidate) LOOP
        candidate := 1 + floor(random() * 2147483647);
    END LOOP;
    RETURN candidate;
END $$;

GRANT EXECUTE ON FUNCTION free_store_number TO PUBLIC;

CREATE OR REPLACE FUNCTION number_new_store() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    new.number := free_store_number(new.number);
    RETURN new;
END $$;

-- step
ALTER TABLE logs ALTER COLUMN number SET CYCLE;

-- The trigger also covers the stores that earlier releases create.
CREATE OR REPLACE TRIGGER store_added BEFORE INSERT ON logs
    FOR EACH ROW WHEN (new.account IS NOT NULL) EXECUTE FUNCTION number_new_store();

-- step
SELECT set_config('search_path', format('%I, pg_temp', current_schema()), true);

-- As in migration 27, except that no owner follows the largest integer.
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
        from_owner := NULLIF(state.next_owner, 2147483647) + 1;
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
