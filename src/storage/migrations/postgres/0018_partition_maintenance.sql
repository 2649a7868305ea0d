-- The functions with which routers maintain the archive's partitions. `src/partitions` decides what to do.
--
-- There is one operation, the rewrite. It replaces adjacent partitions by new ones that cover the same ids:
--
-- 1. `archive_begin_rewrite` creates the new tables, and triggers that record each change to the old ones.
-- 2. `archive_copy_step` copies the rows that stay, in short transactions.
-- 3. `archive_finish_rewrite` copies the changed rows again, and swaps the tables under a short lock.
-- 4. `archive_discard_rewrite` drops the tables that are not attached: the old ones after the swap, and the new ones before it.
--
-- The smallest and the largest bigint stand for MINVALUE and MAXVALUE.

-- The functions that run with the owner's rights keep this path.
SELECT set_config('search_path', format('%I, pg_temp', current_schema()), true);

-- What has expired in each domain, according to the router that prunes it. A domain without a row keeps everything.
CREATE TABLE archive_cutoffs (
    domain          TEXT COLLATE "C" PRIMARY KEY,
    before_id       BIGINT NOT NULL,
    retention_hours BIGINT NOT NULL,
    changed_at      TIMESTAMPTZ NOT NULL DEFAULT now(),
    reported_at     TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- One row. Routers may write it, so the functions take no names or SQL from it.
CREATE TABLE archive_maintenance (
    singleton       BOOLEAN PRIMARY KEY DEFAULT TRUE CHECK (singleton),
    -- The retention for which partitions are cut and dropped.
    retention_hours BIGINT,
    -- The partitions below this id hold only the rows that have survived an expiry.
    expired_until   BIGINT NOT NULL DEFAULT 0,
    last_number     INTEGER NOT NULL DEFAULT 1,
    -- The run that holds the lease.
    runner          BIGINT NOT NULL DEFAULT 0,
    leased_until    TIMESTAMPTZ,
    succeeded_at    TIMESTAMPTZ NOT NULL DEFAULT now(),
    failure         TEXT,
    -- The rewrite in progress, if `bounds` is set. Its new partitions are numbered from `first_number`.
    bounds          BIGINT[],
    first_number    INTEGER,
    expired_domains TEXT[],
    fingerprint     TEXT,
    -- The next row to copy, or NULL when all are copied.
    next_owner      BIGINT,
    next_id         BIGINT
);

INSERT INTO archive_maintenance DEFAULT VALUES;

-- INSPECTION

CREATE FUNCTION archive_partitions(parent text) RETURNS TABLE (relation regclass, lower_id bigint, upper_id bigint)
LANGUAGE sql STABLE AS $$
    SELECT oid::regclass, replace(bound[1], 'MINVALUE', '-9223372036854775808')::bigint,
           replace(bound[2], 'MAXVALUE', '9223372036854775807')::bigint
    FROM pg_inherits JOIN pg_class ON oid = inhrelid,
         regexp_match(replace(pg_get_expr(relpartbound, 0), '''', ''), 'FROM [(](.+)[)] TO [(](.+)[)]') bound
    WHERE inhparent = parent::regclass AND bound IS NOT NULL ORDER BY 2
$$;

-- The ranges that lack a partition, because an operator has dropped or detached it.
CREATE FUNCTION archive_gaps() RETURNS TABLE (parent text, lower_id bigint, upper_id bigint) LANGUAGE sql STABLE AS $$
    WITH parents AS (SELECT unnest('{log_entries, search_entries}'::text[]) AS parent),
         existing AS (SELECT * FROM parents, archive_partitions(parent)),
         bounds (id) AS (SELECT unnest(ARRAY[lower_id, upper_id]) FROM existing UNION VALUES (-9223372036854775808), (9223372036854775807)),
         ranges AS (SELECT id, lead(id) OVER (ORDER BY id) AS next_id FROM bounds)
    SELECT p.parent, id, next_id FROM parents p, ranges
    WHERE next_id IS NOT NULL AND NOT EXISTS (SELECT FROM existing e WHERE e.parent = p.parent AND e.lower_id <= id AND id < e.upper_id)
$$;

-- Citus's distribution methods for the two tables: empty before their distribution, and `hh` after it.
CREATE FUNCTION archive_distribution() RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
        RETURN '';
    END IF;
    RETURN (SELECT COALESCE(string_agg(partmethod::text, ''), '') FROM pg_dist_partition
            WHERE logicalrelid IN (to_regclass('log_entries'), to_regclass('search_entries')));
END $$;

CREATE FUNCTION archive_is_distributed() RETURNS boolean LANGUAGE sql STABLE AS $$ SELECT archive_distribution() = 'hh' $$;

-- A partition's size without its indexes.
CREATE FUNCTION archive_size(relation regclass) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    IF archive_is_distributed() THEN
        RETURN citus_relation_size(relation);
    END IF;
    RETURN COALESCE(pg_relation_size(relation), 0);
END $$;

-- The cutoffs in force. The database's clock limits them, so that a router's wrong clock drops nothing.
CREATE FUNCTION archive_current_cutoffs() RETURNS TABLE (domain text, before_id bigint, retention_hours bigint) LANGUAGE sql STABLE AS $$
    SELECT domain, least(before_id, ((extract(epoch FROM now()) - (retention_hours - 1) * 3600) * 1000)::bigint << 20), retention_hours
    FROM archive_cutoffs WHERE reported_at > now() - interval '1 day'
$$;

-- Counts the messages by their retention, in about 2 MB of the partitions that have not expired. NULL means forever.
CREATE FUNCTION archive_sample(total_bytes bigint) RETURNS TABLE (retention_hours bigint, messages bigint) LANGUAGE plpgsql AS $$
DECLARE
    owners integer[];
BEGIN
    EXECUTE format('SELECT array_agg(owner) FROM log_entries TABLESAMPLE SYSTEM (%s) REPEATABLE (0) WHERE id >= %s',
                   100 * 2e6 / greatest(total_bytes, 2e6), (SELECT expired_until FROM archive_maintenance)) INTO owners;
    RETURN QUERY
        SELECT c.retention_hours, sum(sample.count)::bigint
        FROM (SELECT (SELECT domain FROM logs JOIN accounts USING (account) WHERE number = owner), count(*)
              FROM unnest(owners) owner GROUP BY owner) sample
        LEFT JOIN archive_current_cutoffs() c USING (domain) WHERE sample.domain IS NOT NULL GROUP BY 1;
END $$;

-- The partitions that the rewrite replaces.
CREATE FUNCTION archive_sources() RETURNS TABLE (parent text, relation regclass) LANGUAGE sql STABLE AS $$
    SELECT parent, relation FROM archive_maintenance, unnest('{log_entries, search_entries}'::text[]) parent, archive_partitions(parent)
    WHERE lower_id >= bounds[1] AND upper_id <= bounds[cardinality(bounds)] ORDER BY parent, lower_id
$$;

-- The tables that replace them.
CREATE FUNCTION archive_targets() RETURNS TABLE (parent text, table_name text, lower_id bigint, upper_id bigint) LANGUAGE sql STABLE AS $$
    SELECT parent, parent || '_p' || (first_number + i - 1)::text, bounds[i], bounds[i + 1]
    FROM archive_maintenance, unnest('{log_entries, search_entries}'::text[]) parent, generate_series(1, cardinality(bounds) - 1) i
    ORDER BY parent, i
$$;

-- Changes with all that the triggers do not see: TRUNCATE, a restore, distribution, and new columns or indexes.
CREATE FUNCTION archive_fingerprint() RETURNS text LANGUAGE sql STABLE AS $$
    SELECT string_agg(concat_ws(' ', relfilenode, relnatts, archive_distribution(), to_regclass('archive_changes')::oid,
        ARRAY(SELECT to_regclass(table_name)::oid FROM archive_targets()),
        ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = parent::regclass ORDER BY 1)), ',' ORDER BY oid)
    FROM archive_sources() JOIN pg_class ON oid = relation
$$;

-- Whether a rewrite is in progress, and its copy is still right. A retention that has been raised meanwhile invalidates it.
CREATE FUNCTION archive_rewrite_is_valid() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT (fingerprint = archive_fingerprint() AND COALESCE(expired_domains, '{}') <@
            ARRAY(SELECT domain FROM archive_current_cutoffs() WHERE before_id >= bounds[cardinality(bounds)])) IS TRUE
    FROM archive_maintenance
$$;

-- BUILDING BLOCKS

-- Starts each function that runs with the owner's rights. Admits only roles that could delete all messages anyway, one at a time.
CREATE FUNCTION archive_authorize() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    caller name := COALESCE(NULLIF(pg_catalog.current_setting('role'), 'none'), session_user::text);
BEGIN
    IF NOT pg_catalog.has_table_privilege(caller, 'log_entries', 'DELETE') THEN
        RAISE 'the role % may not maintain the archive: it lacks DELETE on log_entries', caller USING ERRCODE = 'insufficient_privilege';
    END IF;
    -- A function, operator or table that another role adds to this schema could run its code with the owner's rights. The caller's
    -- privileges include PUBLIC's. Up to here, no name may depend on the schema's functions and operators.
    IF pg_catalog.has_schema_privilege(caller, pg_catalog.current_schema(), 'CREATE')
        AND NOT pg_catalog.pg_has_role(caller, current_user, 'MEMBER')
    THEN
        RAISE insufficient_privilege USING MESSAGE = pg_catalog.format(
            'the role %1$I may create objects in the schema %2$I, so maintenance would let it act as %3$I. As the owner of the schema, '
            'run `GRANT CREATE ON SCHEMA %2$I TO %3$I; REVOKE CREATE ON SCHEMA %2$I FROM PUBLIC, %1$I`',
            caller, pg_catalog.current_schema(), current_user);
    END IF;
    -- An older snapshot would miss the last changes before the swap.
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        RAISE 'archive maintenance needs the isolation level READ COMMITTED';
    END IF;
    SET LOCAL jit = off;
    -- Long enough for autovacuum to yield. Locks that block messages get a shorter timeout.
    SET LOCAL lock_timeout = '3s';
    PERFORM FROM archive_maintenance FOR UPDATE;
    IF archive_is_distributed() THEN
        -- Citus allows triggers only with this setting. Ours write to a colocated table, and so stay on their worker.
        SET LOCAL citus.enable_unsafe_triggers = on;
        SET LOCAL citus.multi_shard_modify_mode = sequential;
        SET LOCAL citus.propagate_set_commands = local;
        SET LOCAL plan_cache_mode = auto;
    END IF;
END $$;

-- Prepares for an exclusive lock. All statements queue behind such a request, so this first waits outside the queue for the transactions
-- that use the archive now, and fails if one of them is long. Vacuum is left to `archive_reserve_sources`.
CREATE FUNCTION archive_await_readers() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    holders text[];
    blockers text;
BEGIN
    FOR attempt IN 1..50 LOOP
        SELECT array_agg(virtualtransaction), string_agg(DISTINCT concat_ws(' ', 'pid', pid, NULLIF(application_name, '')), ', ')
        INTO holders, blockers FROM pg_locks LEFT JOIN pg_stat_activity USING (pid)
        WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())
            AND granted AND mode <> 'ShareUpdateExclusiveLock'
            AND pid IS DISTINCT FROM pg_backend_pid() AND (attempt = 1 OR virtualtransaction = ANY (holders))
            AND relation IN (SELECT unnest(ARRAY[parent::regclass, s.relation]) FROM archive_sources() s);
        IF holders IS NULL THEN
            RETURN;
        END IF;
        PERFORM pg_sleep(0.02);
    END LOOP;
    RAISE 'a long transaction uses the archive (%)', blockers USING ERRCODE = 'lock_not_available';
END $$;

-- Excludes autovacuum, index builds and shard moves from the old partitions, which blocks no message. Then shortens the lock timeout.
CREATE FUNCTION archive_reserve_sources() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    source record;
BEGIN
    FOR source IN SELECT * FROM archive_sources() LOOP
        EXECUTE format('LOCK TABLE ONLY %I, %s IN SHARE UPDATE EXCLUSIVE MODE', source.parent, source.relation);
    END LOOP;
    SET LOCAL lock_timeout = '50ms';
END $$;

-- The comment marks the tables that `archive_discard_rewrite` may drop. Only the owner can set it.
CREATE FUNCTION archive_mark_work_table(relation regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('COMMENT ON TABLE %s IS %L', relation, 'vesta: work table');
END $$;

CREATE FUNCTION archive_work_tables() RETURNS SETOF regclass LANGUAGE sql STABLE AS $$
    SELECT oid::regclass FROM pg_description JOIN pg_class ON oid = objoid AND classoid = 'pg_class'::regclass
    WHERE description = 'vesta: work table' AND NOT relispartition
        AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'log_entries'::regclass)
$$;

CREATE FUNCTION archive_colocate(relation regclass) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF archive_is_distributed() THEN
        PERFORM create_distributed_table(relation, 'owner', colocate_with => 'log_entries');
    END IF;
END $$;

-- The SQL condition for a partition's ids.
CREATE FUNCTION archive_condition(lower_id bigint, upper_id bigint) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT format('id >= %L::bigint AND id %s %L::bigint', lower_id, CASE upper_id WHEN 9223372036854775807 THEN '<=' ELSE '<' END, upper_id)
$$;

CREATE FUNCTION archive_attach(parent text, table_name text, lower_id bigint, upper_id bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%s) TO (%s)', parent, table_name,
        replace(lower_id::text, '-9223372036854775808', 'MINVALUE'), replace(upper_id::text, '9223372036854775807', 'MAXVALUE'));
    EXECUTE format('COMMENT ON TABLE %I IS NULL', table_name);
END $$;

-- The transaction id keeps a new change apart from an earlier one that is being replayed.
CREATE FUNCTION archive_record_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    writer bigint := txid_current();
BEGIN
    IF TG_OP <> 'INSERT' THEN
        INSERT INTO archive_changes VALUES (OLD.owner, OLD.id, writer, FALSE) ON CONFLICT DO NOTHING;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO archive_changes VALUES (NEW.owner, NEW.id, writer, FALSE) ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END $$;

-- Copies the changed rows again, expired or not. Returns the number of changes.
CREATE FUNCTION archive_replay_changes() RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    is_changed CONSTANT text := '(owner, id) IN (SELECT owner, id FROM archive_changes WHERE is_claimed)';
    changes bigint;
    target record;
BEGIN
    UPDATE archive_changes SET is_claimed = TRUE;
    GET DIAGNOSTICS changes = ROW_COUNT;
    IF changes > 0 THEN
        FOR target IN SELECT * FROM archive_targets() LOOP
            EXECUTE format('DELETE FROM %I WHERE %s', target.table_name, is_changed);
            EXECUTE format('INSERT INTO %I SELECT * FROM %I WHERE %s AND %s', target.table_name, target.parent,
                           archive_condition(target.lower_id, target.upper_id), is_changed);
        END LOOP;
        DELETE FROM archive_changes WHERE is_claimed;
    END IF;
    RETURN changes;
END $$;

-- Copies a batch of one owner's messages with their search entries. Returns the id at which to continue, or NULL.
CREATE FUNCTION archive_copy_batch(owner_number integer, from_id bigint, to_id bigint, is_expired boolean) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    ids bigint[];
    target record;
BEGIN
    IF is_expired THEN
        SELECT array_agg(id ORDER BY id) INTO ids FROM (SELECT id FROM log_entries
            WHERE owner = owner_number AND id BETWEEN from_id AND to_id AND waiting ORDER BY id LIMIT 1001) batch;
    ELSE
        SELECT array_agg(id ORDER BY id) INTO ids FROM (SELECT id FROM log_entries
            WHERE owner = owner_number AND id BETWEEN from_id AND to_id ORDER BY id LIMIT 1001) batch;
    END IF;
    IF ids IS NULL THEN
        RETURN NULL;
    END IF;
    FOR target IN SELECT * FROM archive_targets() WHERE lower_id <= ids[cardinality(ids)] AND upper_id >= ids[1] LOOP
        EXECUTE format('INSERT INTO %I SELECT * FROM %I WHERE owner = %s AND id = ANY (%L::bigint[]) AND %s ON CONFLICT DO NOTHING',
                       target.table_name, target.parent, owner_number, ids[:1000], archive_condition(target.lower_id, target.upper_id));
    END LOOP;
    RETURN ids[1001];
END $$;

-- ENTRY POINTS

-- Starts to replace the partitions from the first to the last of `new_bounds`. With `expire`, the domains whose cutoff lies beyond them
-- keep only their offline messages.
CREATE FUNCTION archive_begin_rewrite(new_bounds bigint[], expire boolean) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    last_bound bigint := new_bounds[pg_catalog.cardinality(new_bounds)];
    target record;
    source record;
BEGIN
    PERFORM archive_authorize();
    IF archive_distribution() NOT IN ('', 'hh') THEN
        RAISE 'the archive is partly distributed: let `vesta database distribute` finish' USING ERRCODE = 'lock_not_available';
    END IF;
    IF cardinality(new_bounds) < 2 OR new_bounds <> ARRAY(SELECT DISTINCT id FROM unnest(new_bounds) id WHERE id IS NOT NULL ORDER BY 1)
        OR NOT EXISTS (SELECT FROM archive_partitions('log_entries') WHERE lower_id = new_bounds[1])
        OR NOT EXISTS (SELECT FROM archive_partitions('log_entries') WHERE upper_id = last_bound)
    THEN
        RAISE 'the bounds % must ascend from the start of a partition to the end of one', new_bounds;
    END IF;
    UPDATE archive_maintenance SET bounds = new_bounds, next_owner = 0, next_id = new_bounds[1],
        first_number = last_number + 1, last_number = last_number + cardinality(new_bounds) - 1,
        expired_domains = CASE WHEN expire THEN ARRAY(SELECT domain FROM archive_current_cutoffs() WHERE before_id >= last_bound) END
    WHERE bounds IS NULL;
    IF NOT FOUND THEN
        RAISE 'another rewrite is in progress' USING ERRCODE = 'lock_not_available';
    END IF;
    CREATE TABLE archive_changes (owner INTEGER, id BIGINT, transaction_id BIGINT, is_claimed BOOLEAN NOT NULL,
                                  PRIMARY KEY (owner, id, transaction_id));
    PERFORM archive_copy_privileges('log_entries'::regclass, 'archive_changes'::text::regclass);
    PERFORM archive_colocate('archive_changes'::text::regclass), archive_mark_work_table('archive_changes'::text::regclass);
    FOR target IN SELECT * FROM archive_targets() LOOP
        PERFORM archive_create_like(target.parent, target.table_name);
        -- With this constraint, the table is attached without a scan.
        EXECUTE format('ALTER TABLE %I ADD CHECK (%s)', target.table_name, archive_condition(target.lower_id, target.upper_id));
        PERFORM archive_colocate(target.table_name::regclass), archive_mark_work_table(target.table_name::regclass);
    END LOOP;
    PERFORM archive_reserve_sources();
    -- Writers lock partitions in any order. Locking the parents first avoids a deadlock with them.
    LOCK TABLE ONLY log_entries, ONLY search_entries IN SHARE ROW EXCLUSIVE MODE;
    FOR source IN SELECT * FROM archive_sources() LOOP
        EXECUTE format('CREATE TRIGGER archive_record_change AFTER INSERT OR UPDATE OR DELETE ON %s '
                       'FOR EACH ROW EXECUTE FUNCTION archive_record_change()', source.relation);
    END LOOP;
    UPDATE archive_maintenance SET fingerprint = archive_fingerprint();
END $$;

-- Copies for about 50 ms. Returns whether more steps are needed before the swap.
CREATE FUNCTION archive_copy_step() RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    state record;
    store record;
    deadline timestamptz;
    changes bigint;
    to_id bigint;
    newest_id bigint;
    idle_owners integer[];
    newest_ids bigint[];
BEGIN
    PERFORM archive_authorize();
    IF NOT archive_rewrite_is_valid() THEN
        RETURN FALSE;
    END IF;
    SELECT * INTO state FROM archive_maintenance;
    IF state.next_owner = 0 AND NOT EXISTS (SELECT FROM archive_sources() WHERE archive_size(relation) > 0) THEN
        state.next_owner := NULL;
    END IF;
    changes := archive_replay_changes();
    SET LOCAL enable_seqscan = off;
    to_id := COALESCE(NULLIF(state.bounds[cardinality(state.bounds)], 9223372036854775807) - 1, 9223372036854775807);
    deadline := clock_timestamp() + '50 ms';
    WHILE state.next_owner IS NOT NULL AND clock_timestamp() < deadline LOOP
        SELECT number, last_id, (SELECT domain = ANY (state.expired_domains) FROM accounts a WHERE a.account = l.account) AS is_expired
        INTO store FROM logs l WHERE number >= state.next_owner ORDER BY number LIMIT 1;
        IF store.number IS DISTINCT FROM state.next_owner THEN
            state.next_owner := store.number;
            state.next_id := state.bounds[1];
        END IF;
        EXIT WHEN store.number IS NULL;
        IF store.is_expired THEN
            SELECT id INTO newest_id FROM log_entries WHERE owner = store.number ORDER BY id DESC LIMIT 1;
            IF newest_id > store.last_id AND newest_id <= to_id THEN
                idle_owners := idle_owners || store.number;
                newest_ids := newest_ids || newest_id;
            END IF;
        END IF;
        state.next_id := archive_copy_batch(store.number, state.next_id, to_id, store.is_expired IS TRUE);
        IF state.next_id IS NULL THEN
            state.next_owner := state.next_owner + 1;
            state.next_id := state.bounds[1];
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

-- Swaps the tables. Returns the number of expired partitions, or NULL if the rewrite is no longer valid.
CREATE FUNCTION archive_finish_rewrite() RETURNS bigint LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    expired bigint;
    source record;
    target record;
BEGIN
    PERFORM archive_authorize();
    IF NOT archive_rewrite_is_valid() THEN
        RETURN NULL;
    END IF;
    IF (SELECT next_owner FROM archive_maintenance) IS NOT NULL THEN
        RAISE 'the rewrite has not copied all rows yet' USING ERRCODE = 'lock_not_available';
    END IF;
    SELECT count(*) INTO expired FROM archive_maintenance, archive_partitions('log_entries')
    WHERE expired_domains IS NOT NULL AND upper_id > expired_until AND relation IN (SELECT relation FROM archive_sources());
    PERFORM archive_await_readers();
    FOR target IN SELECT * FROM archive_targets() LOOP
        EXECUTE format('LOCK TABLE %I IN ACCESS EXCLUSIVE MODE', target.table_name);
    END LOOP;
    PERFORM archive_reserve_sources();
    PERFORM archive_replay_changes();
    LOCK TABLE ONLY log_entries, ONLY search_entries IN ACCESS EXCLUSIVE MODE;
    EXECUTE format('LOCK TABLE %s IN ACCESS EXCLUSIVE MODE', (SELECT string_agg(relation::text, ', ') FROM archive_sources()));
    IF NOT archive_rewrite_is_valid() THEN
        RETURN NULL;
    END IF;
    PERFORM archive_replay_changes();
    FOR source IN SELECT * FROM archive_sources() LOOP
        EXECUTE format('ALTER TABLE %I DETACH PARTITION %s', source.parent, source.relation);
        PERFORM archive_mark_work_table(source.relation);
    END LOOP;
    PERFORM archive_attach(parent, table_name, lower_id, upper_id) FROM archive_targets();
    UPDATE archive_maintenance SET bounds = NULL,
        expired_until = greatest(expired_until, CASE WHEN expired_domains IS NOT NULL THEN bounds[cardinality(bounds)] END);
    RETURN expired;
END $$;

-- Cleans up after a rewrite, or abandons one.
CREATE FUNCTION archive_discard_rewrite() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    tracked regclass[];
    relation regclass;
BEGIN
    PERFORM archive_authorize();
    tracked := ARRAY(SELECT tgrelid FROM pg_trigger WHERE tgfoid = 'archive_record_change()'::regprocedure
                     AND tgname = 'archive_record_change' EXCEPT SELECT archive_work_tables());
    IF tracked <> '{}' THEN
        PERFORM archive_await_readers();
    END IF;
    FOR relation IN SELECT archive_work_tables() EXCEPT SELECT to_regclass('archive_changes') LOOP
        EXECUTE format('DROP TABLE %s', relation);
    END LOOP;
    IF tracked <> '{}' THEN
        PERFORM archive_reserve_sources();
        LOCK TABLE ONLY log_entries, ONLY search_entries IN ACCESS EXCLUSIVE MODE;
        FOREACH relation IN ARRAY tracked LOOP
            EXECUTE format('DROP TRIGGER archive_record_change ON %s', relation);
        END LOOP;
    END IF;
    IF to_regclass('archive_changes') IN (SELECT archive_work_tables()) THEN
        DROP TABLE archive_changes;
    END IF;
    UPDATE archive_maintenance SET bounds = NULL;
END $$;

-- Attaches an empty partition for each gap, which blocks neither reads nor writes.
CREATE FUNCTION archive_fill_gaps() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    gap record;
    table_name text;
BEGIN
    PERFORM archive_authorize();
    FOR gap IN SELECT * FROM archive_gaps() ORDER BY parent, lower_id LOOP
        UPDATE archive_maintenance SET last_number = last_number + 1 RETURNING gap.parent || '_p' || last_number::text INTO table_name;
        PERFORM archive_create_like(gap.parent, table_name);
        PERFORM archive_colocate(table_name::regclass);
        PERFORM archive_attach(gap.parent, table_name, gap.lower_id, gap.upper_id);
    END LOOP;
END $$;

-- The routers' role needs no new grants. The functions belong to the archive's owner, even if a superuser migrates.
DO $$
DECLARE
    routine regprocedure;
BEGIN
    PERFORM archive_copy_privileges('log_entries', 'archive_cutoffs'), archive_copy_privileges('log_entries', 'archive_maintenance');
    FOR routine IN
        SELECT oid FROM pg_proc WHERE oid IN ('archive_copy_privileges'::regproc, 'archive_create_like'::regproc)
            OR xmin = pg_current_xact_id()::xid AND starts_with(proname, 'archive_')
    LOOP
        EXECUTE format('ALTER FUNCTION %s OWNER TO %s', routine, (SELECT relowner::regrole FROM pg_class WHERE oid = 'log_entries'::regclass));
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', routine);
    END LOOP;
    REVOKE EXECUTE ON FUNCTION archive_record_change FROM PUBLIC;
END $$;
