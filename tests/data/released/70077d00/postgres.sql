--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: add_user_index_entry(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.add_user_index_entry() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    INSERT INTO user_index (account, domain) VALUES (new.account, new.domain);
    RETURN NULL;
END $$;


--
-- Name: archive_allows_claims(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_allows_claims() RETURNS boolean
    LANGUAGE plpgsql STABLE
    AS $$ BEGIN
    RETURN EXISTS (SELECT FROM deployment_counters WHERE name = 'claims-supported')
        AND archive_tables() <@ ARRAY(SELECT logicalrelid FROM pg_dist_partition WHERE logicalrelid = ANY (archive_tables()) AND partmethod = 'h');
END $$;


--
-- Name: archive_attach(text, text, bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_attach(parent text, table_name text, lower_id bigint, upper_id bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%s) TO (%s)', parent, table_name,
        replace(lower_id::text, '-9223372036854775808', 'MINVALUE'), replace(upper_id::text, '9223372036854775807', 'MAXVALUE'));
    EXECUTE format('COMMENT ON TABLE %I IS NULL', table_name);
END $$;


--
-- Name: archive_authorize(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_authorize() RETURNS void
    LANGUAGE plpgsql
    AS $_$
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
END $_$;


--
-- Name: archive_await_readers(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_await_readers() RETURNS void
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: archive_begin_rewrite(bigint[], boolean); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_begin_rewrite(new_bounds bigint[], expire boolean) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_colocate(regclass); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_colocate(relation regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF archive_is_distributed() THEN
        PERFORM create_distributed_table(relation, 'owner', colocate_with => 'log_entries');
    END IF;
END $$;


--
-- Name: archive_complete_distribution(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_complete_distribution() RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    relation regclass;
BEGIN
    IF NOT archive_is_distributed() THEN
        RETURN;
    END IF;
    SET LOCAL citus.multi_shard_modify_mode = sequential;
    SET LOCAL citus.shard_replication_factor = 1;
    FOR relation IN SELECT unnest(archive_tables()) EXCEPT SELECT logicalrelid FROM pg_dist_partition WHERE partmethod = 'h' LOOP
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT IF EXISTS message_holders_owner_fkey', relation);
        PERFORM archive_colocate(relation), truncate_local_data_after_distributing_table(relation);
    END LOOP;
    PERFORM create_distributed_function(routine) FROM unnest('{archive_is_on_worker, archive_write}'::text::regproc[]) routine;
END $$;


--
-- Name: archive_condition(bigint, bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_condition(lower_id bigint, upper_id bigint) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT format('id >= %L::bigint AND id %s %L::bigint', lower_id, CASE upper_id WHEN 9223372036854775807 THEN '<=' ELSE '<' END, upper_id)
$$;


--
-- Name: archive_copy_batch(integer, bigint, bigint, boolean); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_copy_batch(owner_number integer, from_id bigint, to_id bigint, is_expired boolean) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: archive_copy_privileges(regclass, regclass); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_copy_privileges(source regclass, target regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    command text;
BEGIN
    FOR command IN
        SELECT format('ALTER TABLE %s OWNER TO %s', target, s.relowner::regrole)
        FROM pg_class s, pg_class t WHERE s.oid = source AND t.oid = target AND s.relowner <> t.relowner
    LOOP
        EXECUTE command;
    END LOOP;
    -- Default privileges must not give back what the operator has revoked.
    FOR command IN
        SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', target, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
        FROM pg_class, aclexplode(relacl) WHERE oid = target AND grantee <> relowner
    LOOP
        EXECUTE command;
    END LOOP;
    FOR command IN
        SELECT format('GRANT %s ON %s TO %s %s', string_agg(privilege_type || column_list, ', '), target,
                      CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                      CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
        FROM (SELECT relacl, '' FROM pg_class WHERE oid = source
              UNION ALL
              SELECT s.attacl, format(' (%I)', attname) FROM pg_attribute s JOIN pg_attribute t USING (attname)
              WHERE s.attrelid = source AND t.attrelid = target AND NOT s.attisdropped) lists (acl, column_list), aclexplode(acl)
        WHERE grantee <> (SELECT relowner FROM pg_class WHERE oid = source)
        GROUP BY grantee, is_grantable
    LOOP
        EXECUTE command;
    END LOOP;
END $$;


--
-- Name: archive_copy_step(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_copy_step() RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_create_like(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_create_like(parent text, table_name text) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    EXECUTE format('CREATE TABLE %I (LIKE %I INCLUDING ALL) %s', table_name, parent,
        (SELECT format('TABLESPACE %I', spcname) FROM pg_class c JOIN pg_tablespace t ON t.oid = reltablespace
         WHERE c.oid = parent::regclass));
    PERFORM archive_copy_privileges(parent::regclass, table_name::regclass);
END $$;


--
-- Name: archive_current_cutoffs(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_current_cutoffs() RETURNS TABLE(domain text, before_id bigint, retention_hours bigint)
    LANGUAGE sql STABLE
    AS $$
    SELECT domain, least(before_id, ((extract(epoch FROM now()) - (retention_hours - 1) * 3600) * 1000)::bigint << 20), retention_hours
    FROM archive_cutoffs WHERE reported_at > now() - interval '1 day'
$$;


--
-- Name: archive_discard_rewrite(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_discard_rewrite() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_distribution(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_distribution() RETURNS text
    LANGUAGE plpgsql STABLE
    AS $$
BEGIN
    IF to_regclass('pg_catalog.pg_dist_partition') IS NULL THEN
        RETURN '';
    END IF;
    RETURN (SELECT COALESCE(string_agg(partmethod::text, ''), '') FROM pg_dist_partition
            WHERE logicalrelid IN (to_regclass('log_entries'), to_regclass('search_entries')));
END $$;


--
-- Name: archive_fill_gaps(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_fill_gaps() RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_fingerprint(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_fingerprint() RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT string_agg(concat_ws(' ', relfilenode, relnatts, archive_distribution(), to_regclass('archive_changes')::oid,
        ARRAY(SELECT to_regclass(table_name)::oid FROM archive_targets()),
        ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = parent::regclass ORDER BY 1)), ',' ORDER BY oid)
    FROM archive_sources() JOIN pg_class ON oid = relation
$$;


--
-- Name: archive_finish_rewrite(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_finish_rewrite() RETURNS bigint
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_gaps(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_gaps() RETURNS TABLE(parent text, lower_id bigint, upper_id bigint)
    LANGUAGE sql STABLE
    AS $$
    WITH parents AS (SELECT unnest('{log_entries, search_entries}'::text[]) AS parent),
         existing AS (SELECT * FROM parents, archive_partitions(parent)),
         bounds (id) AS (SELECT unnest(ARRAY[lower_id, upper_id]) FROM existing UNION VALUES (-9223372036854775808), (9223372036854775807)),
         ranges AS (SELECT id, lead(id) OVER (ORDER BY id) AS next_id FROM bounds)
    SELECT p.parent, id, next_id FROM parents p, ranges
    WHERE next_id IS NOT NULL AND NOT EXISTS (SELECT FROM existing e WHERE e.parent = p.parent AND e.lower_id <= id AND id < e.upper_id)
$$;


--
-- Name: archive_is_distributed(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_is_distributed() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$ SELECT archive_distribution() = 'hh' $$;


--
-- Name: archive_is_on_worker(bigint[], bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_is_on_worker(shards bigint[], worker bigint) RETURNS boolean
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$ BEGIN
    RETURN count(*) FILTER (WHERE groupid = worker) = cardinality(shards) FROM pg_dist_placement WHERE shardid = ANY (shards);
END $$;


--
-- Name: archive_mark_work_table(regclass); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_mark_work_table(relation regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    EXECUTE format('COMMENT ON TABLE %s IS %L', relation, 'vesta: work table');
END $$;


--
-- Name: archive_next_owners(integer[], integer, bigint, bigint, boolean); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_next_owners(known integer[], from_owner integer, from_id bigint, to_id bigint, is_offline_only boolean) RETURNS integer[]
    LANGUAGE plpgsql STRICT
    AS $$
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


--
-- Name: archive_partitions(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_partitions(parent text) RETURNS TABLE(relation regclass, lower_id bigint, upper_id bigint)
    LANGUAGE sql STABLE
    AS $$
    SELECT oid::regclass, replace(bound[1], 'MINVALUE', '-9223372036854775808')::bigint,
           replace(bound[2], 'MAXVALUE', '9223372036854775807')::bigint
    FROM pg_inherits JOIN pg_class ON oid = inhrelid,
         regexp_match(replace(pg_get_expr(relpartbound, 0), '''', ''), 'FROM [(](.+)[)] TO [(](.+)[)]') bound
    WHERE inhparent = parent::regclass AND bound IS NOT NULL ORDER BY 2
$$;


--
-- Name: archive_record_change(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_record_change() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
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


--
-- Name: archive_replay_changes(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_replay_changes() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: archive_reserve_sources(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_reserve_sources() RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    source record;
BEGIN
    FOR source IN SELECT * FROM archive_sources() LOOP
        EXECUTE format('LOCK TABLE ONLY %I, %s IN SHARE UPDATE EXCLUSIVE MODE', source.parent, source.relation);
    END LOOP;
    SET LOCAL lock_timeout = '50ms';
END $$;


--
-- Name: archive_rewrite_is_valid(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_rewrite_is_valid() RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT (fingerprint = archive_fingerprint() AND COALESCE(expired_domains, '{}') <@
            ARRAY(SELECT domain FROM archive_current_cutoffs() WHERE before_id >= bounds[cardinality(bounds)])) IS TRUE
    FROM archive_maintenance
$$;


--
-- Name: archive_sample(bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_sample(total_bytes bigint) RETURNS TABLE(retention_hours bigint, messages bigint)
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: archive_size(regclass); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_size(relation regclass) RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF archive_is_distributed() THEN
        RETURN citus_relation_size(relation);
    END IF;
    RETURN COALESCE(pg_relation_size(relation), 0);
END $$;


--
-- Name: archive_sources(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_sources() RETURNS TABLE(parent text, relation regclass)
    LANGUAGE sql STABLE
    AS $$
    SELECT parent, relation FROM archive_maintenance, unnest('{log_entries, search_entries}'::text[]) parent, archive_partitions(parent)
    WHERE lower_id >= bounds[1] AND upper_id <= bounds[cardinality(bounds)] ORDER BY parent, lower_id
$$;


--
-- Name: archive_tables(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_tables() RETURNS regclass[]
    LANGUAGE sql STABLE
    AS $$
    SELECT '{inbox_values, message_claims, message_holders, search_entries, log_entries}'::text::regclass[]
$$;


--
-- Name: archive_targets(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_targets() RETURNS TABLE(parent text, table_name text, lower_id bigint, upper_id bigint)
    LANGUAGE sql STABLE
    AS $$
    SELECT parent, parent || '_p' || (first_number + i - 1)::text, bounds[i], bounds[i + 1]
    FROM archive_maintenance, unnest('{log_entries, search_entries}'::text[]) parent, generate_series(1, cardinality(bounds) - 1) i
    ORDER BY parent, i
$$;


--
-- Name: archive_undistribute(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_undistribute() RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    relation regclass;
BEGIN
    PERFORM archive_discard_rewrite();
    IF to_regclass('pg_catalog.pg_dist_partition') IS NOT NULL THEN
        FOREACH relation IN ARRAY ARRAY(SELECT unnest(archive_tables()) INTERSECT SELECT logicalrelid FROM pg_dist_partition) LOOP
            PERFORM undistribute_table(relation);
        END LOOP;
    END IF;
    INSERT INTO account_data SELECT account, key, value FROM inbox_values JOIN logs ON number = owner WHERE account IS NOT NULL
    ON CONFLICT (account, key) DO UPDATE SET value = excluded.value;
    UPDATE logs SET last_id = c.last_id FROM message_claims c WHERE number = owner AND logs.last_id < c.last_id;
    TRUNCATE inbox_values, message_claims;
    DELETE FROM deployment_counters WHERE name = 'claims-supported';
    DELETE FROM message_holders WHERE NOT EXISTS (SELECT FROM logs WHERE number = owner);
    ALTER TABLE message_holders DROP CONSTRAINT IF EXISTS message_holders_owner_fkey,
        ADD CONSTRAINT message_holders_owner_fkey FOREIGN KEY (owner) REFERENCES logs (number) ON DELETE CASCADE;
END $$;


--
-- Name: archive_work_tables(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_work_tables() RETURNS SETOF regclass
    LANGUAGE sql STABLE
    AS $$
    SELECT oid::regclass FROM pg_description JOIN pg_class ON oid = objoid AND classoid = 'pg_class'::regclass
    WHERE description = 'vesta: work table' AND NOT relispartition
        AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'log_entries'::regclass)
$$;


--
-- Name: archive_write(text[], bigint[], integer[], bytea[], bigint[], bigint); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_write(statements text[], required_rows bigint[], parameter_ends integer[], parameters bytea[], shards bigint[], worker bigint) RETURNS bigint
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_custom_plan'
    AS $$
DECLARE
    p bytea[];
    found_rows bigint;
    result bigint;
BEGIN
    FOR i IN 1..cardinality(statements) LOOP
        p := parameters[COALESCE(parameter_ends[i - 1], 0) + 1 : parameter_ends[i]];
        IF required_rows[i] > 0 THEN
            EXECUTE statements[i] INTO result USING p[1];
            GET DIAGNOSTICS found_rows = ROW_COUNT;
            IF found_rows <> required_rows[i] THEN
                RAISE serialization_failure USING MESSAGE = 'this write needs the coordinator; the router repeats it there';
            END IF;
        ELSIF cardinality(p) <= 4 THEN
            EXECUTE statements[i] USING p[1], p[2], p[3], p[4];
        ELSE
            EXECUTE statements[i] USING p[1], p[2], p[3], p[4], p[5], p[6], p[7], p[8], p[9], p[10], p[11], p[12], p[13], p[14], p[15], p[16];
        END IF;
    END LOOP;
    IF NOT archive_is_on_worker(shards, worker) THEN
        RAISE serialization_failure USING MESSAGE = 'a Citus shard has moved; the router repeats the write';
    END IF;
    RETURN result;
END $$;


--
-- Name: audited_addresses(text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.audited_addresses(subjects text) RETURNS SETOF text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT substr(part, 1, 200) FROM unnest(string_to_array(subjects, '"')) part WHERE part LIKE '%@%'
    UNION ALL SELECT '' WHERE subjects IS NULL
$$;


--
-- Name: catalog_invitation(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.catalog_invitation() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$ BEGIN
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


--
-- Name: copy_account_states(text[], text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.copy_account_states(names text[], source text) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    AS $$ BEGIN
    INSERT INTO account_states AS s
    SELECT a.account, a.domain, a.created_at, COALESCE((SELECT 1 FROM account_locks WHERE account = jid), 0),
           COALESCE(t.seen_at, 0), COALESCE(t.client, '')
    FROM unnest(names) jid
    CROSS JOIN LATERAL (SELECT account, domain, created_at FROM accounts WHERE account = jid LIMIT 1) a
    LEFT JOIN LATERAL (SELECT seen_at, client FROM account_activity WHERE account = jid LIMIT 1) t ON TRUE
    ON CONFLICT (account) DO UPDATE SET
        created_at = CASE source WHEN 'accounts' THEN excluded.created_at ELSE s.created_at END,
        is_locked = CASE source WHEN 'account_locks' THEN excluded.is_locked ELSE s.is_locked END,
        seen_at = CASE source WHEN 'account_activity' THEN excluded.seen_at ELSE s.seen_at END,
        client = CASE source WHEN 'account_activity' THEN excluded.client ELSE s.client END;
END $$;


--
-- Name: copy_changed_account_states(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.copy_changed_account_states() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    IF TG_LEVEL = 'ROW' THEN
        PERFORM copy_account_states(ARRAY[new.account], TG_TABLE_NAME);
    ELSE
        PERFORM copy_account_states(array_agg(account), TG_TABLE_NAME)
        FROM (SELECT account, row_number() OVER () / 50000 AS batch FROM changed) c GROUP BY batch;
    END IF;
    RETURN NULL;
END $$;


--
-- Name: copy_group_member(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.copy_group_member() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$ BEGIN
    IF TG_OP = 'DELETE' THEN
        DELETE FROM group_members WHERE entity = old.account AND account = substr(old.key, 14);
    ELSE
        PERFORM index_group_member(new.account, substr(new.key, 14), new.value);
    END IF;
    RETURN NULL;
END $$;


--
-- Name: copy_member_name(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.copy_member_name() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$ BEGIN
    UPDATE group_members SET name_key = COALESCE('0' || NULLIF(substr(new.folded_name, 1, 64), ''), '1') WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM group_members WHERE account = old.account AND length(entity) > 0 AND search_text = '' FOR UPDATE SKIP LOCKED
    ));
    RETURN NULL;
END $$;


--
-- Name: copy_retention_days(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.copy_retention_days() RETURNS trigger
    LANGUAGE plpgsql
    AS $_$ BEGIN
    UPDATE logs SET retention_days = COALESCE(substring(encode(new.value, 'escape') FROM '^[0-9]{1,10}$')::bigint, 0)
    WHERE account = COALESCE(new.account, old.account);
    RETURN NULL;
END $_$;


--
-- Name: count_account_states(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_account_states() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
    added account_states[];
    removed account_states[];
    change RECORD;
    previous BIGINT;
BEGIN
    IF TG_OP <> 'DELETE' THEN added := ARRAY(SELECT ROW(r.*)::account_states FROM new_rows r); END IF;
    IF TG_OP <> 'INSERT' THEN removed := ARRAY(SELECT ROW(r.*)::account_states FROM old_rows r); END IF;
    FOR change IN
        SELECT s.domain, k.metric, k.day, k.client, SUM(s.sign) AS amount
        FROM (SELECT *, 1 AS sign FROM unnest(added) UNION ALL SELECT *, -1 FROM unnest(removed)) s, LATERAL (VALUES
            ('accounts', 0, '', TRUE),
            ('locked', 0, '', s.is_locked = 1),
            ('created', s.created_at / 86400000, '', TRUE),
            ('seen', s.seen_at / 86400000, s.client, s.seen_at > 0)
        ) k (metric, day, client, applies)
        WHERE k.applies GROUP BY 1, 2, 3, 4 HAVING SUM(s.sign) <> 0
    LOOP
        DELETE FROM account_counts WHERE ctid = (
            SELECT ctid FROM account_counts
            WHERE (domain, metric, day, client) = (change.domain, change.metric, change.day, change.client)
            ORDER BY id DESC LIMIT 1 FOR UPDATE SKIP LOCKED
        ) RETURNING value INTO previous;
        IF COALESCE(previous, 0) + change.amount <> 0 THEN
            INSERT INTO account_counts (domain, metric, day, client, value)
            VALUES (change.domain, change.metric, change.day, change.client, COALESCE(previous, 0) + change.amount);
        END IF;
    END LOOP;
    RETURN NULL;
END $$;


--
-- Name: count_catalog_entry(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_catalog_entry() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    difference BIGINT := CASE TG_OP WHEN 'DELETE' THEN -1 ELSE 1 END;
BEGIN
    INSERT INTO catalog_sizes AS s VALUES (old.domain, old.key, COALESCE(
        (SELECT part FROM catalog_sizes WHERE domain = old.domain AND key = old.key LIMIT 1 FOR UPDATE SKIP LOCKED), txid_current()
    ), difference) ON CONFLICT (domain, key, part) DO UPDATE SET entries = s.entries + difference;
    RETURN NULL;
END $$;


--
-- Name: count_group_member(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_group_member() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: count_inbox_chat(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_inbox_chat() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    INSERT INTO inbox_totals AS t VALUES (
        COALESCE(new.account, old.account),
        num_nonnulls(new.account) - num_nonnulls(old.account),
        COALESCE(new.accepted, 0) - COALESCE(old.accepted, 0),
        COALESCE(new.unread > 0, FALSE)::int - COALESCE(old.unread > 0, FALSE)::int,
        COALESCE(new.unread, 0) - COALESCE(old.unread, 0))
    ON CONFLICT (account) DO UPDATE SET chats = t.chats + excluded.chats, accepted = t.accepted + excluded.accepted,
        unread_chats = t.unread_chats + excluded.unread_chats, unread = t.unread + excluded.unread;
    IF new.accepted = 0 THEN
        PERFORM count_inbox_stranger(new.account, new.stranger_domain, (old.accepted IS DISTINCT FROM 0)::int);
    ELSIF old.accepted = 0 THEN
        PERFORM count_inbox_stranger(old.account, old.stranger_domain, -1);
    END IF;
    IF TG_OP = 'DELETE' THEN
        DELETE FROM inbox_totals WHERE account = old.account AND chats <= 0;
    END IF;
    RETURN NULL;
END $$;


--
-- Name: count_inbox_stranger(text, text, integer); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.count_inbox_stranger(inbox text, peer_domain text, added integer) RETURNS void
    LANGUAGE plpgsql
    AS $$ BEGIN
    INSERT INTO inbox_domains AS d VALUES (inbox, peer_domain, added,
        (SELECT last_id FROM inbox_chats WHERE stranger_domain = peer_domain AND account = inbox ORDER BY last_id + 0 LIMIT 1))
    ON CONFLICT (domain, account) DO UPDATE SET strangers = d.strangers + added, oldest_id = excluded.oldest_id;
    IF added < 0 THEN
        DELETE FROM inbox_domains WHERE domain = peer_domain AND account = inbox AND strangers <= 0;
    END IF;
END $$;


--
-- Name: index_audit_mentions(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.index_audit_mentions() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$ BEGIN
    IF tg_op <> 'INSERT' THEN
        DELETE FROM audit_mentions WHERE id = old.id AND address = ANY (ARRAY(SELECT * FROM audited_addresses(old.subjects)));
    END IF;
    IF tg_op <> 'DELETE' THEN
        INSERT INTO audit_mentions SELECT *, new.id FROM audited_addresses(new.subjects) ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END $$;


--
-- Name: index_group_member(text, text, bytea); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.index_group_member(address text, member text, roster_name bytea) RETURNS void
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$ BEGIN
    IF split_part(member, '@', 2) = substr(address, 48) THEN
        INSERT INTO group_members VALUES (address, member, COALESCE((
            SELECT '0' || NULLIF(substr(folded_name, 1, 64), '') FROM user_index WHERE account = member FOR KEY SHARE
        ), '1'), '', TRUE) ON CONFLICT DO NOTHING;
    ELSE
        INSERT INTO group_members SELECT address, member, '1', lower(words COLLATE "C"), octet_length(words) = length(words)
        FROM concat(member, ' ', convert_from(roster_name, 'UTF8'), ' @') words
        ON CONFLICT (entity, account) DO UPDATE SET search_text = excluded.search_text, is_folded = excluded.is_folded;
    END IF;
END $$;


--
-- Name: index_group_viewers(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.index_group_viewers() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    IF TG_OP = 'UPDATE' THEN
        DELETE FROM group_viewers WHERE account = new.account AND viewers NOT IN (SELECT viewers_in_header(new.value));
    END IF;
    INSERT INTO group_viewers SELECT new.account, name, split_part(new.account, '@', 2) FROM viewers_in_header(new.value) name
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$;


--
-- Name: index_inbox_chat(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.index_inbox_chat() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    content text := encode(new.value, 'escape');
    words text[] := string_to_array(content, ' ');
    read_count bigint;
    retracted text;
    chat inbox_chats := (new.account, new.key, 0, 0, 0, ''::text);
BEGIN
    IF TG_OP = 'DELETE' OR (old.account, old.key) <> (new.account, new.key) THEN
        DELETE FROM inbox_chats WHERE key = old.key AND account = old.account;
    END IF;
    IF TG_OP = 'DELETE' THEN
        RETURN NULL;
    END IF;
    IF cardinality(words) >= 14 AND ltrim(content, '0123456789abcdef ') = '' THEN
        read_count := ('x' || lpad(words[3], 8, '0'))::bit(32)::bigint;
        chat.last_id := GREATEST(('x' || lpad(words[cardinality(words) - 3], 16, '0'))::bit(64)::bigint, 0);
        chat.unread := ('x' || lpad(words[5], 8, '0'))::bit(32)::bigint - read_count;
        chat.accepted := (words[1] <> '0')::int;
        FOREACH retracted IN ARRAY words[11 : 10 + ('x' || lpad(words[8], 2, '0'))::bit(8)::int] LOOP
            chat.unread := chat.unread - (('x' || lpad(retracted, 8, '0'))::bit(32)::bigint > read_count)::int;
        END LOOP;
    END IF;
    INSERT INTO inbox_chats AS c VALUES (chat.account, chat.key, chat.last_id, GREATEST(chat.unread, 0), chat.accepted)
    ON CONFLICT (key, account) DO UPDATE SET last_id = excluded.last_id, unread = excluded.unread, accepted = excluded.accepted
    WHERE (c.last_id, c.unread, c.accepted) <> (excluded.last_id, excluded.unread, excluded.accepted);
    RETURN NULL;
END $$;


--
-- Name: index_value_mentions(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.index_value_mentions() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    AS $$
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


--
-- Name: log_directory_change(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.log_directory_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    INSERT INTO group_changes VALUES (new.domain, 'directory', new.domain, txid_current())
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;


--
-- Name: log_group_change(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.log_group_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    address TEXT := COALESCE(new.account, old.account);
BEGIN
    INSERT INTO group_changes VALUES (address, 'group', split_part(address, '@', 2), txid_current())
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;


--
-- Name: mark_catalog_entry_stale(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.mark_catalog_entry_stale() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    INSERT INTO catalog_entries (account, key, domain) VALUES (new.account, new.key, split_part(new.account, '@', -1))
    ON CONFLICT (account, key) DO UPDATE SET change_id = excluded.change_id;
    RETURN NULL;
END $$;


--
-- Name: mark_group_entry_stale(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.mark_group_entry_stale() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    UPDATE catalog_entries SET change_id = txid_current() WHERE account = new.account AND key = 'group' AND change_id <> txid_current();
    RETURN NULL;
END $$;


--
-- Name: mark_user_index_entry_stale(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.mark_user_index_entry_stale() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    UPDATE user_index SET change_id = DEFAULT WHERE account = COALESCE(new.account, old.account);
    RETURN NULL;
END $$;


--
-- Name: mentioned_names(text, text, bytea); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.mentioned_names(account text, key text, value bytea) RETURNS SETOF bytea
    LANGUAGE plpgsql STABLE STRICT
    AS $$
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


--
-- Name: remove_catalog_entry(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.remove_catalog_entry() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    DELETE FROM catalog_entries WHERE account = old.account AND key = old.key;
    RETURN NULL;
END $$;


--
-- Name: user_trigram_query(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.user_trigram_query(domain text, words text) RETURNS tsquery
    LANGUAGE plpgsql IMMUTABLE
    AS $$ BEGIN
    RETURN (
        SELECT string_agg(array_to_tsvector(ARRAY[lexeme])::text || CASE WHEN length(lexeme) < 3 THEN ':*' ELSE '' END, ' & ')::tsquery
        FROM (
            SELECT substr(word, generate_series(1, GREATEST(length(word) - 2, 1)), 3) FROM json_array_elements_text(words::json) word
            UNION ALL SELECT '   ' || domain
        ) l (lexeme)
    );
END $$;


--
-- Name: user_trigrams(text, text); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.user_trigrams(domain text, search_text text) RETURNS tsvector
    LANGUAGE plpgsql IMMUTABLE
    AS $$ BEGIN
    RETURN array_to_tsvector(('   ' || domain) || ARRAY(
        SELECT substr(search_text, generate_series(1, length(search_text) - length(split_part(search_text, '@', -1))), 3)
    ));
END $$;


--
-- Name: viewers_in_header(bytea); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.viewers_in_header(header bytea) RETURNS SETOF text
    LANGUAGE sql STABLE
    AS $$
    SELECT replace(replace(replace(replace(replace(name, '&lt;', '<'), '&gt;', '>'), '&quot;', '"'), '&apos;', ''''), '&amp;', '&')
    FROM regexp_matches(encode(header, 'escape'), '<viewers group=''([^'']*)''| everybody=''true''', 'g') found,
        convert_from(decode(COALESCE(found[1], ''), 'escape'), 'UTF8') name
$$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: _sqlx_migrations; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public._sqlx_migrations (
    version bigint NOT NULL,
    description text NOT NULL,
    installed_on timestamp with time zone DEFAULT now() NOT NULL,
    success boolean NOT NULL,
    checksum bytea NOT NULL,
    execution_time bigint NOT NULL
);


--
-- Name: account_activity; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_activity (
    account text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    seen_at bigint NOT NULL,
    client text NOT NULL
);


--
-- Name: account_counts; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_counts (
    domain text NOT NULL COLLATE pg_catalog."C",
    metric text NOT NULL COLLATE pg_catalog."C",
    day bigint NOT NULL,
    client text NOT NULL COLLATE pg_catalog."C",
    id bigint NOT NULL,
    value bigint NOT NULL
);


--
-- Name: account_counts_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.account_counts ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.account_counts_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: account_data; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_data (
    account text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
);


--
-- Name: account_ids; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_ids (
    id text NOT NULL COLLATE pg_catalog."C",
    account text COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    since bigint DEFAULT 0,
    is_being_erased boolean DEFAULT false NOT NULL
);


--
-- Name: account_locks; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_locks (
    account text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: account_properties; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_properties (
    account text NOT NULL COLLATE pg_catalog."C",
    properties text NOT NULL
);


--
-- Name: account_states; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_states (
    account text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    created_at bigint NOT NULL,
    is_locked bigint NOT NULL,
    seen_at bigint NOT NULL,
    client text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: accounts; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.accounts (
    account text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    created_at bigint NOT NULL,
    roster_version bigint DEFAULT 0 NOT NULL,
    generation bigint DEFAULT 0 NOT NULL
);


--
-- Name: admin_counters; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.admin_counters (
    name text NOT NULL COLLATE pg_catalog."C",
    count bigint NOT NULL,
    until bigint NOT NULL
);


--
-- Name: admin_roles; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.admin_roles (
    account text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL,
    domain text NOT NULL COLLATE pg_catalog."C",
    source text DEFAULT ''::text NOT NULL
);


--
-- Name: admin_tokens; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.admin_tokens (
    hash text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL,
    name text NOT NULL,
    account text COLLATE pg_catalog."C",
    role text NOT NULL,
    domain text NOT NULL COLLATE pg_catalog."C",
    expires_at bigint NOT NULL,
    used_at bigint NOT NULL,
    generation bigint,
    parent text
);


--
-- Name: archive_cutoffs; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_cutoffs (
    domain text NOT NULL COLLATE pg_catalog."C",
    before_id bigint NOT NULL,
    retention_hours bigint NOT NULL,
    changed_at timestamp with time zone DEFAULT now() NOT NULL,
    reported_at timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Name: archive_maintenance; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.archive_maintenance (
    singleton boolean DEFAULT true NOT NULL,
    retention_hours bigint,
    expired_until bigint DEFAULT 0 NOT NULL,
    last_number integer DEFAULT 1 NOT NULL,
    runner bigint DEFAULT 0 NOT NULL,
    leased_until timestamp with time zone,
    succeeded_at timestamp with time zone DEFAULT now() NOT NULL,
    failure text,
    bounds bigint[],
    first_number integer,
    expired_domains text[],
    fingerprint text,
    next_owner bigint,
    next_id bigint,
    sampled_for text,
    marked_for text,
    CONSTRAINT archive_maintenance_singleton_check CHECK (singleton)
);


--
-- Name: audit_log; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.audit_log (
    id bigint NOT NULL,
    at bigint NOT NULL,
    actor text NOT NULL,
    via text NOT NULL,
    command text NOT NULL,
    domain text NOT NULL COLLATE pg_catalog."C",
    input text NOT NULL,
    outcome text NOT NULL,
    subjects text
);


--
-- Name: audit_log_id_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.audit_log ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.audit_log_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: audit_mentions; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.audit_mentions (
    address text NOT NULL COLLATE pg_catalog."C",
    id bigint NOT NULL
);


--
-- Name: backfills; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.backfills (
    name text NOT NULL COLLATE pg_catalog."C",
    "position" text
);


--
-- Name: bridge_reports; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.bridge_reports (
    domain text NOT NULL COLLATE pg_catalog."C",
    report text NOT NULL,
    reported_at bigint NOT NULL
);


--
-- Name: cache_invalidations; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.cache_invalidations (
    epoch bigint NOT NULL,
    accounts text NOT NULL
);


--
-- Name: catalog_entries; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.catalog_entries (
    account text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    change_id bigint DEFAULT txid_current() NOT NULL,
    name text COLLATE pg_catalog."C",
    search_text text COLLATE pg_catalog."C",
    summary text,
    sort_0 text COLLATE pg_catalog."C",
    sort_1 text COLLATE pg_catalog."C",
    sort_2 text COLLATE pg_catalog."C",
    sort_3 text COLLATE pg_catalog."C",
    sort_4 text COLLATE pg_catalog."C",
    sort_5 text COLLATE pg_catalog."C",
    sort_6 text COLLATE pg_catalog."C",
    sort_7 text COLLATE pg_catalog."C",
    sort_8 text COLLATE pg_catalog."C",
    sort_9 text COLLATE pg_catalog."C"
);


--
-- Name: catalog_sizes; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.catalog_sizes (
    domain text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    part bigint DEFAULT txid_current() NOT NULL,
    entries bigint NOT NULL
);


--
-- Name: collection_items; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.collection_items (
    account text NOT NULL COLLATE pg_catalog."C",
    collection text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    place bigint NOT NULL,
    value bytea NOT NULL
);


--
-- Name: credentials; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.credentials (
    account text NOT NULL COLLATE pg_catalog."C",
    hash text NOT NULL,
    salt bytea NOT NULL,
    iterations bigint NOT NULL,
    stored_key bytea NOT NULL,
    server_key bytea NOT NULL,
    alternative_keys bytea
);


--
-- Name: deployment_counters; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.deployment_counters (
    name text NOT NULL COLLATE pg_catalog."C",
    value bigint NOT NULL
);


--
-- Name: deployment_secrets; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.deployment_secrets (
    name text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
);


--
-- Name: directory_state; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.directory_state (
    domain text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL
);


--
-- Name: fences; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.fences (
    shard bigint NOT NULL,
    generation bigint NOT NULL,
    term bigint NOT NULL
)
WITH (fillfactor='20');


--
-- Name: group_changes; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_changes (
    entity text NOT NULL COLLATE pg_catalog."C",
    part text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    change_id bigint NOT NULL
);


--
-- Name: group_members; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_members (
    entity text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    name_key text NOT NULL COLLATE pg_catalog."C",
    search_text text NOT NULL COLLATE pg_catalog."C",
    is_folded boolean NOT NULL
);


--
-- Name: group_sizes; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_sizes (
    account text NOT NULL COLLATE pg_catalog."C",
    part bigint NOT NULL,
    members bigint NOT NULL
);


--
-- Name: group_viewers; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.group_viewers (
    account text NOT NULL COLLATE pg_catalog."C",
    viewers text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: idempotency_keys; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.idempotency_keys (
    key_digest text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    fingerprint text NOT NULL,
    message_id text NOT NULL,
    created_at bigint NOT NULL,
    attempts bigint NOT NULL,
    successes bigint NOT NULL
);


--
-- Name: inbox_chats; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.inbox_chats (
    account text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    last_id bigint NOT NULL,
    unread bigint NOT NULL,
    accepted bigint NOT NULL,
    stranger_domain text GENERATED ALWAYS AS (
CASE
    WHEN (accepted = 0) THEN split_part(split_part(substr(key, 12), '/'::text, 1), '@'::text, '-1'::integer)
    ELSE ''::text
END) STORED COLLATE pg_catalog."C"
);


--
-- Name: inbox_domains; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.inbox_domains (
    account text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    strangers bigint NOT NULL,
    oldest_id bigint
);


--
-- Name: inbox_totals; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.inbox_totals (
    account text NOT NULL COLLATE pg_catalog."C",
    chats bigint NOT NULL,
    accepted bigint NOT NULL,
    unread_chats bigint NOT NULL,
    unread bigint NOT NULL
)
WITH (fillfactor='80');


--
-- Name: inbox_values; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.inbox_values (
    owner integer NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
)
WITH (fillfactor='80');


--
-- Name: log_entries; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.log_entries (
    id bigint NOT NULL,
    owner integer NOT NULL,
    peer_hash integer NOT NULL,
    archived boolean NOT NULL,
    waiting boolean NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    ingress bytea,
    origin bytea,
    stanza bytea NOT NULL
)
PARTITION BY RANGE (id);


--
-- Name: log_entries_p0; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.log_entries_p0 (
    id bigint NOT NULL,
    owner integer NOT NULL,
    peer_hash integer NOT NULL,
    archived boolean NOT NULL,
    waiting boolean NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    ingress bytea,
    origin bytea,
    stanza bytea NOT NULL
);


--
-- Name: log_entries_p1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.log_entries_p1 (
    id bigint NOT NULL,
    owner integer NOT NULL,
    peer_hash integer NOT NULL,
    archived boolean NOT NULL,
    waiting boolean NOT NULL,
    peer text NOT NULL COLLATE pg_catalog."C",
    ingress bytea,
    origin bytea,
    stanza bytea NOT NULL
);


--
-- Name: login_history; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.login_history (
    account text NOT NULL COLLATE pg_catalog."C",
    hour bigint NOT NULL,
    address text NOT NULL COLLATE pg_catalog."C",
    method text NOT NULL COLLATE pg_catalog."C",
    outcome text NOT NULL COLLATE pg_catalog."C",
    attempts bigint NOT NULL,
    last_at bigint NOT NULL,
    was_delayed bigint NOT NULL,
    generation bigint NOT NULL
);


--
-- Name: logs; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.logs (
    number integer NOT NULL,
    account text COLLATE pg_catalog."C",
    last_id bigint DEFAULT 0 NOT NULL,
    oldest_id bigint DEFAULT 0 NOT NULL,
    retention_days bigint DEFAULT 0 NOT NULL
);


--
-- Name: logs_number_seq; Type: SEQUENCE; Schema: public; Owner: -
--

ALTER TABLE public.logs ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.logs_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: message_claims; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_claims (
    owner integer NOT NULL,
    account text COLLATE pg_catalog."C",
    token bigint,
    last_id bigint DEFAULT 0 NOT NULL
)
WITH (fillfactor='90');


--
-- Name: message_holders; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.message_holders (
    digest bigint NOT NULL,
    first_id bigint NOT NULL,
    last_id bigint NOT NULL,
    owner integer NOT NULL,
    mark integer
);


--
-- Name: pending_erasures; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pending_erasures (
    account text NOT NULL COLLATE pg_catalog."C",
    pseudonym text NOT NULL,
    tried_at bigint NOT NULL
);


--
-- Name: pending_removals; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pending_removals (
    account text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: pending_renames; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.pending_renames (
    account text NOT NULL COLLATE pg_catalog."C",
    old_name text NOT NULL COLLATE pg_catalog."C",
    blocks_login boolean NOT NULL
);


--
-- Name: recovery_emails; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.recovery_emails (
    account text NOT NULL COLLATE pg_catalog."C",
    email text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: roster_items; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.roster_items (
    account text NOT NULL COLLATE pg_catalog."C",
    contact text NOT NULL COLLATE pg_catalog."C",
    name text,
    item_groups text NOT NULL,
    subscription text NOT NULL,
    pending_out boolean NOT NULL,
    pending_in bytea,
    approved boolean NOT NULL,
    listed boolean NOT NULL
);


--
-- Name: runtime_settings; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.runtime_settings (
    scope text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL,
    changed_at bigint NOT NULL
);


--
-- Name: search_entries; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.search_entries (
    id bigint NOT NULL,
    owner integer NOT NULL,
    words tsvector NOT NULL,
    domain_key integer DEFAULT 0 NOT NULL
)
PARTITION BY RANGE (id);


--
-- Name: search_entries_p0; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.search_entries_p0 (
    id bigint NOT NULL,
    owner integer NOT NULL,
    words tsvector NOT NULL,
    domain_key integer DEFAULT 0 NOT NULL
);


--
-- Name: search_entries_p1; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.search_entries_p1 (
    id bigint NOT NULL,
    owner integer NOT NULL,
    words tsvector NOT NULL,
    domain_key integer DEFAULT 0 NOT NULL
);


--
-- Name: sso_roles; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.sso_roles (
    account text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL,
    domain text NOT NULL
);


--
-- Name: statistics; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.statistics (
    domain text NOT NULL COLLATE pg_catalog."C",
    metric text NOT NULL COLLATE pg_catalog."C",
    day bigint NOT NULL,
    subject text NOT NULL COLLATE pg_catalog."C",
    value bigint NOT NULL
);


--
-- Name: user_index; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.user_index (
    account text NOT NULL COLLATE pg_catalog."C",
    domain text NOT NULL COLLATE pg_catalog."C",
    change_id bigint DEFAULT txid_current() NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    email text DEFAULT ''::text NOT NULL,
    folded_name text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    folded_email text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    search_text text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: value_mentions; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.value_mentions (
    name bytea NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: webhook_deliveries; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.webhook_deliveries (
    webhook text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    event text NOT NULL,
    body text NOT NULL,
    status text NOT NULL,
    attempts bigint NOT NULL,
    created_at bigint NOT NULL,
    due_at bigint NOT NULL,
    response text NOT NULL
);


--
-- Name: log_entries_p0; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries ATTACH PARTITION public.log_entries_p0 FOR VALUES FROM (MINVALUE) TO ('1886591228313600000');


--
-- Name: log_entries_p1; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries ATTACH PARTITION public.log_entries_p1 FOR VALUES FROM ('1886591228313600000') TO (MAXVALUE);


--
-- Name: search_entries_p0; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries ATTACH PARTITION public.search_entries_p0 FOR VALUES FROM (MINVALUE) TO ('1886591228313600000');


--
-- Name: search_entries_p1; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries ATTACH PARTITION public.search_entries_p1 FOR VALUES FROM ('1886591228313600000') TO (MAXVALUE);


--
-- Data for Name: _sqlx_migrations; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public._sqlx_migrations (version, description, installed_on, success, checksum, execution_time) FROM stdin;
1	accounts	2027-01-04 18:56:02.861684+00	t	\\xcab91d1a2ed65248661d3472687d99f929d517d06464db886b6be7ae43bad21ad3c9be6cd06314b5174c4f34dfbba17e	295180
2	log	2027-01-04 18:56:02.861684+00	t	\\x541920c640d920667633a1f3e11e50012ed421d15cbfdfdb332089e1d2b20e6c5cd07409c44bfd6411b62ee4e2803ead	167900
3	data by key	2027-01-04 18:56:02.861684+00	t	\\xffb3cf17965eb74f91744f9dc4df970bf18eb34b80c297f64f3a67cd0f9d5958ddddcb0e48820259b0ba14cda10de350	98617
4	password forms and removals	2027-01-04 18:56:02.861684+00	t	\\xd80fc0e5173c5e0be331923d9892dc88b800a1756c95040675f9c2230f964d50d7c65cb4534d5b3dad6adbc673cac52b	92278
5	collections	2027-01-04 18:56:02.861684+00	t	\\xcdc061773afe953e8e6a178f27f2496329823cd3fca69ce5e78125d74f53296dfb4b44d1df052fa7bc3e0ad2a6ff1718	93109
6	administration	2027-01-04 18:56:02.861684+00	t	\\x55757adc72485096e31a77fd3f0672ccbd0cc36b28fc3e3057db98a3ca6e7be848d1c1a7ae7e94e551bb80cb1e5e63f5	286227
7	directory	2027-01-04 18:56:02.861684+00	t	\\xb3d7d08cc5429b298e88dd942df8cb6572259358411f3137ac5883dcb703f338599c75a3ce3f1eb1fa703e11649461e7	136684
8	webhooks and bridges	2027-01-04 18:56:02.861684+00	t	\\x4ca8cb571f7f0538523e3affa7d9102193319fd124f481002f0316fb11ffd254640995008a710b9778b8094b17bdb5ca	205777
9	credential generations	2027-01-04 18:56:02.861684+00	t	\\x261e790c619ca91bdd40db9667bb5dfd0c50d33b4ed097707162c307db002233fabbc5291873c813dcc2dd28dc3ecd72	2373562
10	grants	2027-01-04 18:56:02.861684+00	t	\\xb32d79acb0da5ed7d322b515bc4d345e8e6ae2e218c506578808b0a928d7e6b643a456e132f35e76af3885f8a110d9ac	2804014
11	audit subjects	2027-01-04 18:56:02.861684+00	t	\\x49cc44a95468308708991d0107d55045d294d72fbc17db6d61bca62719ee848cbfd32541f1241c718e5f1b2663774a4e	994043
12	renames	2027-01-04 18:56:02.861684+00	t	\\x8fdbe53a0a52ca283cb1dfb026874bf38f8357cdc3a2894f4a7edaf3b58e1ff3ef7de35bc974c732808923c8ef2139dc	63324
13	user index	2027-01-04 18:56:02.861684+00	t	\\xdf09488cd6f4845ab058d5f520f43c4cb8460a96879e516268dd679627cfef8975449c9fd9614cb18fa9e0800d6100bd	4395900
14	login history	2027-01-04 18:56:02.861684+00	t	\\x6ce7f9235ad69a9305af84c38ef4113dd0d11c1d61800c49a251d8609c76f0e5e9cadbf57c11fd09f68460905ca41ff4	87180
15	recovery emails	2027-01-04 18:56:02.861684+00	t	\\x5e1ecf7587d95432196527893492f72b898b01e3a7c61be4650ee3942ad5ddcbe9d4266cf98b343d87edaf37a6e341ef	71216
16	partitions	2027-01-04 18:56:02.861684+00	t	\\x9728a46f6b6903d48d676e40c5ae254a68c81e9338c38819c76af9988cee04d8ddb2bfd5da3d9150d956f834b6f0bf68	15199121
17	search periods	2027-01-04 18:56:02.861684+00	t	\\x5a2f03ff5b5f504e5dbb2521e8f5cce3f7a2ac8fbb3dcc82402cdbb374b1b2188cec212f71d6221f04b51f60ebca9821	10346450
18	partition maintenance	2027-01-04 18:56:02.861684+00	t	\\x569d7535c4fe70bcf1d3ccf69478985c59912760f28d2615b13209ddb035fc4ff2023d15a6b70f8e46c220248fd08fab	613696
19	expiry indexes	2027-01-04 18:56:02.861684+00	t	\\x2d779aff7f46b714b3cbb421fe7815aabd236d28da1f90622f6d87c28e63ebf22379e5a40a3422c87584abac9e244dcb	4877279
20	idempotency keys	2027-01-04 18:56:02.861684+00	t	\\x0e6964fac6d0ef5ef4f8cd498a3bb9eec11579733bcb7a9b78672f8e5d78ec71fb9af03f977fc2415bd38fc139abbf84	93179
21	account ids	2027-01-04 18:56:02.861684+00	t	\\x1eaec3f3e1b4c5dd3e465d722e29cdc434729beb300b91954871eb4fb420e5acceeaf5c818a8c84679816aef96360942	130675
22	backfills	2027-01-04 18:56:02.861684+00	t	\\x21bfe6f8bcdb55aac1d1ec9619cb8d41257210ba38dd1404f68ccc154c115d45b0bdb6d937835b8bdab9042274c113d3	58998
23	message holders	2027-01-04 18:56:02.861684+00	t	\\x7556e615a858b6748f1000627c7b0d988d72ab9ef885024c9650f3b11f2e56aeb08f0c2ee41969bb09bc6ffddf8a4d9e	86369
24	mentions	2027-01-04 18:56:02.861684+00	t	\\xce7e182cfa2701e7c48d0cf72dae4c72f91890c65ae298795381557608bd1d0e08cbf15aeddc862ff068401b01e0b7d9	13520536
25	group changes	2027-01-04 18:56:02.861684+00	t	\\x55cf0ecd7553ec26c7985b6dd20b5b9392c5929873a30ec3b9982208f35caff5ded920096968f63a9e2a04b5439455a4	7758698
26	catalogs	2027-01-04 18:56:02.861684+00	t	\\xdd5ac51c7f4160b5d1eb7807996a889528d60eaf0ae4018c6628414b4f1d141004a6860cf8540a98a962b6a81251784b	12696867
27	due message stores	2027-01-04 18:56:02.861684+00	t	\\xd6780a7b115b6ee8e6559b49b2778730cb0d421f57cdbe7f51a8971e361bd2067e5deaf0ffb759838abd7413db93372a	4865090
28	inbox index	2027-01-04 18:56:02.861684+00	t	\\x70b8bbda54323b2de30d9e633df626f3cc0a3eaf4ac6de9e62a2f1a5a28b9a943f19b181b0d3e8264ba6262e001caf17	6044520
29	account lists	2027-01-04 18:56:02.861684+00	t	\\x759793de1011e4c097dbe14a1c5627496ad03d9b8881df2e78006bff0115db81fc6a33b380f57be2810353fac7e0eaa2	20264710
30	catalog search	2027-01-04 18:56:02.861684+00	t	\\x31d2f39ac34e716d76ef52d4c0a3bc1e5adfbd6dd89b57d5fa5d381a577524741ccf1d63ecda7786b1c810d525789823	1808999
31	group members	2027-01-04 18:56:02.861684+00	t	\\xbbbf22518ba3b9b6684b650124323072cb703aaaf3bf07f9bd7018acc7cd9c4dd5b6486233be564f656c9090de5bfdc6	5644152
32	citus workers	2027-01-04 18:56:02.861684+00	t	\\x9fef19ab406a3fabe459b0b572a20189f44cfff5ca1c1243de0f507afa1c73e7d725cf78ab4292523b19248c9b2f1da7	7516006
\.


--
-- Data for Name: account_activity; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_activity (account, domain, seen_at, client) FROM stdin;
juliet@released.vesta.example	released.vesta.example	1799088973122	unknown
mercutio@released.vesta.example	released.vesta.example	1799088973122	unknown
nurse@released.vesta.example	released.vesta.example	1799088973122	unknown
romeo@released.vesta.example	released.vesta.example	1799088973122	unknown
\.


--
-- Data for Name: account_counts; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_counts (domain, metric, day, client, id, value) FROM stdin;
released.vesta.example	accounts	0		36	12
released.vesta.example	created	20822		37	12
released.vesta.example	locked	0		38	2
roster-groups.released.vesta.example	accounts	0		39	3
roster-groups.released.vesta.example	created	20822		40	3
pubsub.released.vesta.example	accounts	0		41	1
pubsub.released.vesta.example	created	20822		42	1
rooms.released.vesta.example	accounts	0		43	3
rooms.released.vesta.example	created	20822		44	3
released.vesta.example	seen	20822	unknown	45	4
\.


--
-- Data for Name: account_data; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_data (account, key, value) FROM stdin;
romeo@released.vesta.example	vcard	\\x3c764361726420786d6c6e733d2776636172642d74656d70273e3c464e3e526f6d656f204d6f6e74616775653c2f464e3e3c2f76436172643e
romeo@released.vesta.example	private	\\x3c717565727920786d6c6e733d276a61626265723a69713a70726976617465273e3c6e6f746520786d6c6e733d2775726e3a6578616d706c653a6e6f7465273e707269766174653c2f6e6f74653e3c2f71756572793e
romeo@released.vesta.example	archive	\\x3c707265667320786d6c6e733d2775726e3a786d70703a6d616d3a32272064656661756c743d27616c77617973273e3c616c776179732f3e3c6e657665723e3c6a69643e747962616c744072656c65617365642e76657374612e6578616d706c653c2f6a69643e3c2f6e657665723e3c2f70726566733e
juliet@released.vesta.example	last_activity	\\x31373939303838393634333738
romeo@released.vesta.example	inbox:chat:juliet@released.vesta.example	\\x312031613265323066303331373830303030203320316132653230663032666138303030302033203161326532306630333137383030303020316132653230663033313738303030302030206635643336623237366366323839373320302031613265323066303331373830303030203120663564333662323736636632383937332030
romeo@released.vesta.example	pubsub	\\x3c6e6f6465732f3e
juliet@released.vesta.example	inbox:chat:romeo@released.vesta.example	\\x31203020302031613265323066303266653830303030203320316132653230663033323438303030302031613265323066303332343830303030203020663564333662323736636632383937332030203161326532306630326665383030303020302037643532343739643661393434353338206432373730393539363132346131623920316132653230663033303138303030302030206564666636323662336566306431623420302031613265323066303332343830303030203020663564333662323736636632383937332030
feast@rooms.released.vesta.example	person:romeo@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
feast@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27546865206665617374272f3e
feast@rooms.released.vesta.example	made-by:romeo@released.vesta.example	\\x3c726f6f6d206e616d653d27546865206665617374272f3e
feast@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d2778347966707a6f6a32346771766a776d736b726937623669616427206e616d653d2754686520666561737427206d616b65723d27726f6d656f4072656c65617365642e76657374612e6578616d706c65273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e5468652066656173743c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
feast@rooms.released.vesta.example	inbox-reader:romeo@released.vesta.example	\\x316132653230663033356338303030302031
feast@rooms.released.vesta.example	subject	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772322720786d6c3a6c616e673d27656e273e3c7375626a6563743e4d61736b733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276562336262396363343633333936616637623431313339363532333865613463272f3e3c64656c617920786d6c6e733d2775726e3a786d70703a64656c6179272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c6527207374616d703d27323032372d30312d30345431383a35363a30342e3434355a272f3e3c2f6d6573736167653e
feast@rooms.released.vesta.example	subject-by:22c3cfdf154b1f5f80dac28f51eaf41d	\\x6562336262396363343633333936616637623431313339363532333865613463
feast@rooms.released.vesta.example	inbox-timeline	\\x316132653230663033356338303030302031203161326532306630333637383030303020316132653230663033356338303030302030203764343566616638303233393238613520302031613265323066303335633830303030206136333761316664366238323230633820376434356661663830323339323861352030
feast@rooms.released.vesta.example	person:tybalt@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f757463617374272f3e
paris@released.vesta.example	lock-role	\\x61646d696e6973747261746f72
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group	\\x3c67726f7570206e616d653d27436f757274272076657273696f6e3d27383736373164626664353761272f3e
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group:member:prince@released.vesta.example	\\x
friar@released.vesta.example	vcard	\\x3c764361726420786d6c6e733d2776636172642d74656d70273e3c464e3e4c617572656e63653c2f464e3e3c2f76436172643e
cell@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27272f3e
bookmarks@roster-groups.released.vesta.example	bookmarks:entry:52b835ce20c62247a6a21165f697977f	\\x3c626f6f6b6d61726b20786d6c6e733d2775726e3a76657374613a67726f75707327206e616d653d2748657262732720616464726573733d2768747470733a2f2f68657262732e6578616d706c652f272f3e
bookmarks@roster-groups.released.vesta.example	bookmarks:version	\\x3230313338636465343765303837363338333865643930393864393032303733
giovanni@released.vesta.example	inbox:chat:friar@released.vesta.example	\\x312031613265323066306363363830303030203120316132653230663063633638303030302031203161326532306630636336383030303020316132653230663063633638303030302030203020302031613265323066306363363830303030203120302030
giovanni@released.vesta.example	last_activity	\\x31373939303838393636383837
giovanni@released.vesta.example	mucsub-positions	\\x313838363438313531323531323631383439362063656c6c40726f6f6d732e72656c65617365642e76657374612e6578616d706c65
giovanni@released.vesta.example	former-names	\\x31383836343831353132353038343234313932206a6f686e4072656c65617365642e76657374612e6578616d706c65
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	all-accounts	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group	\\x3c67726f7570206e616d653d275665726f6e61272076657273696f6e3d27623231393064393430306334272068696464656e3d2774727565272f3e
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:apothecary@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:balthasar@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:benvolio@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:escalus@released.vesta.example	\\x
cell@rooms.released.vesta.example	inbox-reader:friar@released.vesta.example	\\x302030
cell@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d2772623675333278667173786836796c76766c3665616d626d7a6227206e616d653d27273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
cell@rooms.released.vesta.example	subscriber:friar@released.vesta.example	\\x3c737562736372697074696f6e20786d6c6e733d2775726e3a786d70703a6d75637375623a3027206e69636b3d27667269617227206576656e74733d276d65737361676573207375626a656374272073696e63653d2731272074696d653d273137393930383839363635333327206f63637570616e742d69643d27316438373164633530353831653739626230653232373932626633343665653327206163636f756e742d69643d2735633138336231313561313238626337663532396363386632303630313562312720616666696c696174696f6e3d276e6f6e65272f3e
cell@rooms.released.vesta.example	inbox-timeline	\\x316132653230663063636138303030302031203161326532306630636361383030303020316132653230663063636138303030302030203020302031613265323066306363613830303030203833653864366265626266646563633220302030
cell@rooms.released.vesta.example	person:giovanni@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
cell@rooms.released.vesta.example	subscriber:giovanni@released.vesta.example	\\x3c737562736372697074696f6e20786d6c6e733d2775726e3a786d70703a6d75637375623a3027206e69636b3d276a6f686e27206576656e74733d276d65737361676573207375626a656374272073696e63653d2731272074696d653d273137393930383839363636363727206f63637570616e742d69643d27356130643031323565353366643065376238333838333461613063353066346527206163636f756e742d69643d2732333061393263316162326134363966613363633264303138653232343165322720616666696c696174696f6e3d276f776e6572272f3e
cell@rooms.released.vesta.example	inbox-reader:giovanni@released.vesta.example	\\x316132653230663063636138303030302031
friar@released.vesta.example	inbox:chat:giovanni@released.vesta.example	\\x302030203020316132653230663063643738303030302031203161326532306630636437383030303020316132653230663063643738303030302030203020302031613265323066306364373830303030203020302030
apothecary@released.vesta.example	lock-until	\\x3030303030303032313134343438393638333832
apothecary@released.vesta.example	lock-role	\\x61646d696e6973747261746f72
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:friar@released.vesta.example	\\x4c617572656e6365
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:giovanni@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:juliet@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:mercutio@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:nurse@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:paris@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:prince@released.vesta.example	\\x
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group:member:romeo@released.vesta.example	\\x526f6d656f204d6f6e7461677565
escalus@released.vesta.example	second-factor	\\x7b2273656564223a2239396237653135393535323032313362643464656165316338626534613931323266306464303830356163663061333733306130313435376163663638633565222c226c6173745f73746570223a35393936393633322c227265636f766572795f636f646573223a5b2262656432633235666430653833646634633262633263313062366262373237373435336634653665346164613734663530336363643433363132663464376132222c2239363064383937343838666130326330663535613031323363613161326261313636656665633338333563633363336135366464363533643162626339653239222c2230373733303664303561643638396633646263643636663330656535666363383764666661666339343230343636393864643434373437623237646635353631222c2235356232653763643231646362313963653736613563383835356431343936383063376139626238323864393037363434303464616630313661303863633838222c2263623133653465336237616434326235393939653266373638363761353736653161636232343034653166363165373136613166396266626235346337646332222c2263623861663131313433653963616439666663356133616537356534626361613461616433393632383437636162633533633339343365326635323634353234222c2230343864643532343439636639323131363333656334313832636136356536376133343031313165343931306630656639383538336635346234306563306439222c2264623639633761376566653936306339333037666534383438356266353336383933643663636161353234663364343735666563623032653233656364623638222c2237633066383363623834383364333837306266616635373331386665343832646566626466326261643438616361313662366264366436363433316134306331222c2262653835366234626439616638396463333564383233353436353634646138343430616263636139633137326166326438373330326430326364633132383762225d7d
mercutio@released.vesta.example	pubsub	\\x3c6e6f6465733e3c6e6f6465206e616d653d2775726e3a6578616d706c653a6469617279272063726561746f723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c652720637265617465643d273137393930383839363932303527206d656d626572733d2774727565273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27707562737562236163636573735f6d6f64656c273e3c76616c75653e70726573656e63653c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27707562737562236d61785f6974656d73273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d277075627375622373656e645f6c6173745f7075626c69736865645f6974656d273e3c76616c75653e6f6e5f7375625f616e645f70726573656e63653c2f76616c75653e3c2f6669656c643e3c2f783e3c2f6e6f64653e3c2f6e6f6465733e
mercutio@released.vesta.example	pubsub:member:romeo@released.vesta.example	\\x3c6d656d6265723e3c6e6f6465206e616d653d2775726e3a6578616d706c653a64696172792720616666696c696174696f6e3d276d656d626572272f3e3c2f6d656d6265723e
mercutio@released.vesta.example	blocklist	\\x747962616c744072656c65617365642e76657374612e6578616d706c650a
mercutio@released.vesta.example	push	\\x3c707573683e3c726567697374726174696f6e206a69643d2762656e766f6c696f4072656c65617365642e76657374612e6578616d706c652f61707027206e6f64653d2770686f6e6527207265736f757263653d2773747265657427206465766963653d27272067656e65726174696f6e3d2731373939303838393634363431303030272f3e3c2f707573683e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub	\\x3c6e6f6465733e3c6e6f6465206e616d653d276e657773272063726561746f723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c652720637265617465643d273137393930383839363932343327206d656d626572733d2774727565273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974272f3e3c2f6e6f64653e3c2f6e6f6465733e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:creator:mercutio@released.vesta.example	\\x
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:member:mercutio@released.vesta.example	\\x3c6d656d6265723e3c6e6f6465206e616d653d276e6577732720616666696c696174696f6e3d276f776e6572272f3e3c2f6d656d6265723e
mercutio@released.vesta.example	privacy-lists	\\x3c717565727920786d6c6e733d276a61626265723a69713a70726976616379273e3c64656661756c74206e616d653d27626c6f636b6564272f3e3c6c697374206e616d653d27626c6f636b6564272f3e3c6c697374206e616d653d276d61736b6564272f3e3c2f71756572793e
mercutio@released.vesta.example	privacy-lists:deny:81e2:paris@released.vesta.example	\\x3c717565727920786d6c6e733d276a61626265723a69713a70726976616379273e3c6c697374206e616d653d276d61736b6564273e3c6974656d20747970653d276a6964272076616c75653d2772656c65617365642e76657374612e6578616d706c652720616374696f6e3d2764656e7927206f726465723d2731273e3c70726573656e63652d6f75742f3e3c2f6974656d3e3c2f6c6973743e3c2f71756572793e
mercutio@released.vesta.example	privacy-lists:deny:fce3:tybalt@released.vesta.example	\\x3c717565727920786d6c6e733d276a61626265723a69713a70726976616379273e3c6c697374206e616d653d27626c6f636b6564273e3c6974656d20747970653d276a6964272076616c75653d2772656c65617365642e76657374612e6578616d706c652720616374696f6e3d2764656e7927206f726465723d2730272f3e3c2f6c6973743e3c2f71756572793e
pantry@rooms.released.vesta.example	person:nurse@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
pantry@rooms.released.vesta.example	inbox-reader:nurse@released.vesta.example	\\x302030
pantry@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27272067656e65726174696f6e3d2731272f3e
pantry@rooms.released.vesta.example	made-by:nurse@released.vesta.example	\\x3c726f6f6d206e616d653d27272067656e65726174696f6e3d2731272f3e
pantry@rooms.released.vesta.example	until-empty	\\x74727565
pantry@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d276d63763468656f6c7a6d35777a643679727537666b323762376527206e616d653d27272067656e65726174696f6e3d273127206d616b65723d276e757273654072656c65617365642e76657374612e6578616d706c65273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
\.


--
-- Data for Name: account_ids; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_ids (id, account, name, since, is_being_erased) FROM stdin;
afb1e1da8a39848694b429f2df1eee68	juliet@released.vesta.example	juliet@released.vesta.example	1799088963734	f
69eb5d3bf4e8df9c9329b5cbce5d3bef	nurse@released.vesta.example	nurse@released.vesta.example	1799088963893	f
ce8164ecd9ed5caef4d84905f2c41299	romeo@released.vesta.example	romeo@released.vesta.example	1799088964041	f
c27bdc8f3a5f8ba7163088dfa9215677	mercutio@released.vesta.example	mercutio@released.vesta.example	1799088964641	f
e0113d8353f6b2e122d926161786c6da	benvolio@released.vesta.example	benvolio@released.vesta.example	1799088964758	f
01aa2df313aacb5f74f4ee596b3467b0	prince@released.vesta.example	prince@released.vesta.example	1799088964871	f
d8b298f909aa208564b869a85086296a	paris@released.vesta.example	paris@released.vesta.example	1799088965001	f
5c183b115a128bc7f529cc8f206015b1	friar@released.vesta.example	friar@released.vesta.example	1799088965926	f
230a92c1ab2a469fa3cc2d018e2241e2	giovanni@released.vesta.example	giovanni@released.vesta.example	1799088966042	f
10a613726fc45a54404c5762fb0e8c75	apothecary@released.vesta.example	apothecary@released.vesta.example	1799088968018	f
95387ba0e32a96d64bf5121e54426cea	balthasar@released.vesta.example	balthasar@released.vesta.example	1799088968144	f
dc033502ad4fe8a73bec70e34b7c0538	escalus@released.vesta.example	escalus@released.vesta.example	1799088968268	f
\.


--
-- Data for Name: account_locks; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_locks (account) FROM stdin;
paris@released.vesta.example
apothecary@released.vesta.example
\.


--
-- Data for Name: account_properties; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_properties (account, properties) FROM stdin;
\.


--
-- Data for Name: account_states; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_states (account, domain, created_at, is_locked, seen_at, client) FROM stdin;
feast@rooms.released.vesta.example	rooms.released.vesta.example	1799088964396	0	0	
benvolio@released.vesta.example	released.vesta.example	1799088964758	0	0	
prince@released.vesta.example	released.vesta.example	1799088964871	0	0	
paris@released.vesta.example	released.vesta.example	1799088965001	1	0	
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088965338	0	0	
friar@released.vesta.example	released.vesta.example	1799088965926	0	0	
cell@rooms.released.vesta.example	rooms.released.vesta.example	1799088966406	0	0	
bookmarks@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088966780	0	0	
giovanni@released.vesta.example	released.vesta.example	1799088966042	0	0	
balthasar@released.vesta.example	released.vesta.example	1799088968144	0	0	
escalus@released.vesta.example	released.vesta.example	1799088968268	0	0	
apothecary@released.vesta.example	released.vesta.example	1799088968018	1	0	
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088968477	0	0	
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub.released.vesta.example	1799088969247	0	0	
pantry@rooms.released.vesta.example	rooms.released.vesta.example	1799088969749	0	0	
juliet@released.vesta.example	released.vesta.example	1799088963734	0	1799088973122	unknown
mercutio@released.vesta.example	released.vesta.example	1799088964641	0	1799088973122	unknown
nurse@released.vesta.example	released.vesta.example	1799088963893	0	1799088973122	unknown
romeo@released.vesta.example	released.vesta.example	1799088964041	0	1799088973122	unknown
\.


--
-- Data for Name: accounts; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.accounts (account, domain, created_at, roster_version, generation) FROM stdin;
juliet@released.vesta.example	released.vesta.example	1799088963734	1468342196	1799088963734000
romeo@released.vesta.example	released.vesta.example	1799088964041	1874991653	1799088964041000
feast@rooms.released.vesta.example	rooms.released.vesta.example	1799088964396	0	1799088964396000
nurse@released.vesta.example	released.vesta.example	1799088963893	949199561	1799088963893000
mercutio@released.vesta.example	released.vesta.example	1799088964641	0	1799088964641000
benvolio@released.vesta.example	released.vesta.example	1799088964758	0	1799088964758000
prince@released.vesta.example	released.vesta.example	1799088964871	0	1799089769027565
paris@released.vesta.example	released.vesta.example	1799088965001	0	1799088983052682
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088965338	0	1799088965338000
friar@released.vesta.example	released.vesta.example	1799088965926	0	1799088965926000
cell@rooms.released.vesta.example	rooms.released.vesta.example	1799088966406	0	1799088966406000
bookmarks@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088966780	0	1799088966780000
giovanni@released.vesta.example	released.vesta.example	1799088966042	952758696	1799088967001000
balthasar@released.vesta.example	released.vesta.example	1799088968144	0	1799088968144000
escalus@released.vesta.example	released.vesta.example	1799088968268	0	1799088968268000
apothecary@released.vesta.example	released.vesta.example	1799088968018	0	1799089265061976
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1799088968477	0	1799088968477000
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub.released.vesta.example	1799088969247	0	1799088969247000
pantry@rooms.released.vesta.example	rooms.released.vesta.example	1799088969749	0	1799088969749000
\.


--
-- Data for Name: admin_counters; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.admin_counters (name, count, until) FROM stdin;
second factor 99b7e1595520213bd4deae1c8be4a9122f0dd0805acf0a3730a01457acf68c5e	0	1799089869050
\.


--
-- Data for Name: admin_roles; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.admin_roles (account, role, domain, source) FROM stdin;
prince@released.vesta.example	operator		
\.


--
-- Data for Name: admin_tokens; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.admin_tokens (hash, kind, name, account, role, domain, expires_at, used_at, generation, parent) FROM stdin;
bcbfe4b611d83a8f466b2e508e23e412981eafef551e28aefcb35448dfe9806d	api	script	\N	viewer		2114448965805	0	\N	\N
000a57f057d8feec3ec50a7334c36bfee62105b62c9ff47e307220e30d7e1e40	api	app	\N	back-end read	released.vesta.example	2114448968653	0	\N	\N
\.


--
-- Data for Name: archive_cutoffs; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.archive_cutoffs (domain, before_id, retention_hours, changed_at, reported_at) FROM stdin;
\.


--
-- Data for Name: archive_maintenance; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.archive_maintenance (singleton, retention_hours, expired_until, last_number, runner, leased_until, succeeded_at, failure, bounds, first_number, expired_domains, fingerprint, next_owner, next_id, sampled_for, marked_for) FROM stdin;
t	\N	0	1	0	\N	2027-01-04 18:56:02.861684+00	\N	\N	\N	\N	\N	\N	\N	\N	\N
\.


--
-- Data for Name: audit_log; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.audit_log (id, at, actor, via, command, domain, input, outcome, subjects) FROM stdin;
1799088963714304	1799088963714	vesta ctl	ctl	user.add	released.vesta.example	{"account":"juliet@released.vesta.example"}	done	[{"account":"juliet@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1799088963874638	1799088963874	vesta ctl	ctl	user.add	released.vesta.example	{"account":"nurse@released.vesta.example"}	done	[{"account":"nurse@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088964020738	1799088964020	vesta ctl	ctl	user.add	released.vesta.example	{"account":"romeo@released.vesta.example"}	done	[{"account":"romeo@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088964624797	1799088964624	vesta ctl	ctl	user.add	released.vesta.example	{"account":"mercutio@released.vesta.example"}	done	[{"account":"mercutio@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":31}}]
1799088964740847	1799088964740	vesta ctl	ctl	user.add	released.vesta.example	{"account":"benvolio@released.vesta.example"}	done	[{"account":"benvolio@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":31}}]
1799088964857056	1799088964857	vesta ctl	ctl	user.add	released.vesta.example	{"account":"prince@released.vesta.example"}	done	[{"account":"prince@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1799088964983005	1799088964983	vesta ctl	ctl	user.add	released.vesta.example	{"account":"paris@released.vesta.example"}	done	[{"account":"paris@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088965096831	1799088965096	vesta ctl	ctl	role.grant	released.vesta.example	{"account":"prince@released.vesta.example","role":"operator"}	done	[{"account":"prince@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1799088965212125	1799088965212	vesta ctl	ctl	user.lock	released.vesta.example	{"account":"paris@released.vesta.example"}	done	[{"account":"paris@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088965328998	1799088965328	vesta ctl	ctl	group.create	released.vesta.example	{"domain":"released.vesta.example","name":"Court"}	done	[]
1799088965479577	1799088965479	vesta ctl	ctl	group.add	released.vesta.example	{"domain":"released.vesta.example","name":"Court","accounts":["prince@released.vesta.example"]}	done	[{"account":"prince@released.vesta.example","field":"accounts","item":0,"bytes":{"start":0,"end":29}}]
1799088965623829	1799088965623	vesta ctl	ctl	domain.add		{"name":"mantua.example"}	done	[]
1799088965803151	1799088965803	vesta ctl	ctl	token.create		{"name":"script","role":"viewer","lifetime":"3650d"}	done	[]
1799088965912666	1799088965912	vesta ctl	ctl	user.add	released.vesta.example	{"account":"friar@released.vesta.example"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088966025455	1799088966025	vesta ctl	ctl	user.add	released.vesta.example	{"account":"john@released.vesta.example"}	done	[{"account":"john@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":27}}]
1799088966163401	1799088966163	vesta ctl	ctl	user.set-profile	released.vesta.example	{"account":"friar@released.vesta.example","name":"Laurence"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088966286245	1799088966286	vesta ctl	ctl	user.set-recovery-email	released.vesta.example	{"account":"friar@released.vesta.example","email":"cell@mail.example"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088966399345	1799088966399	vesta ctl	ctl	room.create	released.vesta.example	{"room":"cell@rooms.released.vesta.example","owner":["john@released.vesta.example"],"settings":[]}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"john@released.vesta.example","field":"owner","item":0,"bytes":{"start":0,"end":27}}]
1799088966527052	1799088966527	vesta ctl	ctl	room.subscribe	released.vesta.example	{"room":"cell@rooms.released.vesta.example","member":"friar@released.vesta.example"}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"friar@released.vesta.example","field":"member","item":0,"bytes":{"start":0,"end":28}}]
1799088966663665	1799088966663	vesta ctl	ctl	room.subscribe	released.vesta.example	{"room":"cell@rooms.released.vesta.example","member":"john@released.vesta.example"}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"john@released.vesta.example","field":"member","item":0,"bytes":{"start":0,"end":27}}]
1799088966775796	1799088966775	vesta ctl	ctl	bookmark.create	released.vesta.example	{"domain":"released.vesta.example","name":"Herbs","target":"https://herbs.example/"}	done	[]
1799088966973828	1799088966973	vesta ctl	ctl	user.rename	released.vesta.example	{"account":"john@released.vesta.example","new_name":"giovanni"}	done	[{"account":"john@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":27}},{"account":"giovanni@released.vesta.example","field":"new_name","item":0,"bytes":{"start":0,"end":8}}]
1799088967763076	1799088967763	vesta ctl	ctl	inbox.list	released.vesta.example	{"account":"friar@released.vesta.example","limit":1000}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1799088967887001	1799088967887	vesta ctl	ctl	archive.search	released.vesta.example	{"domain":"released.vesta.example","reason":"upgrade","text":"letter","limit":1000}	done	[]
1799088968004223	1799088968004	vesta ctl	ctl	user.add	released.vesta.example	{"account":"apothecary@released.vesta.example"}	done	[{"account":"apothecary@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":33}}]
1799088968127991	1799088968127	vesta ctl	ctl	user.add	released.vesta.example	{"account":"balthasar@released.vesta.example"}	done	[{"account":"balthasar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":32}}]
1799088968257440	1799088968257	vesta ctl	ctl	user.add	released.vesta.example	{"account":"escalus@released.vesta.example"}	done	[{"account":"escalus@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":30}}]
1799088968379733	1799088968379	vesta ctl	ctl	user.lock	released.vesta.example	{"account":"apothecary@released.vesta.example","duration":"3650d"}	done	[{"account":"apothecary@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":33}}]
1799088968473975	1799088968473	vesta ctl	ctl	group.create	released.vesta.example	{"domain":"released.vesta.example","name":"Verona","all_accounts":true,"shared_with":"nobody"}	done	[]
1799088968652574	1799088968652	vesta ctl	ctl	token.create	released.vesta.example	{"name":"app","role":"back-end","domain":"released.vesta.example","scopes":["read"],"lifetime":"3650d"}	done	[]
1799088968754853	1799088968754	vesta ctl	ctl	webhook.add		{"name":"watch","url":"https://watch.invalid/(hidden)","events":["report"]}	done	[]
1799088969046767	1799088969046	vesta ctl	ctl	totp.enable	released.vesta.example	{"account":"escalus@released.vesta.example","code":"(hidden)","setup":"(hidden)"}	done	[{"account":"escalus@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":30}}]
\.


--
-- Data for Name: audit_mentions; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.audit_mentions (address, id) FROM stdin;
juliet@released.vesta.example	1799088963714304
nurse@released.vesta.example	1799088963874638
romeo@released.vesta.example	1799088964020738
mercutio@released.vesta.example	1799088964624797
benvolio@released.vesta.example	1799088964740847
prince@released.vesta.example	1799088964857056
paris@released.vesta.example	1799088964983005
prince@released.vesta.example	1799088965096831
paris@released.vesta.example	1799088965212125
prince@released.vesta.example	1799088965479577
friar@released.vesta.example	1799088965912666
john@released.vesta.example	1799088966025455
friar@released.vesta.example	1799088966163401
friar@released.vesta.example	1799088966286245
cell@rooms.released.vesta.example	1799088966399345
john@released.vesta.example	1799088966399345
cell@rooms.released.vesta.example	1799088966527052
friar@released.vesta.example	1799088966527052
cell@rooms.released.vesta.example	1799088966663665
john@released.vesta.example	1799088966663665
john@released.vesta.example	1799088966973828
giovanni@released.vesta.example	1799088966973828
friar@released.vesta.example	1799088967763076
apothecary@released.vesta.example	1799088968004223
balthasar@released.vesta.example	1799088968127991
escalus@released.vesta.example	1799088968257440
apothecary@released.vesta.example	1799088968379733
escalus@released.vesta.example	1799088969046767
\.


--
-- Data for Name: backfills; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.backfills (name, "position") FROM stdin;
inboxes	\N
message-holders	\N
\.


--
-- Data for Name: bridge_reports; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.bridge_reports (domain, report, reported_at) FROM stdin;
\.


--
-- Data for Name: cache_invalidations; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.cache_invalidations (epoch, accounts) FROM stdin;
\.


--
-- Data for Name: catalog_entries; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.catalog_entries (account, key, domain, change_id, name, search_text, summary, sort_0, sort_1, sort_2, sort_3, sort_4, sort_5, sort_6, sort_7, sort_8, sort_9) FROM stdin;
feast@rooms.released.vesta.example	room	rooms.released.vesta.example	776	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N
cell@rooms.released.vesta.example	room	rooms.released.vesta.example	849	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group	roster-groups.released.vesta.example	0	Court	court  	1<group name='Court' version='87671dbfd57a'/>		court		0000000000000000	members	[]		0000000000000001	\N	\N
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub	pubsub.released.vesta.example	943	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N
pantry@rooms.released.vesta.example	room	rooms.released.vesta.example	954	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N	\N
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group	roster-groups.released.vesta.example	0	Verona	verona  	12<group name='Verona' version='b2190d9400c4' hidden='true'/>		verona		0000000000000001	nobody	[]		000000000000000c	\N	\N
\.


--
-- Data for Name: catalog_sizes; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.catalog_sizes (domain, key, part, entries) FROM stdin;
roster-groups.released.vesta.example	group	898	2
\.


--
-- Data for Name: collection_items; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.collection_items (account, collection, key, place, value) FROM stdin;
mercutio@released.vesta.example	pubsub:urn:example:diary	mab	1799088969205000	\\x3c6974656d207075626c69736865723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c65273e3c656e74727920786d6c6e733d2775726e3a6578616d706c653a6469617279273e517565656e204d61623c2f656e7472793e3c2f6974656d3e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:news	feast	1799088969258000	\\x3c6974656d207075626c69736865723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c65273e3c656e74727920786d6c6e733d2775726e3a6578616d706c653a6e657773273e412066656173743c2f656e7472793e3c2f6974656d3e
\.


--
-- Data for Name: credentials; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.credentials (account, hash, salt, iterations, stored_key, server_key, alternative_keys) FROM stdin;
juliet@released.vesta.example	SHA-1	\\xcb88af3334ed0fb0a0052618bcf0a0ef	10000	\\x81b5f522f3dd6948268edf9b7a0bebb0a6c19a78	\\x741160705608ca1d1e5c39a9ce5bc08f66194140	\N
juliet@released.vesta.example	SHA-256	\\x2f2fd2473158d4135470b243288a47fe	10000	\\xe16276131e0d16dc07867ab50bc6b57fabb983f9c2545237ebe7d792d1d9c20a	\\xb08f1d346daa9c3322a4a368b6de740f3acaf32727c66cb32b6697dbb59fe70a	\N
juliet@released.vesta.example	SHA-512	\\xfed91fad894316b1172edfe90ec10d31	10000	\\x989830475d68e1eaba84a77b801fb0b1497209a8c367a6e946123bebb1e69af77f3a7c4a07c21e2af52ab6ea7bb2dad4352677c7be7cf35585bd08f036491874	\\x38546eb29265be302798718f49778e3b69f72c2069a4cbee996ed04047afc30f7df8ab6b5e111832ddb9dc0f0f42d4f1797815a5334cc30e884bea041678a159	\N
nurse@released.vesta.example	SHA-1	\\x7f723fed39d0c11f2c7f470af029ec62	10000	\\xdb8149794709d3f031d27719f3b4116cc4aa66cd	\\xa6b5b21c9cf31a08220b5c1d321334ec0a291dd6	\N
nurse@released.vesta.example	SHA-256	\\x30c7d80dd97466a3934ccc6032210692	10000	\\x9dc2f256dc650353d3c30e18e9ca950ba6cca2c1e6b7b56f4098303857ca8d0f	\\x89968bcdb1063fa9b308c2bc61fd4ccaa138e3d94b93243c25acd49979342957	\N
nurse@released.vesta.example	SHA-512	\\x5ee7b566c35f13b076d16ae53e72b02c	10000	\\x5857fdfcdd4c87889fd2c371b6e7f5760d352b9285e877c2d2c998fc5717f9110c324ce63150817e3b02ec11b6735081ffbbea0ba7349a87eb8bb9e450a8a822	\\x6fcda30f8c078a7cc4ecac1037e7814e6f65f0247018443210586341ddc78897d31ea5e37758fb1d888d18f6aa482d9bcc040e3c3b8104188b307a325c8db78d	\N
romeo@released.vesta.example	SHA-1	\\xa8ef435e6cc2f73720969fdbfa31f873	10000	\\x5e7d8aae7a33583107fb0d9e3b8430334ee5cc7f	\\x55a9cccc45442e7239064a1e111147f7dd10e74a	\N
romeo@released.vesta.example	SHA-256	\\x566aed9fb956fe3b54b17676537fb026	10000	\\x411577a5430618fb0d59782fed836e1f4a41d879d2b02e514dc77992edad00bf	\\x1b3b0d5970b2ebd3e78dc9b58f7981f4907a1ea7bea2fc0afed49d73522c2017	\N
romeo@released.vesta.example	SHA-512	\\x6167e6fcab0f18964a5f96ef899d674b	10000	\\xb9a9609c5180550fbad1ba7619143e96270d64314f9bf991c193d1b40c1d76fe4d046606f9f539d31ce9f84a0767175f6be6abe552a90a08f7c8eff8e34f3edc	\\x995dbcb30f56c9597302f14367df3c9057c4eb046a10d7fd400725b6f2c0d8f9ea6d14adf152b9f13db0224de94604ddd53b729a782716a172ecaa0db4a6073c	\N
mercutio@released.vesta.example	SHA-1	\\xa63a9fe8a58f29e6f0e9240603c060c3	10000	\\xda2e50cc8844cfe8669a061ad599423a0432e766	\\xb75386213040f86caec0853226e69c0091a533eb	\N
mercutio@released.vesta.example	SHA-256	\\x665a620d3e1cf2ae7626be72ee6b277a	10000	\\x2655aa8b5c56d854d03943b8b1937136b6a969bc40717bd884732ed7e16bc188	\\x039ec986ece2815ee5b6af58c17f65951d03794c9984d64e46b7d384abae5d95	\N
mercutio@released.vesta.example	SHA-512	\\x59dc14ec718c12db95867c46f27c1c8e	10000	\\xc87e699e63820edf81893dffa176991ca123c04e9ec2add624d180748dc5a0cc82860898e5fe70b9f10100d7fea0884d58b6a844b0f44aa4901ddebaf582cec1	\\x52123497002969a26c5026bef0b878bbae47275e2806d27e5ba25496bf5277594aea84cc5537b0e5dd7fbbd8edb1f573221a9de2b7eb31f9fdb5827956107677	\N
benvolio@released.vesta.example	SHA-1	\\x8125a334a00f0735f0ec949ea4c107d7	10000	\\x1526cff87b26fd97504e73cb379c9426434f73b1	\\x06626fbc283c10829b183a039fde2cc1e3e1911b	\N
benvolio@released.vesta.example	SHA-256	\\xfcb1e9410fa74281c6b592f27db705d6	10000	\\x1f53853e7a4dae87f3f56136f7375e6c975c1ef323a9703fc78fc34eb6eb5b6f	\\x6cf723243ee027797ffd1d2cf0a702bca7fbc5572bdef84c4de59cfcf27ee7b3	\N
benvolio@released.vesta.example	SHA-512	\\xdfbf309d87e1aeb915385939256d16f9	10000	\\xf260b296b85e8be154abd8217a4ac7adb56df232b569515fd2390d10019ad8217bc186fa177ccff106c68016c09401da6334b8273c848fb3192e8a4b79ca9c67	\\xe7eef1a1e3fb214786f0c06ec55238206dc9c844d19046a06c6b8fc89f123e7b8fe56606c56eb1d4adfbec31cceee1222216b837afe5e904ed81b82f60d781d2	\N
prince@released.vesta.example	SHA-1	\\x7d0ca439ac5e04e4f0d816631a4c9498	10000	\\x6eb40e6d93f8691cbf51f0c1b01aa76e65380994	\\xa787dc540aa28a5d8fd3d126a27f318d7d2541c5	\N
prince@released.vesta.example	SHA-256	\\xbf6cec5333b235bf72f5a940055d92de	10000	\\xbb9a577f10535de58cf0bb9def94add1154e89490f0b4a61d3d5e8d571ef7fca	\\xe53447b2a7077c7762daec5d8461540ea04ac6367c63c9f4c491b603db7e200c	\N
prince@released.vesta.example	SHA-512	\\xac2491e6010c633ebb9d9e90f9794617	10000	\\x565231e54135c652ce821b0fd3017c23c3f4071e1361236ef047d384e7f6ad200b2101a7335892f821c6119147750c67ade759efac4b32748825324c03215baa	\\xaa56bd481c0e252c8aab1452199158973f3981100991e120f384af0d1b491da54526f0c02cd7f84594d65aea72a62feeb99990b98f58c638490b4b3df5a6ee33	\N
paris@released.vesta.example	SHA-1	\\xb872d401bf0b44846cf3a2b066299e60	10000	\\xfb39ff6d115013495e695d9d2202ca8372b1c785	\\xd2525e593e4249eda0524f58039930d7be1f5632	\N
paris@released.vesta.example	SHA-256	\\x9308209c00429116e3130efbebb1b5ef	10000	\\xc399741b6dff6451f84bf195635b0acb2aecaed6067cba254e1add4462fd9766	\\xcaf8093b85e1cd44f040c5ad220cccc9eeb88057670621563479a922b95f153c	\N
paris@released.vesta.example	SHA-512	\\xaecea7cb5895471096ce8c4c49082c76	10000	\\xba73c7806ebd52a015366e07dd281def3f6c8cdd5a367611f561549fe6e713142fa6a918a3c1ed375906a27ef6e1001038226bc1b30e679bb5721b72893deead	\\x27890d26edef0dafd0dd4774b7955d166e2f2a9fc27b0579a6164b786afeaa38f96eb3d1cdcb7b4dbfe05e8409b1bb39b131517e2237217cde95db317f9d366b	\N
friar@released.vesta.example	SHA-1	\\x4e3e4eae768b4b3476df432dc62587ba	10000	\\x0bc80d48afb66da48b784c5e56731de24b42cceb	\\x08f9a5dc9be331d791f8eb5bfd12a1bbbb4ac00b	\N
friar@released.vesta.example	SHA-256	\\x4af83062bfd2ca289d931d602777cfac	10000	\\x7d2832b3f06d6972e3ac60e44c2f9f719f5cb95586b45a73aa185208210900f8	\\xf678b3257f6a2cbbf7328e779f1124e9241bbd15b550be28bb2e33ae6777175a	\N
friar@released.vesta.example	SHA-512	\\xa8e7139a4ea9fcb23be1c693d2028111	10000	\\x4342600ad3e19753695845d7f378158aa539a485bfabfd028c87fb9bfdfc34d3a68bec14f046a4f93b678072c99c7d8966747c0bb9f9a9f38784760e7ccf1507	\\x10f4580bc7bb07cbdcaf371671a324f9d124bbedf55b9870df801abb976d0837b684549624c403908993f40898c044f76d3bce5fe52609bcb53bd2104b808c53	\N
giovanni@released.vesta.example	SHA-1	\\xf47853dd3e3167e7dea935cc0f841f9a	10000	\\xa51902af0106ad8a81c1bd7e751550435ed6a288	\\x31cffefcae0b0bdf9ccc567ac1457dc78b177181	\N
giovanni@released.vesta.example	SHA-256	\\xb07eb528f6d0b4bae14d3d6fab9f31ff	10000	\\xaa0b31c4d3cb11e8f1a13625100dfbf9337850585e93c66849aabca3f86e2036	\\x964e091a074764aa5f7a633c79c2ce4fb65d23b29ee76e522211e1f42c2c918a	\N
giovanni@released.vesta.example	SHA-512	\\xd31946589fce9080bc42b1377243d522	10000	\\x412293a9c61d4676266a7b55d8158bca62da8504790eba4bd270864a23dc08b179dc76d24c34e35b04760bc6def27ab3f11787ffec2edc992e9b6e569de91683	\\x9a7e4d125fa8e580b640ac51ff9557b9da48e714ea914c520e9977879d69fce8aa822dc0d4592c44b4922725782d013fb90a123326040134bcd02675bfb38abc	\N
apothecary@released.vesta.example	SHA-1	\\xd458ff8ddf3bbe237edb8c492b4bbe0e	10000	\\x09e78bf69943744aa8bd8e802599727cf39cf4a8	\\x3d78899857e6e2428255b22960f8d537b09cc957	\N
apothecary@released.vesta.example	SHA-256	\\xe28ec9c9bfb22ff7e7a85c06474ef202	10000	\\x31eef0cfafedf211f956c2a1319aeb4fe6ce430b038584be8ea86f783d9844c7	\\x1c07efc3a04cd92b08eb45e6ff97ead2a40a20b273b65faf38221ebfcf8ff2df	\N
apothecary@released.vesta.example	SHA-512	\\x6e088474537dd0143903fccd31c76036	10000	\\xcfd32b6db30b62ae5d437c1ed78a3d21f51a0517236ac6cbbe9c364ea3966877bea4cea929f19d08891d574cb3f8c8be1ad731641f3ea10781cd26b7cb4a908d	\\xfa16f6cca599b49549d07f7995092e85a61b8a4af8085cf93b67b39a637dc245789698f5b9ecd22eb8413d104efe0ca648c9a152f8c67d807471abb46e6f2b28	\N
balthasar@released.vesta.example	SHA-1	\\x12e242644874f5ca77c4e722dbcf1950	10000	\\x4152df63c3e0021a15131be615176d8edae8e152	\\xaa0cf653c6a52788aeb594b2f892f4b6152968ea	\N
balthasar@released.vesta.example	SHA-256	\\x235e77d13bb3479c1a4b904071e85294	10000	\\x73558109592b7066efad89cd0c67520a9859f288e258a59edbb67f6bce4e587a	\\x01b19c0adad83051873e9ff4640bb8e67f1bcbc1154bdadc8a2b0d9e70accefc	\N
balthasar@released.vesta.example	SHA-512	\\xfccd149610b1f73c427633713427ae24	10000	\\xd7a69fb50164b8740bda3f1d747bff661774f7dc027b10faaf6cc0e904928403743819008eb87db873d3a62128d61a29056917ee8cc9f6485f4f60d20e9da044	\\x1dacdb21a9a02faa03f12f0d614cf50174029575d6ab07938ab66c37340902d7151289bdba4cd41041f8d2e32ff06392abd5a68024f745dc2bb79587265a6826	\N
escalus@released.vesta.example	SHA-1	\\xe590d1b3d73364fef029515ba34a3aeb	10000	\\x1321bdc17296ebc1896f204bda14c513f5839751	\\x6286e739f09f0e05c38c4ed7769a37882696acc0	\N
escalus@released.vesta.example	SHA-256	\\xeb06ca9640b3bef998aafc540f323669	10000	\\x068a5f30db609ce75cf8f8bced7f8dae9445d0a51ccf9165c01f4b1d2baafabd	\\xb431cce03af01b74eef57cf2b5c4fcb795c78e50bd798116b90f97ee8ee950b1	\N
escalus@released.vesta.example	SHA-512	\\xb9879b47060bd5d49541d679cc358227	10000	\\x2cce1ff05edf357e5737791b21b99d74e37f3ae001d7d6c4730545e07f8e4284f33ba0d37c86b0f36f9c5aca37903702ea95c2ad93bf048183c2f238c37bd472	\\x6cca3694154ab9930ae798d825cca45cc42d4d63cdcb65deb3b72e911c1930687309bfd3daa5576fbd432578d7ae980b9324f4ad271f862bbc199d2fceee76e6	\N
\.


--
-- Data for Name: deployment_counters; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.deployment_counters (name, value) FROM stdin;
generation	1
indexed-generation	1
distribution-supported	1
claims-supported	1
holder-deletions	1
\.


--
-- Data for Name: deployment_secrets; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.deployment_secrets (name, value) FROM stdin;
cluster	\\x3aa817bf0e0f0c83d62ca0ba0b03d36ad5da892411768e3d9d0d4e16c6fc79b8
data-key	\\x76657374612d656e637279707465643a313a443739344458713758535331743372696c4a2b4132333562663257474a6c646b4159536b58554449464158456e724d7762496d73546f6a663130737149526e63684e4537737a49324248752b31454d63504259557a5435516e323472753137785152665135374948496338727168476a332f335641715a686e416b3d
scram-decoy	\\x8267fa98de0a3de10d61c1298a08aabb80697a16ce597a6464258f959886a130
archive-ids	\\x2ec87e03b462cec2e3508dd45c60e2153de05c1e8e64f97e3b56ec68c2f4fe82
second-factor	\\x76657374612d656e637279707465643a313a7554427353766c4f2b71614b73557a537a456f645134596f6e52522f794435434a6a684e76706c464561596853375967757954336d534b5a3043595079315750575042615a586e593262722b5471312f
last-backup	\\x000001a2e20f16d4
cluster-heartbeat	\\x000001a2e20f2601
progress:router-0	\\x000001a2e20f3090
\.


--
-- Data for Name: directory_state; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.directory_state (domain, state) FROM stdin;
\.


--
-- Data for Name: fences; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.fences (shard, generation, term) FROM stdin;
1	1	1
6	1	1
7	1	1
4	1	1
5	1	1
0	1	1
3	1	1
2	1	1
\.


--
-- Data for Name: group_changes; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.group_changes (entity, part, domain, change_id) FROM stdin;
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group	roster-groups.released.vesta.example	816
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	group	roster-groups.released.vesta.example	920
\.


--
-- Data for Name: group_members; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.group_members (entity, account, name_key, search_text, is_folded) FROM stdin;
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	prince@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	apothecary@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	balthasar@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	benvolio@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	escalus@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	friar@released.vesta.example	0laurence		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	giovanni@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	juliet@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	mercutio@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	nurse@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	paris@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	prince@released.vesta.example	1		t
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	romeo@released.vesta.example	0romeo montague		t
\.


--
-- Data for Name: group_sizes; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.group_sizes (account, part, members) FROM stdin;
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	0	1
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	0	12
\.


--
-- Data for Name: group_viewers; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.group_viewers (account, viewers, domain) FROM stdin;
\.


--
-- Data for Name: idempotency_keys; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.idempotency_keys (key_digest, domain, fingerprint, message_id, created_at, attempts, successes) FROM stdin;
\.


--
-- Data for Name: inbox_chats; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.inbox_chats (account, key, last_id, unread, accepted) FROM stdin;
romeo@released.vesta.example	inbox:chat:juliet@released.vesta.example	1886481509909004288	0	1
juliet@released.vesta.example	inbox:chat:romeo@released.vesta.example	1886481509922635776	3	1
giovanni@released.vesta.example	inbox:chat:friar@released.vesta.example	1886481512508424192	0	1
friar@released.vesta.example	inbox:chat:giovanni@released.vesta.example	1886481512526249984	1	0
\.


--
-- Data for Name: inbox_domains; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.inbox_domains (account, domain, strangers, oldest_id) FROM stdin;
friar@released.vesta.example	released.vesta.example	1	1886481512526249984
\.


--
-- Data for Name: inbox_totals; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.inbox_totals (account, chats, accepted, unread_chats, unread) FROM stdin;
romeo@released.vesta.example	1	1	0	0
juliet@released.vesta.example	1	1	1	3
giovanni@released.vesta.example	1	1	0	0
friar@released.vesta.example	1	0	1	1
\.


--
-- Data for Name: inbox_values; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.inbox_values (owner, key, value) FROM stdin;
\.


--
-- Data for Name: log_entries_p0; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.log_entries_p0 (id, owner, peer_hash, archived, waiting, peer, ingress, origin, stanza) FROM stdin;
1886481509882789888	1	216260719	t	f	romeo@released.vesta.example/orchard	\\x3c36b7e7d3d94fe1911aad6a6a92e580	\\xb26badc115f9c8a63c571205851f9a28	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d312720786d6c3a6c616e673d27656e273e3c626f64793e66697273743c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f31272f3e3c2f6d6573736167653e
1886481509885935616	1	216260719	t	f	romeo@released.vesta.example/orchard	\\xb6c6036499aa126b5b65f585245c54b9	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d322720786d6c3a6c616e673d27656e273e3c626f64793e7365636f6e643c2f626f64793e3c2f6d6573736167653e
1886481509878595584	3	822505282	t	f	juliet@released.vesta.example	\\x3c36b7e7d3d94fe1911aad6a6a92e580	\\xb26badc115f9c8a63c571205851f9a28	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d312720786d6c3a6c616e673d27656e273e3c626f64793e66697273743c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f31272f3e3c2f6d6573736167653e
1886481509882789888	3	822505282	t	f	juliet@released.vesta.example	\\xb6c6036499aa126b5b65f585245c54b9	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d322720786d6c3a6c616e673d27656e273e3c626f64793e7365636f6e643c2f626f64793e3c2f6d6573736167653e
1886481509909004288	3	822505282	t	f	juliet@released.vesta.example	\\x2f1f20d46c764f465c5e31064f40637d	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d332720786d6c3a6c616e673d27656e273e3c626f64793e6f66666c696e653c2f626f64793e3c2f6d6573736167653e
1886481509922635776	1	216260719	t	t	romeo@released.vesta.example/orchard	\\x2f1f20d46c764f465c5e31064f40637d	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d332720786d6c3a6c616e673d27656e273e3c626f64793e6f66666c696e653c2f626f64793e3c2f6d6573736167653e
1886481509981356032	4	-401678814	t	f	feast@rooms.released.vesta.example/romeo	\\xd34752414749eff9421edb4a9af1df22	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772312720786d6c3a6c616e673d27656e273e3c626f64793e77656c636f6d653c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276562336262396363343633333936616637623431313339363532333865613463272f3e3c617574686f7220786d6c6e733d2775726e3a76657374613a6175646974272069643d276365383136346563643965643563616566346438343930356632633431323939272f3e3c2f6d6573736167653e
1886481509992890368	4	-401678814	t	f	feast@rooms.released.vesta.example/romeo	\\x1d43727d586fc4fe49d4ff0c58f3a2ab	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772322720786d6c3a6c616e673d27656e273e3c7375626a6563743e4d61736b733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d276562336262396363343633333936616637623431313339363532333865613463272f3e3c617574686f7220786d6c6e733d2775726e3a76657374613a6175646974272069643d276365383136346563643965643563616566346438343930356632633431323939272f3e3c2f6d6573736167653e
1886481512512618496	12	-847545303	t	f	cell@rooms.released.vesta.example/john	\\x687e16f989f5b66fd0860a316e292b5a	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2763656c6c40726f6f6d732e72656c65617365642e76657374612e6578616d706c652f6a6f686e2720747970653d2767726f7570636861742720786d6c3a6c616e673d27656e273e3c626f64793e71756172616e74696e653c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273561306430313235653533666430653762383338383334616130633530663465272f3e3c617574686f7220786d6c6e733d2775726e3a76657374613a6175646974272069643d273233306139326331616232613436396661336363326430313865323234316532272f3e3c2f6d6573736167653e
1886481512508424192	11	-297770771	t	f	friar@released.vesta.example	\\x2731e487e72278abadbd61912385a511	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2767696f76616e6e694072656c65617365642e76657374612e6578616d706c652f706f67367a6f6d326465627669366d35786f7472337964756f632720746f3d2766726961724072656c65617365642e76657374612e6578616d706c652720747970653d27636861742720786d6c3a6c616e673d27656e273e3c626f64793e746865206c65747465723c2f626f64793e3c2f6d6573736167653e
1886481512526249984	10	-1630755974	t	t	giovanni@released.vesta.example/pog6zom2debvi6m5xotr3yduoc	\\x2731e487e72278abadbd61912385a511	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2767696f76616e6e694072656c65617365642e76657374612e6578616d706c652f706f67367a6f6d326465627669366d35786f7472337964756f632720746f3d2766726961724072656c65617365642e76657374612e6578616d706c652720747970653d27636861742720786d6c3a6c616e673d27656e273e3c626f64793e746865206c65747465723c2f626f64793e3c2f6d6573736167653e
\.


--
-- Data for Name: log_entries_p1; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.log_entries_p1 (id, owner, peer_hash, archived, waiting, peer, ingress, origin, stanza) FROM stdin;
\.


--
-- Data for Name: login_history; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.login_history (account, hour, address, method, outcome, attempts, last_at, was_delayed, generation) FROM stdin;
juliet@released.vesta.example	499746	127.0.0.1	SCRAM-SHA-512-PLUS	success	2	1799088964315	0	0
romeo@released.vesta.example	499746	127.0.0.1	SCRAM-SHA-512-PLUS	success	2	1799088964253	0	0
mercutio@released.vesta.example	499746	127.0.0.1	SCRAM-SHA-512-PLUS	success	1	1799088969202	0	0
nurse@released.vesta.example	499746	127.0.0.1	SCRAM-SHA-512-PLUS	success	3	1799088969839	0	0
\.


--
-- Data for Name: logs; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.logs (number, account, last_id, oldest_id, retention_days) FROM stdin;
1	juliet@released.vesta.example	0	0	0
2	nurse@released.vesta.example	0	0	0
3	romeo@released.vesta.example	0	0	0
4	feast@rooms.released.vesta.example	0	0	0
5	mercutio@released.vesta.example	0	0	0
6	benvolio@released.vesta.example	0	0	0
7	prince@released.vesta.example	0	0	0
8	paris@released.vesta.example	0	0	0
9	60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	0	0	0
10	friar@released.vesta.example	0	0	0
12	cell@rooms.released.vesta.example	0	0	0
13	bookmarks@roster-groups.released.vesta.example	0	0	0
11	giovanni@released.vesta.example	0	0	0
14	apothecary@released.vesta.example	0	0	0
15	balthasar@released.vesta.example	0	0	0
16	escalus@released.vesta.example	0	0	0
17	33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	0	0	0
18	19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	0	0	0
19	pantry@rooms.released.vesta.example	0	0	0
\.


--
-- Data for Name: message_claims; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.message_claims (owner, account, token, last_id) FROM stdin;
\.


--
-- Data for Name: message_holders; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.message_holders (digest, first_id, last_id, owner, mark) FROM stdin;
-7483027515664021929	0	9223372036854775807	3	\N
-3262658113511550615	0	9223372036854775807	1	\N
4206946099352221337	1886481509981356032	1886484876333416447	4	\N
7126549226827985209	1886481512512618496	1886484876333416447	12	\N
-8267409763988519382	0	9223372036854775807	11	\N
-5593147309827545197	1886481512508424192	1886484876333416447	11	\N
5572779455637148632	0	9223372036854775807	10	\N
\.


--
-- Data for Name: pending_erasures; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.pending_erasures (account, pseudonym, tried_at) FROM stdin;
\.


--
-- Data for Name: pending_removals; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.pending_removals (account) FROM stdin;
\.


--
-- Data for Name: pending_renames; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.pending_renames (account, old_name, blocks_login) FROM stdin;
\.


--
-- Data for Name: recovery_emails; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.recovery_emails (account, email, source) FROM stdin;
friar@released.vesta.example	cell@mail.example	administrator
\.


--
-- Data for Name: roster_items; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.roster_items (account, contact, name, item_groups, subscription, pending_out, pending_in, approved, listed) FROM stdin;
juliet@released.vesta.example	romeo@released.vesta.example	\N	[]	both	f	\N	f	t
romeo@released.vesta.example	juliet@released.vesta.example	Jülie	["Capulets"]	both	f	\N	f	t
nurse@released.vesta.example	juliet@released.vesta.example	\N	[]	none	t	\N	f	t
juliet@released.vesta.example	nurse@released.vesta.example	\N	[]	none	f	\\x3c70726573656e636520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d276e757273654072656c65617365642e76657374612e6578616d706c652720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d277375627363726962652720786d6c3a6c616e673d27656e272f3e	f	f
\.


--
-- Data for Name: runtime_settings; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.runtime_settings (scope, key, value, changed_at) FROM stdin;
mantua.example	host		1799088965687
webhooks/watch	webhooks	{"name":"watch","url":"vesta-encrypted:1:fkX/nsB5Wo5/Sm7zfJta2jrLOANL4dCOP2tIbTaVP8Xlpp7VAP9k+t2LjOF7uCPIR2pgmK8YcvAb","events":["report"],"secret":"vesta-encrypted:1:5AJWC4GNkolsKWGEyzBCb3SR2Sck1OAZkmGXxuXuCL1QGTxPLm9CFm90UD9jgUz1NtsZ70pThYD1FBTLmDNuiKc/qRu55imBA1TqUv+8"}	1799088968819
\.


--
-- Data for Name: search_entries_p0; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.search_entries_p0 (id, owner, words, domain_key) FROM stdin;
1886481509882789888	1	'first'	-182237391
1886481509885935616	1	'second'	-182237391
1886481509878595584	3	'first'	-182237391
1886481509882789888	3	'second'	-182237391
1886481509909004288	3	'offline'	-182237391
1886481509922635776	1	'offline'	-182237391
1886481509981356032	4	'welcome'	-37817077
1886481512512618496	12	'quarantine'	-37817077
1886481512508424192	11	'letter' 'the'	-182237391
1886481512526249984	10	'letter' 'the'	-182237391
\.


--
-- Data for Name: search_entries_p1; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.search_entries_p1 (id, owner, words, domain_key) FROM stdin;
\.


--
-- Data for Name: sso_roles; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.sso_roles (account, role, domain) FROM stdin;
\.


--
-- Data for Name: statistics; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.statistics (domain, metric, day, subject, value) FROM stdin;
released.vesta.example	logins	20822		9
released.vesta.example	messages	20822		11
released.vesta.example	room	20822	cell@rooms.released.vesta.example	1
released.vesta.example	room	20822	feast@rooms.released.vesta.example	1
\.


--
-- Data for Name: user_index; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.user_index (account, domain, change_id, name, email, folded_name, folded_email, search_text) FROM stdin;
feast@rooms.released.vesta.example	rooms.released.vesta.example	772					
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	roster-groups.released.vesta.example	810					
cell@rooms.released.vesta.example	rooms.released.vesta.example	842					
bookmarks@roster-groups.released.vesta.example	roster-groups.released.vesta.example	857					
benvolio@released.vesta.example	released.vesta.example	0					\n\n\nbenvolio@released.vesta.example
friar@released.vesta.example	released.vesta.example	0	Laurence		laurence		laurence\n\n  \nfriar@released.vesta.example
giovanni@released.vesta.example	released.vesta.example	0					\n\n\ngiovanni@released.vesta.example
juliet@released.vesta.example	released.vesta.example	0					\n\n\njuliet@released.vesta.example
mercutio@released.vesta.example	released.vesta.example	0					\n\n\nmercutio@released.vesta.example
nurse@released.vesta.example	released.vesta.example	0					\n\n\nnurse@released.vesta.example
paris@released.vesta.example	released.vesta.example	0					\n\n\nparis@released.vesta.example
prince@released.vesta.example	released.vesta.example	0					\n\n\nprince@released.vesta.example
romeo@released.vesta.example	released.vesta.example	0	Romeo Montague		romeo montague		romeo montague\n\n  \nromeo@released.vesta.example
apothecary@released.vesta.example	released.vesta.example	894					
balthasar@released.vesta.example	released.vesta.example	899					
escalus@released.vesta.example	released.vesta.example	903					
33eea7315e3e7e921cdb2cb3a2964311@roster-groups.released.vesta.example	roster-groups.released.vesta.example	914					
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub.released.vesta.example	942					
pantry@rooms.released.vesta.example	rooms.released.vesta.example	949					
\.


--
-- Data for Name: value_mentions; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.value_mentions (name, key, account) FROM stdin;
\\x747962616c74	archive	romeo@released.vesta.example
\\x747962616c74	blocklist	mercutio@released.vesta.example
\\x6d6572637574696f	pubsub	19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example
\.


--
-- Data for Name: webhook_deliveries; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.webhook_deliveries (webhook, id, event, body, status, attempts, created_at, due_at, response) FROM stdin;
\.


--
-- Name: account_counts_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.account_counts_id_seq', 45, true);


--
-- Name: audit_log_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.audit_log_id_seq', 1799088969046767, true);


--
-- Name: logs_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.logs_number_seq', 19, true);


--
-- Name: _sqlx_migrations _sqlx_migrations_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public._sqlx_migrations
    ADD CONSTRAINT _sqlx_migrations_pkey PRIMARY KEY (version);


--
-- Name: account_activity account_activity_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_activity
    ADD CONSTRAINT account_activity_pkey PRIMARY KEY (account);


--
-- Name: account_counts account_counts_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_counts
    ADD CONSTRAINT account_counts_pkey PRIMARY KEY (domain, metric, day, client, id);


--
-- Name: account_data account_data_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_data
    ADD CONSTRAINT account_data_pkey PRIMARY KEY (account, key);


--
-- Name: account_ids account_ids_account_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_ids
    ADD CONSTRAINT account_ids_account_key UNIQUE (account);


--
-- Name: account_ids account_ids_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_ids
    ADD CONSTRAINT account_ids_pkey PRIMARY KEY (id);


--
-- Name: account_locks account_locks_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_locks
    ADD CONSTRAINT account_locks_pkey PRIMARY KEY (account);


--
-- Name: account_properties account_properties_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_properties
    ADD CONSTRAINT account_properties_pkey PRIMARY KEY (account);


--
-- Name: account_states account_states_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_states
    ADD CONSTRAINT account_states_pkey PRIMARY KEY (account);


--
-- Name: accounts accounts_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.accounts
    ADD CONSTRAINT accounts_pkey PRIMARY KEY (account);


--
-- Name: admin_counters admin_counters_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.admin_counters
    ADD CONSTRAINT admin_counters_pkey PRIMARY KEY (name);


--
-- Name: admin_roles admin_roles_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.admin_roles
    ADD CONSTRAINT admin_roles_pkey PRIMARY KEY (account);


--
-- Name: admin_tokens admin_tokens_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.admin_tokens
    ADD CONSTRAINT admin_tokens_pkey PRIMARY KEY (hash);


--
-- Name: archive_cutoffs archive_cutoffs_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_cutoffs
    ADD CONSTRAINT archive_cutoffs_pkey PRIMARY KEY (domain);


--
-- Name: archive_maintenance archive_maintenance_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.archive_maintenance
    ADD CONSTRAINT archive_maintenance_pkey PRIMARY KEY (singleton);


--
-- Name: audit_log audit_log_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.audit_log
    ADD CONSTRAINT audit_log_pkey PRIMARY KEY (id);


--
-- Name: audit_mentions audit_mentions_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.audit_mentions
    ADD CONSTRAINT audit_mentions_pkey PRIMARY KEY (address, id);


--
-- Name: backfills backfills_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.backfills
    ADD CONSTRAINT backfills_pkey PRIMARY KEY (name);


--
-- Name: bridge_reports bridge_reports_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.bridge_reports
    ADD CONSTRAINT bridge_reports_pkey PRIMARY KEY (domain);


--
-- Name: cache_invalidations cache_invalidations_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.cache_invalidations
    ADD CONSTRAINT cache_invalidations_pkey PRIMARY KEY (epoch);


--
-- Name: catalog_entries catalog_entries_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.catalog_entries
    ADD CONSTRAINT catalog_entries_pkey PRIMARY KEY (account, key);


--
-- Name: catalog_sizes catalog_sizes_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.catalog_sizes
    ADD CONSTRAINT catalog_sizes_pkey PRIMARY KEY (domain, key, part);


--
-- Name: collection_items collection_items_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.collection_items
    ADD CONSTRAINT collection_items_pkey PRIMARY KEY (account, collection, key);


--
-- Name: credentials credentials_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.credentials
    ADD CONSTRAINT credentials_pkey PRIMARY KEY (account, hash);


--
-- Name: deployment_counters deployment_counters_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.deployment_counters
    ADD CONSTRAINT deployment_counters_pkey PRIMARY KEY (name);


--
-- Name: deployment_secrets deployment_secrets_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.deployment_secrets
    ADD CONSTRAINT deployment_secrets_pkey PRIMARY KEY (name);


--
-- Name: directory_state directory_state_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.directory_state
    ADD CONSTRAINT directory_state_pkey PRIMARY KEY (domain);


--
-- Name: fences fences_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.fences
    ADD CONSTRAINT fences_pkey PRIMARY KEY (shard);


--
-- Name: group_changes group_changes_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_changes
    ADD CONSTRAINT group_changes_pkey PRIMARY KEY (entity, part);


--
-- Name: group_members group_members_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_members
    ADD CONSTRAINT group_members_pkey PRIMARY KEY (entity, account);


--
-- Name: group_sizes group_sizes_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_sizes
    ADD CONSTRAINT group_sizes_pkey PRIMARY KEY (account, part);


--
-- Name: group_viewers group_viewers_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_viewers
    ADD CONSTRAINT group_viewers_pkey PRIMARY KEY (account, viewers);


--
-- Name: idempotency_keys idempotency_keys_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.idempotency_keys
    ADD CONSTRAINT idempotency_keys_pkey PRIMARY KEY (key_digest);


--
-- Name: inbox_chats inbox_chats_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.inbox_chats
    ADD CONSTRAINT inbox_chats_pkey PRIMARY KEY (key, account);


--
-- Name: inbox_domains inbox_domains_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.inbox_domains
    ADD CONSTRAINT inbox_domains_pkey PRIMARY KEY (domain, account);


--
-- Name: inbox_totals inbox_totals_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.inbox_totals
    ADD CONSTRAINT inbox_totals_pkey PRIMARY KEY (account);


--
-- Name: inbox_values inbox_values_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.inbox_values
    ADD CONSTRAINT inbox_values_pkey PRIMARY KEY (owner, key);


--
-- Name: log_entries log_entries_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries
    ADD CONSTRAINT log_entries_pkey PRIMARY KEY (owner, id);


--
-- Name: log_entries_p0 log_entries_p0_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries_p0
    ADD CONSTRAINT log_entries_p0_pkey PRIMARY KEY (owner, id);


--
-- Name: log_entries_p1 log_entries_p1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries_p1
    ADD CONSTRAINT log_entries_p1_pkey PRIMARY KEY (owner, id);


--
-- Name: login_history login_history_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.login_history
    ADD CONSTRAINT login_history_pkey PRIMARY KEY (account, hour, address, method, outcome);


--
-- Name: logs logs_account_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.logs
    ADD CONSTRAINT logs_account_key UNIQUE (account);


--
-- Name: logs logs_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.logs
    ADD CONSTRAINT logs_pkey PRIMARY KEY (number);


--
-- Name: message_claims message_claims_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_claims
    ADD CONSTRAINT message_claims_pkey PRIMARY KEY (owner);


--
-- Name: message_holders message_holders_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_holders
    ADD CONSTRAINT message_holders_pkey PRIMARY KEY (digest, owner);


--
-- Name: pending_erasures pending_erasures_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_erasures
    ADD CONSTRAINT pending_erasures_pkey PRIMARY KEY (account);


--
-- Name: pending_removals pending_removals_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_removals
    ADD CONSTRAINT pending_removals_pkey PRIMARY KEY (account);


--
-- Name: pending_renames pending_renames_old_name_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_renames
    ADD CONSTRAINT pending_renames_old_name_key UNIQUE (old_name);


--
-- Name: pending_renames pending_renames_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_renames
    ADD CONSTRAINT pending_renames_pkey PRIMARY KEY (account);


--
-- Name: recovery_emails recovery_emails_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.recovery_emails
    ADD CONSTRAINT recovery_emails_pkey PRIMARY KEY (account);


--
-- Name: roster_items roster_items_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster_items
    ADD CONSTRAINT roster_items_pkey PRIMARY KEY (account, contact);


--
-- Name: runtime_settings runtime_settings_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.runtime_settings
    ADD CONSTRAINT runtime_settings_pkey PRIMARY KEY (scope, key);


--
-- Name: search_entries search_entries_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries
    ADD CONSTRAINT search_entries_pkey PRIMARY KEY (owner, id);


--
-- Name: search_entries_p0 search_entries_p0_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries_p0
    ADD CONSTRAINT search_entries_p0_pkey PRIMARY KEY (owner, id);


--
-- Name: search_entries_p1 search_entries_p1_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries_p1
    ADD CONSTRAINT search_entries_p1_pkey PRIMARY KEY (owner, id);


--
-- Name: sso_roles sso_roles_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sso_roles
    ADD CONSTRAINT sso_roles_pkey PRIMARY KEY (account);


--
-- Name: statistics statistics_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.statistics
    ADD CONSTRAINT statistics_pkey PRIMARY KEY (domain, metric, day, subject);


--
-- Name: user_index user_index_account_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.user_index
    ADD CONSTRAINT user_index_account_key UNIQUE (account);


--
-- Name: user_index user_index_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.user_index
    ADD CONSTRAINT user_index_pkey PRIMARY KEY (domain, account);


--
-- Name: value_mentions value_mentions_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.value_mentions
    ADD CONSTRAINT value_mentions_pkey PRIMARY KEY (name, key, account);


--
-- Name: webhook_deliveries webhook_deliveries_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.webhook_deliveries
    ADD CONSTRAINT webhook_deliveries_pkey PRIMARY KEY (webhook, id);


--
-- Name: account_activity_by_time; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_activity_by_time ON public.account_activity USING btree (domain, seen_at);


--
-- Name: account_data_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_data_by_domain ON public.account_data USING btree ((((key || '@'::text) || substr(account, (length(rtrim(account, replace(account, '@'::text, ''::text))) + 1)))), account) WHERE (key !~~ '%:%'::text);


--
-- Name: account_data_by_grantee; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_data_by_grantee ON public.account_data USING btree (substr(key, (length(rtrim(key, replace(key, ':'::text, ''::text))) + 1)), account) WHERE (key ~~ '%:%@%'::text);


--
-- Name: account_data_by_key; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_data_by_key ON public.account_data USING btree (key, account);


--
-- Name: account_ids_by_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_ids_by_name ON public.account_ids USING btree (name);


--
-- Name: account_states_by_activity; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_states_by_activity ON public.account_states USING btree (domain, seen_at, account) WHERE (domain <> ''::text);


--
-- Name: account_states_by_client; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_states_by_client ON public.account_states USING btree (domain, lower(client), account) WHERE (domain <> ''::text);


--
-- Name: account_states_by_creation; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_states_by_creation ON public.account_states USING btree (domain, created_at, account) WHERE (domain <> ''::text);


--
-- Name: account_states_by_lock; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_states_by_lock ON public.account_states USING btree (domain, is_locked, account) WHERE (domain <> ''::text);


--
-- Name: accounts_by_creation; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX accounts_by_creation ON public.accounts USING btree (domain, created_at);


--
-- Name: accounts_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX accounts_by_domain ON public.accounts USING btree (domain, account);


--
-- Name: admin_counters_by_digest; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_counters_by_digest ON public.admin_counters USING btree (substr(name, (length(name) - 63)));


--
-- Name: admin_counters_by_expiry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_counters_by_expiry ON public.admin_counters USING btree (until);


--
-- Name: admin_tokens_by_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_tokens_by_account ON public.admin_tokens USING btree (account);


--
-- Name: admin_tokens_by_expiry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_tokens_by_expiry ON public.admin_tokens USING btree (expires_at);


--
-- Name: admin_tokens_by_parent; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_tokens_by_parent ON public.admin_tokens USING btree (parent) WHERE (parent IS NOT NULL);


--
-- Name: admin_tokens_for_api; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX admin_tokens_for_api ON public.admin_tokens USING btree (kind) WHERE (kind = 'api'::text);


--
-- Name: audit_log_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_log_by_domain ON public.audit_log USING btree (domain, id);


--
-- Name: audit_log_by_outcome; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_log_by_outcome ON public.audit_log USING btree (substr(outcome, 1, 1), ((at + 0)), id) WHERE (outcome <> 'done'::text);


--
-- Name: audit_log_by_time; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_log_by_time ON public.audit_log USING btree (at);


--
-- Name: audit_log_by_topic; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_log_by_topic ON public.audit_log USING btree (substr(command, 1, 3), ((at + 0)), id);


--
-- Name: catalog_by_trigram; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_by_trigram ON public.catalog_entries USING gin (public.user_trigrams(domain, (search_text || '@'::text))) WITH (gin_pending_list_limit='256') WHERE (search_text <> ''::text);


--
-- Name: catalog_order_0; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_0 ON public.catalog_entries USING btree (domain, key, ((sort_0 || name))) WHERE (sort_0 IS NOT NULL);


--
-- Name: catalog_order_1; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_1 ON public.catalog_entries USING btree (domain, key, ((sort_1 || name))) WHERE (sort_1 IS NOT NULL);


--
-- Name: catalog_order_2; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_2 ON public.catalog_entries USING btree (domain, key, ((sort_2 || name))) WHERE (sort_2 IS NOT NULL);


--
-- Name: catalog_order_3; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_3 ON public.catalog_entries USING btree (domain, key, ((sort_3 || name))) WHERE (sort_3 IS NOT NULL);


--
-- Name: catalog_order_4; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_4 ON public.catalog_entries USING btree (domain, key, ((sort_4 || name))) WHERE (sort_4 IS NOT NULL);


--
-- Name: catalog_order_5; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_5 ON public.catalog_entries USING btree (domain, key, ((sort_5 || name))) WHERE (sort_5 IS NOT NULL);


--
-- Name: catalog_order_6; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_6 ON public.catalog_entries USING btree (domain, key, ((sort_6 || name))) WHERE (sort_6 IS NOT NULL);


--
-- Name: catalog_order_7; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_7 ON public.catalog_entries USING btree (domain, key, ((sort_7 || name))) WHERE (sort_7 IS NOT NULL);


--
-- Name: catalog_order_8; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_8 ON public.catalog_entries USING btree (domain, key, ((sort_8 || name))) WHERE (sort_8 IS NOT NULL);


--
-- Name: catalog_order_9; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_order_9 ON public.catalog_entries USING btree (domain, key, ((sort_9 || name))) WHERE (sort_9 IS NOT NULL);


--
-- Name: catalog_stale; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX catalog_stale ON public.catalog_entries USING btree (domain, key, ((account || ''::text))) WHERE (change_id <> 0);


--
-- Name: collection_items_by_contact; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX collection_items_by_contact ON public.collection_items USING btree (substr(lower(split_part(key, '@'::text, 1)), 1, (64 * (((collection = 'pubsub:urn:xmpp:mds:displayed:0'::text) OR (key !~ '[^ -~].*@'::text)))::integer)), account) WHERE (collection = ANY (ARRAY['pubsub:urn:xmpp:mds:displayed:0'::text, 'pubsub:urn:xmpp:notification-settings:1'::text]));


--
-- Name: collection_items_by_place; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX collection_items_by_place ON public.collection_items USING btree (account, collection, place);


--
-- Name: collection_items_by_publisher; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX collection_items_by_publisher ON public.collection_items USING btree (split_part(encode(substr(value, 18, 100), 'escape'::text), ''''::text, 1), account) WHERE ((collection ~~ 'pubsub:%'::text) AND (split_part(encode(substr(value, 18, 100), 'escape'::text), ''''::text, 1) <> account));


--
-- Name: group_changes_in_order; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_changes_in_order ON public.group_changes USING btree (domain, change_id);


--
-- Name: group_members_by_account; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_members_by_account ON public.group_members USING btree (account) WHERE (length(entity) > 0);


--
-- Name: group_members_by_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_members_by_name ON public.group_members USING btree (entity, name_key, account) WHERE (length(name_key) > 0);


--
-- Name: group_members_by_trigram; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_members_by_trigram ON public.group_members USING gin (public.user_trigrams(entity, search_text)) WITH (gin_pending_list_limit='256') WHERE (search_text <> ''::text);


--
-- Name: group_members_unfolded; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_members_unfolded ON public.group_members USING btree (entity, account) WHERE (is_folded = false);


--
-- Name: group_viewers_by_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX group_viewers_by_name ON public.group_viewers USING btree (viewers, domain);


--
-- Name: idempotency_keys_by_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX idempotency_keys_by_age ON public.idempotency_keys USING btree (domain, created_at);


--
-- Name: inbox_chats_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX inbox_chats_by_domain ON public.inbox_chats USING btree (stranger_domain, account, ((last_id + 0)));


--
-- Name: inbox_chats_by_last_id; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX inbox_chats_by_last_id ON public.inbox_chats USING btree (account, last_id);


--
-- Name: inbox_chats_unread; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX inbox_chats_unread ON public.inbox_chats USING btree (account, last_id) WHERE (unread > 0);


--
-- Name: inbox_domains_by_size; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX inbox_domains_by_size ON public.inbox_domains USING btree (account, strangers DESC, oldest_id) WHERE (strangers > 0);


--
-- Name: inbox_values_by_key; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX inbox_values_by_key ON public.inbox_values USING btree (key, owner);


--
-- Name: log_entries_by_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_by_peer ON ONLY public.log_entries USING btree (owner, peer_hash, id);


--
-- Name: log_entries_newest; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_newest ON ONLY public.log_entries USING btree (id, owner) WHERE (archived AND (length(peer) >= 0));


--
-- Name: log_entries_newest_16486; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_newest_16486 ON public.log_entries_p0 USING btree (id, owner) WHERE (archived AND (length(peer) >= 0));


--
-- Name: log_entries_newest_16736; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_newest_16736 ON public.log_entries_p1 USING btree (id, owner) WHERE (archived AND (length(peer) >= 0));


--
-- Name: log_entries_p0_by_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_p0_by_peer ON public.log_entries_p0 USING btree (owner, peer_hash, id);


--
-- Name: log_entries_waiting; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_waiting ON ONLY public.log_entries USING btree (owner, id) WHERE waiting;


--
-- Name: log_entries_p0_waiting; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_p0_waiting ON public.log_entries_p0 USING btree (owner, id) WHERE waiting;


--
-- Name: log_entries_p1_owner_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_p1_owner_id_idx ON public.log_entries_p1 USING btree (owner, id) WHERE waiting;


--
-- Name: log_entries_p1_owner_peer_hash_id_idx; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_p1_owner_peer_hash_id_idx ON public.log_entries_p1 USING btree (owner, peer_hash, id);


--
-- Name: login_history_by_hour; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX login_history_by_hour ON public.login_history USING btree (hour);


--
-- Name: logs_by_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX logs_by_age ON public.logs USING btree (split_part(account, '@'::text, '-1'::integer), oldest_id);


--
-- Name: logs_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX logs_by_domain ON public.logs USING btree (split_part(account, '@'::text, '-1'::integer), number);


--
-- Name: logs_by_expiry; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX logs_by_expiry ON public.logs USING btree (split_part(account, '@'::text, '-1'::integer), (((oldest_id >> 20) + (retention_days * 86400000)))) WHERE (retention_days > 0);


--
-- Name: message_holders_by_owner; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_holders_by_owner ON public.message_holders USING btree (owner, digest);


--
-- Name: message_holders_of_rooms; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX message_holders_of_rooms ON public.message_holders USING btree (last_id) WHERE ((digest >> 31) = 0);


--
-- Name: recovery_emails_by_email; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX recovery_emails_by_email ON public.recovery_emails USING btree (lower(email), account);


--
-- Name: roster_items_by_contact; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX roster_items_by_contact ON public.roster_items USING btree (contact, account);


--
-- Name: search_entries_by_term; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_term ON ONLY public.search_entries USING gin (words, (ARRAY[owner, domain_key]), (ARRAY[(id >> 31), (id >> 37), (id >> 43), (id >> 49)])) WITH (gin_pending_list_limit='256');


--
-- Name: search_entries_by_term_16608; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_term_16608 ON public.search_entries_p0 USING gin (words, (ARRAY[owner, domain_key]), (ARRAY[(id >> 31), (id >> 37), (id >> 43), (id >> 49)])) WITH (gin_pending_list_limit='256');


--
-- Name: search_entries_by_term_16746; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_term_16746 ON public.search_entries_p1 USING gin (words, (ARRAY[owner, domain_key]), (ARRAY[(id >> 31), (id >> 37), (id >> 43), (id >> 49)])) WITH (gin_pending_list_limit='256');


--
-- Name: search_entries_by_time; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_time ON ONLY public.search_entries USING btree (id) WHERE (domain_key <= 0);


--
-- Name: search_entries_by_time_16608; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_time_16608 ON public.search_entries_p0 USING btree (id) WHERE (domain_key <= 0);


--
-- Name: search_entries_by_time_16746; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX search_entries_by_time_16746 ON public.search_entries_p1 USING btree (id) WHERE (domain_key <= 0);


--
-- Name: statistics_busiest_rooms; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX statistics_busiest_rooms ON public.statistics USING btree (domain, day, value) WHERE (metric = 'room'::text);


--
-- Name: user_index_by_email; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX user_index_by_email ON public.user_index USING btree (domain, (
CASE folded_email
    WHEN ''::text THEN '1'::text
    ELSE ('0'::text || substr(folded_email, 1, 64))
END), account) WHERE (domain <> ''::text);


--
-- Name: user_index_by_name; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX user_index_by_name ON public.user_index USING btree (domain, (
CASE folded_name
    WHEN ''::text THEN '1'::text
    ELSE ('0'::text || substr(folded_name, 1, 64))
END), account) WHERE (domain <> ''::text);


--
-- Name: user_index_by_trigram; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX user_index_by_trigram ON public.user_index USING gin (public.user_trigrams(domain, search_text)) WITH (gin_pending_list_limit='256') WHERE (search_text <> ''::text);


--
-- Name: user_index_stale; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX user_index_stale ON public.user_index USING btree (domain, account, change_id) WHERE (change_id <> 0);


--
-- Name: webhook_deliveries_by_status; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX webhook_deliveries_by_status ON public.webhook_deliveries USING btree (status, webhook, id);


--
-- Name: webhook_deliveries_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX webhook_deliveries_due ON public.webhook_deliveries USING btree (webhook, due_at) WHERE (status = 'pending'::text);


--
-- Name: log_entries_newest_16486; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_newest ATTACH PARTITION public.log_entries_newest_16486;


--
-- Name: log_entries_newest_16736; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_newest ATTACH PARTITION public.log_entries_newest_16736;


--
-- Name: log_entries_p0_by_peer; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_by_peer ATTACH PARTITION public.log_entries_p0_by_peer;


--
-- Name: log_entries_p0_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_pkey ATTACH PARTITION public.log_entries_p0_pkey;


--
-- Name: log_entries_p0_waiting; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_waiting ATTACH PARTITION public.log_entries_p0_waiting;


--
-- Name: log_entries_p1_owner_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_waiting ATTACH PARTITION public.log_entries_p1_owner_id_idx;


--
-- Name: log_entries_p1_owner_peer_hash_id_idx; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_by_peer ATTACH PARTITION public.log_entries_p1_owner_peer_hash_id_idx;


--
-- Name: log_entries_p1_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.log_entries_pkey ATTACH PARTITION public.log_entries_p1_pkey;


--
-- Name: search_entries_by_term_16608; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_by_term ATTACH PARTITION public.search_entries_by_term_16608;


--
-- Name: search_entries_by_term_16746; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_by_term ATTACH PARTITION public.search_entries_by_term_16746;


--
-- Name: search_entries_by_time_16608; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_by_time ATTACH PARTITION public.search_entries_by_time_16608;


--
-- Name: search_entries_by_time_16746; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_by_time ATTACH PARTITION public.search_entries_by_time_16746;


--
-- Name: search_entries_p0_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_pkey ATTACH PARTITION public.search_entries_p0_pkey;


--
-- Name: search_entries_p1_pkey; Type: INDEX ATTACH; Schema: public; Owner: -
--

ALTER INDEX public.search_entries_pkey ATTACH PARTITION public.search_entries_p1_pkey;


--
-- Name: accounts account_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_added AFTER INSERT ON public.accounts FOR EACH ROW EXECUTE FUNCTION public.add_user_index_entry();


--
-- Name: accounts account_states_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER account_states_added AFTER INSERT ON public.accounts REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: account_activity activity_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER activity_added AFTER INSERT ON public.account_activity REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: account_activity activity_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER activity_changed AFTER UPDATE ON public.account_activity REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: catalog_entries catalog_entry_filled; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_entry_filled AFTER UPDATE ON public.catalog_entries FOR EACH ROW WHEN (((old.name IS NULL) AND (new.name IS NOT NULL))) EXECUTE FUNCTION public.count_catalog_entry();


--
-- Name: catalog_entries catalog_entry_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_entry_removed AFTER DELETE ON public.catalog_entries FOR EACH ROW WHEN ((old.name IS NOT NULL)) EXECUTE FUNCTION public.count_catalog_entry();


--
-- Name: account_properties catalog_group_described; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_group_described AFTER INSERT OR UPDATE ON public.account_properties FOR EACH ROW WHEN ((new.account ~~ '%@roster-groups.%'::text)) EXECUTE FUNCTION public.mark_group_entry_stale();


--
-- Name: group_sizes catalog_group_resized; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_group_resized AFTER INSERT OR UPDATE ON public.group_sizes FOR EACH ROW EXECUTE FUNCTION public.mark_group_entry_stale();


--
-- Name: account_data catalog_value_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_value_removed AFTER DELETE OR UPDATE OF account ON public.account_data FOR EACH ROW WHEN ((old.key = ANY (ARRAY['room'::text, 'group'::text, 'reports'::text, 'ended-subscriptions'::text, 'pubsub'::text]))) EXECUTE FUNCTION public.remove_catalog_entry();


--
-- Name: account_data catalog_value_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER catalog_value_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN (((new.key = ANY (ARRAY['room'::text, 'group'::text, 'reports'::text, 'ended-subscriptions'::text])) OR ((new.key = 'pubsub'::text) AND (strpos(new.account, '@'::text) = 33)))) EXECUTE FUNCTION public.mark_catalog_entry_stale();


--
-- Name: accounts creation_time_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER creation_time_changed AFTER UPDATE OF created_at ON public.accounts FOR EACH ROW EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: directory_state directory_state_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER directory_state_saved AFTER INSERT OR UPDATE ON public.directory_state FOR EACH ROW EXECUTE FUNCTION public.log_directory_change();


--
-- Name: audit_log entry_added_or_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER entry_added_or_removed AFTER INSERT OR DELETE ON public.audit_log FOR EACH ROW EXECUTE FUNCTION public.index_audit_mentions();


--
-- Name: account_data group_member_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER group_member_added AFTER INSERT ON public.account_data FOR EACH ROW WHEN ((new.key ~~ 'group:member:%'::text)) EXECUTE FUNCTION public.count_group_member();


--
-- Name: account_data group_member_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER group_member_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key ~~ 'group:member:%'::text)) EXECUTE FUNCTION public.count_group_member();


--
-- Name: account_data group_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER group_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN (((old.key = 'group'::text) AND (old.account ~~ '%@roster-groups.%'::text))) EXECUTE FUNCTION public.log_group_change();


--
-- Name: account_data group_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER group_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN (((new.key = 'group'::text) AND (new.account ~~ '%@roster-groups.%'::text))) EXECUTE FUNCTION public.log_group_change();


--
-- Name: account_data group_sharing_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER group_sharing_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN (((new.key = 'group'::text) AND (new.account ~~ '%@roster-groups.%'::text))) EXECUTE FUNCTION public.index_group_viewers();


--
-- Name: inbox_chats inbox_chat_counted; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER inbox_chat_counted AFTER INSERT OR DELETE ON public.inbox_chats FOR EACH ROW EXECUTE FUNCTION public.count_inbox_chat();


--
-- Name: inbox_chats inbox_chat_recounted; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER inbox_chat_recounted AFTER UPDATE ON public.inbox_chats FOR EACH ROW WHEN (((new.unread <> old.unread) OR (new.accepted = 0) OR (old.accepted = 0))) EXECUTE FUNCTION public.count_inbox_chat();


--
-- Name: account_data inbox_chat_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER inbox_chat_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key ~~ 'inbox:chat:%'::text)) EXECUTE FUNCTION public.index_inbox_chat();


--
-- Name: account_data inbox_chat_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER inbox_chat_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN ((new.key ~~ 'inbox:chat:%'::text)) EXECUTE FUNCTION public.index_inbox_chat();


--
-- Name: account_data invitation_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER invitation_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key ~~ 'invitation:%'::text)) EXECUTE FUNCTION public.catalog_invitation();


--
-- Name: account_data invitation_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER invitation_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN (((new.key ~~ 'invitation:%'::text) AND (new.account !~~ '%@%'::text))) EXECUTE FUNCTION public.catalog_invitation();


--
-- Name: account_locks locks_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER locks_added AFTER INSERT ON public.account_locks REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: account_locks locks_moved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER locks_moved AFTER UPDATE ON public.account_locks REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: account_locks locks_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER locks_removed AFTER DELETE ON public.account_locks REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION public.copy_changed_account_states();


--
-- Name: account_data member_entry_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER member_entry_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key ~~ 'group:member:%'::text)) EXECUTE FUNCTION public.copy_group_member();


--
-- Name: account_data member_entry_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER member_entry_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN ((new.key ~~ 'group:member:%'::text)) EXECUTE FUNCTION public.copy_group_member();


--
-- Name: user_index member_name_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER member_name_changed AFTER UPDATE OF folded_name ON public.user_index FOR EACH ROW WHEN ((new.folded_name <> old.folded_name)) EXECUTE FUNCTION public.copy_member_name();


--
-- Name: user_index member_name_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER member_name_removed AFTER DELETE ON public.user_index FOR EACH ROW WHEN ((old.folded_name <> ''::text)) EXECUTE FUNCTION public.copy_member_name();


--
-- Name: account_properties mentions_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER mentions_changed AFTER INSERT OR DELETE OR UPDATE ON public.account_properties FOR EACH ROW EXECUTE FUNCTION public.index_value_mentions('properties');


--
-- Name: account_data mentions_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER mentions_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN (((old.key = ANY (ARRAY['archive'::text, 'blocklist'::text, 'pubsub'::text, 'reports'::text])) OR (old.key ~~ 'invitation:%'::text))) EXECUTE FUNCTION public.index_value_mentions();


--
-- Name: account_data mentions_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER mentions_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN (((new.key = ANY (ARRAY['archive'::text, 'blocklist'::text, 'pubsub'::text, 'reports'::text])) OR (new.key ~~ 'invitation:%'::text))) EXECUTE FUNCTION public.index_value_mentions();


--
-- Name: account_data retention_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER retention_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key = 'retention-days'::text)) EXECUTE FUNCTION public.copy_retention_days();


--
-- Name: account_data retention_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER retention_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN ((new.key = 'retention-days'::text)) EXECUTE FUNCTION public.copy_retention_days();


--
-- Name: account_states states_added; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER states_added AFTER INSERT ON public.account_states REFERENCING NEW TABLE AS new_rows FOR EACH STATEMENT EXECUTE FUNCTION public.count_account_states();


--
-- Name: account_states states_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER states_changed AFTER UPDATE ON public.account_states REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows FOR EACH STATEMENT EXECUTE FUNCTION public.count_account_states();


--
-- Name: account_states states_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER states_removed AFTER DELETE ON public.account_states REFERENCING OLD TABLE AS old_rows FOR EACH STATEMENT EXECUTE FUNCTION public.count_account_states();


--
-- Name: audit_log subjects_changed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER subjects_changed AFTER UPDATE ON public.audit_log FOR EACH ROW WHEN ((old.subjects IS DISTINCT FROM new.subjects)) EXECUTE FUNCTION public.index_audit_mentions();


--
-- Name: collection_items vcard4_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER vcard4_removed AFTER DELETE ON public.collection_items FOR EACH ROW WHEN ((old.collection = 'pubsub:urn:xmpp:vcard4'::text)) EXECUTE FUNCTION public.mark_user_index_entry_stale();


--
-- Name: collection_items vcard4_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER vcard4_saved AFTER INSERT OR UPDATE ON public.collection_items FOR EACH ROW WHEN ((new.collection = 'pubsub:urn:xmpp:vcard4'::text)) EXECUTE FUNCTION public.mark_user_index_entry_stale();


--
-- Name: account_data vcard_removed; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER vcard_removed AFTER DELETE ON public.account_data FOR EACH ROW WHEN ((old.key = 'vcard'::text)) EXECUTE FUNCTION public.mark_user_index_entry_stale();


--
-- Name: account_data vcard_saved; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER vcard_saved AFTER INSERT OR UPDATE ON public.account_data FOR EACH ROW WHEN ((new.key = 'vcard'::text)) EXECUTE FUNCTION public.mark_user_index_entry_stale();


--
-- Name: account_activity account_activity_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_activity
    ADD CONSTRAINT account_activity_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: account_data account_data_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_data
    ADD CONSTRAINT account_data_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: account_ids account_ids_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_ids
    ADD CONSTRAINT account_ids_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE SET NULL;


--
-- Name: account_locks account_locks_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_locks
    ADD CONSTRAINT account_locks_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: account_properties account_properties_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_properties
    ADD CONSTRAINT account_properties_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: account_states account_states_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_states
    ADD CONSTRAINT account_states_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: admin_roles admin_roles_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.admin_roles
    ADD CONSTRAINT admin_roles_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: admin_tokens admin_tokens_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.admin_tokens
    ADD CONSTRAINT admin_tokens_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: collection_items collection_items_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.collection_items
    ADD CONSTRAINT collection_items_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: credentials credentials_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.credentials
    ADD CONSTRAINT credentials_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: group_sizes group_sizes_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_sizes
    ADD CONSTRAINT group_sizes_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: group_viewers group_viewers_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.group_viewers
    ADD CONSTRAINT group_viewers_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: login_history login_history_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.login_history
    ADD CONSTRAINT login_history_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: logs logs_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.logs
    ADD CONSTRAINT logs_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE SET NULL;


--
-- Name: message_holders message_holders_owner_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.message_holders
    ADD CONSTRAINT message_holders_owner_fkey FOREIGN KEY (owner) REFERENCES public.logs(number) ON DELETE CASCADE;


--
-- Name: pending_renames pending_renames_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.pending_renames
    ADD CONSTRAINT pending_renames_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: recovery_emails recovery_emails_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.recovery_emails
    ADD CONSTRAINT recovery_emails_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: roster_items roster_items_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.roster_items
    ADD CONSTRAINT roster_items_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: sso_roles sso_roles_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.sso_roles
    ADD CONSTRAINT sso_roles_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- Name: user_index user_index_account_fkey; Type: FK CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.user_index
    ADD CONSTRAINT user_index_account_fkey FOREIGN KEY (account) REFERENCES public.accounts(account) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--


