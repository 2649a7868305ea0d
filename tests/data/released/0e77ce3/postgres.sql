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
-- Name: archive_mark_work_table(regclass); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.archive_mark_work_table(relation regclass) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    EXECUTE format('COMMENT ON TABLE %s IS %L', relation, 'vesta: work table');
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
-- Name: mark_user_index_entry_stale(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.mark_user_index_entry_stale() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
    UPDATE user_index SET change_id = DEFAULT WHERE account = COALESCE(new.account, old.account);
    RETURN NULL;
END $$;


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
-- Name: account_data; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.account_data (
    account text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL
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
-- Name: bridge_reports; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.bridge_reports (
    domain text NOT NULL COLLATE pg_catalog."C",
    report text NOT NULL,
    reported_at bigint NOT NULL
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
    last_id bigint DEFAULT 0 NOT NULL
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

ALTER TABLE ONLY public.log_entries ATTACH PARTITION public.log_entries_p0 FOR VALUES FROM (MINVALUE) TO ('1886319437414400000');


--
-- Name: log_entries_p1; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.log_entries ATTACH PARTITION public.log_entries_p1 FOR VALUES FROM ('1886319437414400000') TO (MAXVALUE);


--
-- Name: search_entries_p0; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries ATTACH PARTITION public.search_entries_p0 FOR VALUES FROM (MINVALUE) TO ('1886319437414400000');


--
-- Name: search_entries_p1; Type: TABLE ATTACH; Schema: public; Owner: -
--

ALTER TABLE ONLY public.search_entries ATTACH PARTITION public.search_entries_p1 FOR VALUES FROM ('1886319437414400000') TO (MAXVALUE);


--
-- Data for Name: _sqlx_migrations; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public._sqlx_migrations (version, description, installed_on, success, checksum, execution_time) FROM stdin;
1	accounts	2027-01-01 09:12:46.865033+00	t	\\xcab91d1a2ed65248661d3472687d99f929d517d06464db886b6be7ae43bad21ad3c9be6cd06314b5174c4f34dfbba17e	381978
2	log	2027-01-01 09:12:46.865033+00	t	\\x541920c640d920667633a1f3e11e50012ed421d15cbfdfdb332089e1d2b20e6c5cd07409c44bfd6411b62ee4e2803ead	246509
3	data by key	2027-01-01 09:12:46.865033+00	t	\\xffb3cf17965eb74f91744f9dc4df970bf18eb34b80c297f64f3a67cd0f9d5958ddddcb0e48820259b0ba14cda10de350	91869
4	password forms and removals	2027-01-01 09:12:46.865033+00	t	\\xd80fc0e5173c5e0be331923d9892dc88b800a1756c95040675f9c2230f964d50d7c65cb4534d5b3dad6adbc673cac52b	99058
5	collections	2027-01-01 09:12:46.865033+00	t	\\xcdc061773afe953e8e6a178f27f2496329823cd3fca69ce5e78125d74f53296dfb4b44d1df052fa7bc3e0ad2a6ff1718	105727
6	administration	2027-01-01 09:12:46.865033+00	t	\\x55757adc72485096e31a77fd3f0672ccbd0cc36b28fc3e3057db98a3ca6e7be848d1c1a7ae7e94e551bb80cb1e5e63f5	421648
7	directory	2027-01-01 09:12:46.865033+00	t	\\xb3d7d08cc5429b298e88dd942df8cb6572259358411f3137ac5883dcb703f338599c75a3ce3f1eb1fa703e11649461e7	133431
8	webhooks and bridges	2027-01-01 09:12:46.865033+00	t	\\x4ca8cb571f7f0538523e3affa7d9102193319fd124f481002f0316fb11ffd254640995008a710b9778b8094b17bdb5ca	198392
9	credential generations	2027-01-01 09:12:46.865033+00	t	\\x261e790c619ca91bdd40db9667bb5dfd0c50d33b4ed097707162c307db002233fabbc5291873c813dcc2dd28dc3ecd72	2208464
10	grants	2027-01-01 09:12:46.865033+00	t	\\xb32d79acb0da5ed7d322b515bc4d345e8e6ae2e218c506578808b0a928d7e6b643a456e132f35e76af3885f8a110d9ac	3172094
11	audit subjects	2027-01-01 09:12:46.865033+00	t	\\x49cc44a95468308708991d0107d55045d294d72fbc17db6d61bca62719ee848cbfd32541f1241c718e5f1b2663774a4e	1357692
12	renames	2027-01-01 09:12:46.865033+00	t	\\x8fdbe53a0a52ca283cb1dfb026874bf38f8357cdc3a2894f4a7edaf3b58e1ff3ef7de35bc974c732808923c8ef2139dc	84667
13	user index	2027-01-01 09:12:46.865033+00	t	\\xdf09488cd6f4845ab058d5f520f43c4cb8460a96879e516268dd679627cfef8975449c9fd9614cb18fa9e0800d6100bd	6044717
14	login history	2027-01-01 09:12:46.865033+00	t	\\x6ce7f9235ad69a9305af84c38ef4113dd0d11c1d61800c49a251d8609c76f0e5e9cadbf57c11fd09f68460905ca41ff4	136773
15	recovery emails	2027-01-01 09:12:46.865033+00	t	\\x5e1ecf7587d95432196527893492f72b898b01e3a7c61be4650ee3942ad5ddcbe9d4266cf98b343d87edaf37a6e341ef	97251
16	partitions	2027-01-01 09:12:46.865033+00	t	\\x9728a46f6b6903d48d676e40c5ae254a68c81e9338c38819c76af9988cee04d8ddb2bfd5da3d9150d956f834b6f0bf68	19252232
17	search periods	2027-01-01 09:12:46.865033+00	t	\\x5a2f03ff5b5f504e5dbb2521e8f5cce3f7a2ac8fbb3dcc82402cdbb374b1b2188cec212f71d6221f04b51f60ebca9821	12866703
18	partition maintenance	2027-01-01 09:12:46.865033+00	t	\\x569d7535c4fe70bcf1d3ccf69478985c59912760f28d2615b13209ddb035fc4ff2023d15a6b70f8e46c220248fd08fab	938673
19	expiry indexes	2027-01-01 09:12:46.865033+00	t	\\x2d779aff7f46b714b3cbb421fe7815aabd236d28da1f90622f6d87c28e63ebf22379e5a40a3422c87584abac9e244dcb	5812061
20	idempotency keys	2027-01-01 09:12:46.865033+00	t	\\x0e6964fac6d0ef5ef4f8cd498a3bb9eec11579733bcb7a9b78672f8e5d78ec71fb9af03f977fc2415bd38fc139abbf84	133273
\.


--
-- Data for Name: account_activity; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_activity (account, domain, seen_at, client) FROM stdin;
juliet@released.vesta.example	released.vesta.example	1798794777083	unknown
mercutio@released.vesta.example	released.vesta.example	1798794777083	unknown
nurse@released.vesta.example	released.vesta.example	1798794777083	unknown
romeo@released.vesta.example	released.vesta.example	1798794777083	unknown
\.


--
-- Data for Name: account_data; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_data (account, key, value) FROM stdin;
romeo@released.vesta.example	vcard	\\x3c764361726420786d6c6e733d2776636172642d74656d70273e3c464e3e526f6d656f204d6f6e74616775653c2f464e3e3c2f76436172643e
romeo@released.vesta.example	private	\\x3c717565727920786d6c6e733d276a61626265723a69713a70726976617465273e3c6e6f746520786d6c6e733d2775726e3a6578616d706c653a6e6f7465273e707269766174653c2f6e6f74653e3c2f71756572793e
romeo@released.vesta.example	archive	\\x3c707265667320786d6c6e733d2775726e3a786d70703a6d616d3a32272064656661756c743d27616c77617973273e3c616c776179732f3e3c6e657665723e3c6a69643e747962616c744072656c65617365642e76657374612e6578616d706c653c2f6a69643e3c2f6e657665723e3c2f70726566733e
juliet@released.vesta.example	last_activity	\\x31373938373934373638363037
romeo@released.vesta.example	inbox:chat:juliet@released.vesta.example	\\x312031613264303835663064633830303030203320316132643038356630636338303030302033203161326430383566306463383030303020316132643038356630646338303030302030206635643336623237366366323839373320302031613264303835663064633830303030203120663564333662323736636632383937332030
romeo@released.vesta.example	pubsub	\\x3c6e6f6465732f3e
juliet@released.vesta.example	inbox:chat:romeo@released.vesta.example	\\x31203020302031613264303835663063653830303030203320316132643038356630653338303030302031613264303835663065333830303030203020663564333662323736636632383937332030203161326430383566306365383030303020302037643532343739643661393434353338206432373730393539363132346131623920316132643038356630643038303030302030206564666636323662336566306431623420302031613264303835663065333830303030203020663564333662323736636632383937332030
feast@rooms.released.vesta.example	person:romeo@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
feast@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d276e337835656b6962686f6c7a72657a776a70756d6e323379796727206e616d653d2754686520666561737427206d616b65723d27726f6d656f4072656c65617365642e76657374612e6578616d706c65273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e5468652066656173743c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
feast@rooms.released.vesta.example	made-by:romeo@released.vesta.example	\\x3c726f6f6d206e616d653d27546865206665617374272f3e
feast@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27546865206665617374272f3e
feast@rooms.released.vesta.example	inbox-reader:romeo@released.vesta.example	\\x316132643038356631306138303030302031
feast@rooms.released.vesta.example	subject	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772322720786d6c3a6c616e673d27656e273e3c7375626a6563743e4d61736b733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273964346463373237643264393632383663616334336239323666646234356630272f3e3c64656c617920786d6c6e733d2775726e3a786d70703a64656c6179272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c6527207374616d703d27323032372d30312d30315430393a31323a34382e3635305a272f3e3c2f6d6573736167653e
feast@rooms.released.vesta.example	inbox-timeline	\\x316132643038356631306138303030302031203161326430383566313130383030303020316132643038356631306138303030302030203764343566616638303233393238613520302031613264303835663130613830303030203731613464393134653666383138633420376434356661663830323339323861352030
feast@rooms.released.vesta.example	person:tybalt@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f757463617374272f3e
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group:member:prince@released.vesta.example	\\x
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	group	\\x3c67726f7570206e616d653d27436f757274272076657273696f6e3d27393037343534323830303937272f3e
friar@released.vesta.example	vcard	\\x3c764361726420786d6c6e733d2776636172642d74656d70273e3c464e3e4c617572656e63653c2f464e3e3c2f76436172643e
bookmarks@roster-groups.released.vesta.example	bookmarks:entry:52b835ce20c62247a6a21165f697977f	\\x3c626f6f6b6d61726b20786d6c6e733d2775726e3a76657374613a67726f75707327206e616d653d2748657262732720616464726573733d2768747470733a2f2f68657262732e6578616d706c652f272f3e
bookmarks@roster-groups.released.vesta.example	bookmarks:version	\\x6461623336393537353664623032353233613863316266306435373838383535
giovanni@released.vesta.example	inbox:chat:friar@released.vesta.example	\\x312031613264303835666439313830303030203120316132643038356664393138303030302031203161326430383566643931383030303020316132643038356664393138303030302030203020302031613264303835666439313830303030203120302030
giovanni@released.vesta.example	last_activity	\\x31373938373934373731383736
giovanni@released.vesta.example	mucsub-positions	\\x313838363137333032363639373334373037322063656c6c40726f6f6d732e72656c65617365642e76657374612e6578616d706c65
giovanni@released.vesta.example	former-names	\\x31383836313733303236363935323439393230206a6f686e4072656c65617365642e76657374612e6578616d706c65
mercutio@released.vesta.example	pubsub:member:romeo@released.vesta.example	\\x3c6d656d6265723e3c6e6f6465206e616d653d2775726e3a6578616d706c653a64696172792720616666696c696174696f6e3d276d656d626572272f3e3c2f6d656d6265723e
mercutio@released.vesta.example	pubsub	\\x3c6e6f6465733e3c6e6f6465206e616d653d2775726e3a6578616d706c653a6469617279272063726561746f723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c652720637265617465643d273137393837393437373331383027206d656d626572733d2774727565273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27707562737562236163636573735f6d6f64656c273e3c76616c75653e70726573656e63653c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27707562737562236d61785f6974656d73273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d277075627375622373656e645f6c6173745f7075626c69736865645f6974656d273e3c76616c75653e6f6e5f7375625f616e645f70726573656e63653c2f76616c75653e3c2f6669656c643e3c2f783e3c2f6e6f64653e3c2f6e6f6465733e
mercutio@released.vesta.example	blocklist	\\x747962616c744072656c65617365642e76657374612e6578616d706c650a
mercutio@released.vesta.example	push	\\x3c707573683e3c726567697374726174696f6e206a69643d2762656e766f6c696f4072656c65617365642e76657374612e6578616d706c652f61707027206e6f64653d2770686f6e6527207265736f757263653d2773747265657427206465766963653d27272067656e65726174696f6e3d2731373938373934373638383533303030272f3e3c2f707573683e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:creator:mercutio@released.vesta.example	\\x
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:member:mercutio@released.vesta.example	\\x3c6d656d6265723e3c6e6f6465206e616d653d276e6577732720616666696c696174696f6e3d276f776e6572272f3e3c2f6d656d6265723e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub	\\x3c6e6f6465733e3c6e6f6465206e616d653d276e657773272063726561746f723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c652720637265617465643d273137393837393437373332313127206d656d626572733d2774727565273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974272f3e3c2f6e6f64653e3c2f6e6f6465733e
cell@rooms.released.vesta.example	subscriber:friar@released.vesta.example	\\x3c737562736372697074696f6e20786d6c6e733d2775726e3a786d70703a6d75637375623a3027206e69636b3d27667269617227206576656e74733d276d65737361676573207375626a656374272073696e63653d2731272074696d653d273137393837393437373134393927206f63637570616e742d69643d2739316133333438363566373563393431303666316562313134613533306534362720616666696c696174696f6e3d276e6f6e65272f3e
cell@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d27797969706e67796a73706f74346e6e7164326a756375376e726527206e616d653d27273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
cell@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27272f3e
cell@rooms.released.vesta.example	inbox-reader:friar@released.vesta.example	\\x302030
cell@rooms.released.vesta.example	inbox-timeline	\\x316132643038356664393338303030302031203161326430383566643933383030303020316132643038356664393338303030302030203020302031613264303835666439333830303030203763336638326162366466333736383920302030
cell@rooms.released.vesta.example	person:giovanni@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
cell@rooms.released.vesta.example	subscriber:giovanni@released.vesta.example	\\x3c737562736372697074696f6e20786d6c6e733d2775726e3a786d70703a6d75637375623a3027206e69636b3d276a6f686e27206576656e74733d276d65737361676573207375626a656374272073696e63653d2731272074696d653d273137393837393437373136363027206f63637570616e742d69643d2733353963656564393238633062656663303464336338363463613061646330332720616666696c696174696f6e3d276f776e6572272f3e
cell@rooms.released.vesta.example	inbox-reader:giovanni@released.vesta.example	\\x316132643038356664393338303030302031
friar@released.vesta.example	inbox:chat:giovanni@released.vesta.example	\\x302030203020316132643038356664393738303030302031203161326430383566643937383030303020316132643038356664393738303030302030203020302031613264303835666439373830303030203020302030
pantry@rooms.released.vesta.example	person:nurse@released.vesta.example	\\x3c6974656d20786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d75632361646d696e2720616666696c696174696f6e3d276f776e6572272f3e
pantry@rooms.released.vesta.example	inbox-reader:nurse@released.vesta.example	\\x302030
pantry@rooms.released.vesta.example	room	\\x3c726f6f6d207365637265743d27716e627835676d367071783461786e6870787073697172737a6527206e616d653d27272067656e65726174696f6e3d273127206d616b65723d276e757273654072656c65617365642e76657374612e6578616d706c65273e3c7820786d6c6e733d276a61626265723a783a646174612720747970653d277375626d6974273e3c6669656c64207661723d27464f524d5f545950452720747970653d2768696464656e273e3c76616c75653e687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f6d756323726f6f6d636f6e6669673c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d6e616d652720747970653d27746578742d73696e676c6527206c6162656c3d27526f6f6d206e616d65273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d646573632720747970653d27746578742d73696e676c6527206c6162656c3d274465736372697074696f6e273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6c616e672720747970653d27746578742d73696e676c6527206c6162656c3d274c616e6775616765273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075627375622720747970653d27746578742d73696e676c6527206c6162656c3d274173736f63696174656420707562737562206e6f6465273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f7075626c6963726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274c6973742074686520726f6f6d207075626c69636c79273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70657273697374656e74726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274b6565702074686520726f6f6d207768656e20697420697320656d707479273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d656d626572736f6e6c792720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206d656d626572732063616e206a6f696e273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d6f64657261746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f63637570616e7473207769746820766f6963652063616e20737065616b20286d6f6465726174656429273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f77686f69732720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f2063616e20736565207265616c20616464726573736573273e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70617373776f726470726f746563746564726f6f6d2720747970653d27626f6f6c65616e27206c6162656c3d275265717569726520612070617373776f7264273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f726f6f6d7365637265742720747970653d27746578742d7072697661746527206c6162656c3d2750617373776f7264273e3c76616c75653e3c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c656c6f6767696e672720747970653d27626f6f6c65616e27206c6162656c3d2754656c6c206f63637570616e747320746861742074686520726f6f6d206973206c6f67676564273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f656e61626c65617263686976696e672720747970653d27626f6f6c65616e27206c6162656c3d2741726368697665206d65737361676573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d7563236d6178686973746f727966657463682720747970653d27746578742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f6620686973746f7279206d6573736167657320666f72206a6f696e696e67207573657273273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e3130303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6368616e67657375626a6563742720747970653d27626f6f6c65616e27206c6162656c3d275061727469636970616e7473206d6179206368616e676520746865207375626a656374273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77696e76697465732720747970653d27626f6f6c65616e27206c6162656c3d274d656d626572732063616e20696e76697465206f746865727320746f2061206d656d626572732d6f6e6c7920726f6f6d273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f616c6c6f77706d2720747970653d276c6973742d73696e676c6527206c6162656c3d2757686f206d61792073656e642070726976617465206d65737361676573273e3c76616c75653e616e796f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e616e796f6e653c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e74733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f72733c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f736c6f775f6d6f64655f6475726174696f6e2720747970653d27746578742d73696e676c6527206c6162656c3d275365636f6e6473206265747765656e2074776f206d65737361676573206f66206f6e6520757365722028736c6f77206d6f646529273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6d617875736572732720747970653d276c6973742d73696e676c6527206c6162656c3d274d6178696d756d206e756d626572206f66206f63637570616e7473273e3c76616c75653e6e6f6e653c2f76616c75653e3c6f7074696f6e3e3c76616c75653e31303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e32303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e35303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3130303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e3530303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e313030303c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e206c6162656c3d2753657276696365206c696d6974273e3c76616c75653e6e6f6e653c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f70726573656e636562726f6164636173742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c65732077686f73652070726573656e63652069732062726f616463617374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c76616c75653e7061727469636970616e743c2f76616c75653e3c76616c75653e76697369746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d276d756323726f6f6d636f6e6669675f6765746d656d6265726c6973742720747970653d276c6973742d6d756c746927206c6162656c3d27526f6c657320746861742063616e207265616420746865206d656d626572206c697374273e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c6f7074696f6e3e3c76616c75653e6d6f64657261746f723c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e7061727469636970616e743c2f76616c75653e3c2f6f7074696f6e3e3c6f7074696f6e3e3c76616c75653e76697369746f723c2f76616c75653e3c2f6f7074696f6e3e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726567697374726174696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e20726567697374657220776974682074686520726f6f6d273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f63616e6368616e67656e69636b2720747970653d27626f6f6c65616e27206c6162656c3d274f63637570616e74732063616e206368616e6765207468656972206e69636b6e616d6573273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f72657365727665646e69636b2720747970653d27626f6f6c65616e27206c6162656c3d275573657273206d75737420757365207468656972207265736572766564206e69636b6e616d6573273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f616e6e6f756e63656d656e74732720747970653d27626f6f6c65616e27206c6162656c3d274f6e6c79206f776e65727320616e642061646d696e6973747261746f72732063616e20737065616b273e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27782d6d756323726f6f6d636f6e6669675f726574656e74696f6e5f646179732720747970653d27746578742d73696e676c6527206c6162656c3d2744617973206166746572207768696368206d65737361676573206172652064656c657465642c20696e636c7564696e67206578697374696e67206f6e65732028303a2074686520646f6d61696e2661706f733b7320726574656e74696f6e29273e3c76616c696461746520786d6c6e733d27687474703a2f2f6a61626265722e6f72672f70726f746f636f6c2f78646174612d76616c6964617465272064617461747970653d2778733a696e7465676572273e3c72616e6765206d696e3d2730272f3e3c2f76616c69646174653e3c76616c75653e303c2f76616c75653e3c2f6669656c643e3c6669656c64207661723d27616c6c6f775f737562736372697074696f6e2720747970653d27626f6f6c65616e27206c6162656c3d2755736572732063616e207375627363726962652c20746f20676574206d6573736167657320776974686f7574206a6f696e696e67273e3c76616c75653e313c2f76616c75653e3c2f6669656c643e3c2f783e3c2f726f6f6d3e
pantry@rooms.released.vesta.example	made-by:nurse@released.vesta.example	\\x3c726f6f6d206e616d653d27272067656e65726174696f6e3d2731272f3e
pantry@rooms.released.vesta.example	directory	\\x3c726f6f6d206e616d653d27272067656e65726174696f6e3d2731272f3e
pantry@rooms.released.vesta.example	until-empty	\\x74727565
\.


--
-- Data for Name: account_locks; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_locks (account) FROM stdin;
paris@released.vesta.example
\.


--
-- Data for Name: account_properties; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.account_properties (account, properties) FROM stdin;
\.


--
-- Data for Name: accounts; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.accounts (account, domain, created_at, roster_version, generation) FROM stdin;
juliet@released.vesta.example	released.vesta.example	1798794768067	917134999	1798794768067000
romeo@released.vesta.example	released.vesta.example	1798794768397	2661429550	1798794768397000
feast@rooms.released.vesta.example	rooms.released.vesta.example	1798794768618	0	1798794768618000
nurse@released.vesta.example	released.vesta.example	1798794768234	491318984	1798794768234000
mercutio@released.vesta.example	released.vesta.example	1798794768853	0	1798794768853000
benvolio@released.vesta.example	released.vesta.example	1798794769000	0	1798794769000000
prince@released.vesta.example	released.vesta.example	1798794769164	0	1798795360782252
paris@released.vesta.example	released.vesta.example	1798794769317	0	1798795373663867
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1798794769774	0	1798794769774000
friar@released.vesta.example	released.vesta.example	1798794770577	0	1798794770577000
cell@rooms.released.vesta.example	rooms.released.vesta.example	1798794771291	0	1798794771291000
bookmarks@roster-groups.released.vesta.example	roster-groups.released.vesta.example	1798794771794	0	1798794771794000
giovanni@released.vesta.example	released.vesta.example	1798794770788	382068787	1798794772001000
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub.released.vesta.example	1798794773215	0	1798794773215000
pantry@rooms.released.vesta.example	rooms.released.vesta.example	1798794773590	0	1798794773590000
\.


--
-- Data for Name: admin_counters; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.admin_counters (name, count, until) FROM stdin;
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
4256aaf39542b8b63c112a4636f0fab2346549b6339d014bfe8305d15394288e	api	script	\N	viewer		2114154770396	0	\N	\N
\.


--
-- Data for Name: archive_cutoffs; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.archive_cutoffs (domain, before_id, retention_hours, changed_at, reported_at) FROM stdin;
\.


--
-- Data for Name: archive_maintenance; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.archive_maintenance (singleton, retention_hours, expired_until, last_number, runner, leased_until, succeeded_at, failure, bounds, first_number, expired_domains, fingerprint, next_owner, next_id) FROM stdin;
t	\N	0	1	0	\N	2027-01-01 09:12:46.865033+00	\N	\N	\N	\N	\N	\N	\N
\.


--
-- Data for Name: audit_log; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.audit_log (id, at, actor, via, command, domain, input, outcome, subjects) FROM stdin;
1798794768028612	1798794768028	vesta ctl	ctl	user.add	released.vesta.example	{"account":"juliet@released.vesta.example"}	done	[{"account":"juliet@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1798794768210125	1798794768210	vesta ctl	ctl	user.add	released.vesta.example	{"account":"nurse@released.vesta.example"}	done	[{"account":"nurse@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794768371098	1798794768371	vesta ctl	ctl	user.add	released.vesta.example	{"account":"romeo@released.vesta.example"}	done	[{"account":"romeo@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794768831996	1798794768831	vesta ctl	ctl	user.add	released.vesta.example	{"account":"mercutio@released.vesta.example"}	done	[{"account":"mercutio@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":31}}]
1798794768973263	1798794768973	vesta ctl	ctl	user.add	released.vesta.example	{"account":"benvolio@released.vesta.example"}	done	[{"account":"benvolio@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":31}}]
1798794769124099	1798794769124	vesta ctl	ctl	user.add	released.vesta.example	{"account":"prince@released.vesta.example"}	done	[{"account":"prince@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1798794769288754	1798794769288	vesta ctl	ctl	user.add	released.vesta.example	{"account":"paris@released.vesta.example"}	done	[{"account":"paris@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794769466773	1798794769466	vesta ctl	ctl	role.grant	released.vesta.example	{"account":"prince@released.vesta.example","role":"operator"}	done	[{"account":"prince@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":29}}]
1798794769594902	1798794769594	vesta ctl	ctl	user.lock	released.vesta.example	{"account":"paris@released.vesta.example"}	done	[{"account":"paris@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794769768991	1798794769768	vesta ctl	ctl	group.create	released.vesta.example	{"domain":"released.vesta.example","name":"Court"}	done	[]
1798794769908526	1798794769908	vesta ctl	ctl	group.add	released.vesta.example	{"domain":"released.vesta.example","name":"Court","accounts":["prince@released.vesta.example"]}	done	[{"account":"prince@released.vesta.example","field":"accounts","item":0,"bytes":{"start":0,"end":29}}]
1798794770099508	1798794770099	vesta ctl	ctl	domain.add		{"name":"mantua.example"}	done	[]
1798794770395957	1798794770395	vesta ctl	ctl	token.create		{"name":"script","role":"viewer","lifetime":"3650d"}	done	[]
1798794770554851	1798794770554	vesta ctl	ctl	user.add	released.vesta.example	{"account":"friar@released.vesta.example"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794770750693	1798794770750	vesta ctl	ctl	user.add	released.vesta.example	{"account":"john@released.vesta.example"}	done	[{"account":"john@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":27}}]
1798794770966451	1798794770966	vesta ctl	ctl	user.set-profile	released.vesta.example	{"account":"friar@released.vesta.example","name":"Laurence"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794771107451	1798794771107	vesta ctl	ctl	user.set-recovery-email	released.vesta.example	{"account":"friar@released.vesta.example","email":"cell@mail.example"}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794771285277	1798794771285	vesta ctl	ctl	room.create	released.vesta.example	{"room":"cell@rooms.released.vesta.example","owner":["john@released.vesta.example"],"settings":[]}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"john@released.vesta.example","field":"owner","item":0,"bytes":{"start":0,"end":27}}]
1798794771497721	1798794771497	vesta ctl	ctl	room.subscribe	released.vesta.example	{"room":"cell@rooms.released.vesta.example","member":"friar@released.vesta.example"}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"friar@released.vesta.example","field":"member","item":0,"bytes":{"start":0,"end":28}}]
1798794771657282	1798794771657	vesta ctl	ctl	room.subscribe	released.vesta.example	{"room":"cell@rooms.released.vesta.example","member":"john@released.vesta.example"}	done	[{"account":"cell@rooms.released.vesta.example","field":"room","item":0,"bytes":{"start":0,"end":33}},{"account":"john@released.vesta.example","field":"member","item":0,"bytes":{"start":0,"end":27}}]
1798794771790935	1798794771790	vesta ctl	ctl	bookmark.create	released.vesta.example	{"domain":"released.vesta.example","name":"Herbs","target":"https://herbs.example/"}	done	[]
1798794771985844	1798794771985	vesta ctl	ctl	user.rename	released.vesta.example	{"account":"john@released.vesta.example","new_name":"giovanni"}	done	[{"account":"john@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":27}},{"account":"giovanni@released.vesta.example","field":"new_name","item":0,"bytes":{"start":0,"end":8}}]
1798794772912491	1798794772912	vesta ctl	ctl	inbox.list	released.vesta.example	{"account":"friar@released.vesta.example","limit":1000}	done	[{"account":"friar@released.vesta.example","field":"account","item":0,"bytes":{"start":0,"end":28}}]
1798794773116704	1798794773116	vesta ctl	ctl	archive.search	released.vesta.example	{"domain":"released.vesta.example","reason":"upgrade","text":"letter","limit":1000}	done	[]
\.


--
-- Data for Name: bridge_reports; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.bridge_reports (domain, report, reported_at) FROM stdin;
\.


--
-- Data for Name: collection_items; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.collection_items (account, collection, key, place, value) FROM stdin;
mercutio@released.vesta.example	pubsub:urn:example:diary	mab	1798794773180000	\\x3c6974656d207075626c69736865723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c65273e3c656e74727920786d6c6e733d2775726e3a6578616d706c653a6469617279273e517565656e204d61623c2f656e7472793e3c2f6974656d3e
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub:news	feast	1798794773222000	\\x3c6974656d207075626c69736865723d276d6572637574696f4072656c65617365642e76657374612e6578616d706c65273e3c656e74727920786d6c6e733d2775726e3a6578616d706c653a6e657773273e412066656173743c2f656e7472793e3c2f6974656d3e
\.


--
-- Data for Name: credentials; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.credentials (account, hash, salt, iterations, stored_key, server_key, alternative_keys) FROM stdin;
juliet@released.vesta.example	SHA-1	\\xf18f273b760fc96c046ca3168fb5b4b3	10000	\\x2c18e6230a6af1d0aa63bf0822c16dd4bb038ec9	\\xf3102e5627ce3f10b614a1a84e2429da77509cee	\N
juliet@released.vesta.example	SHA-256	\\x41a824f09512dbe674a06b685d05d44c	10000	\\x28288f5675d10571d370a2b4ac37d91f229aafe578f5dc887f71586a95f3d1f0	\\xf26e6524bacffc4cdf9d8082e6e98201dc5b763e38e8f7087071f48d37ff41c5	\N
juliet@released.vesta.example	SHA-512	\\xd2003ec30b1cf6a0b5bb866d81e38186	10000	\\xd14bd00733d1084b7250d50e9e728789628af0026987a4e3d4c16f28454a1273c80b0eccd610e4a7852577d0662e14ea110cf6ea47a8cf1fa3ddf29e74bf34aa	\\x4c3dfc914ebec7080b1499732cb682ca870138aafe68927b7e0c2b433bda9d556dc9eed1fca4c5d7558333323493a90cbe15cd4ac8f86daf2e2c3be3b6979941	\N
nurse@released.vesta.example	SHA-1	\\xdda2413da400c45f19a93f076383062d	10000	\\x5000208887eed39435bfa0332ce76e0717f30466	\\xc14821de9d53ab26337fa2fbe319126716a29cce	\N
nurse@released.vesta.example	SHA-256	\\x200fbbaf9f4309d3611dafb2e990581a	10000	\\x108b3f0ca9797ab777445fa14c5036ee623ae3cd1faac9041faa802e3b85bd80	\\x4c4132f8055fab7a5b36fe62309f0a9a9db28dbe9e4b50e99096d39cba4aa202	\N
nurse@released.vesta.example	SHA-512	\\x3e73bf5b974ea60e47ce50d419d6abaf	10000	\\x0d876ac3f5a62917e6002376530a167b8cee602d15abb1ed411bf9b5767a9ae6b3a1bdd3987567d18eb614c17385a0d3b7fb85a52ef41dd6bd4739b11469c194	\\x179e7dcb3c4c5e5ecf6e9f5476f5f0c009c44686ab82c07f5a0aae44af58f32bfa0833c65dc4c80fcd1e6e7820d09c605dc93347f7b8078530a286c676e4ecff	\N
romeo@released.vesta.example	SHA-1	\\x2aa5f4e5165e403a6f05e0411ac02ca3	10000	\\xa91219345474ee2600a543757f87a772b56ba7be	\\xd71b147247a08b43947d8775f01a540490d7d2fa	\N
romeo@released.vesta.example	SHA-256	\\xff8e25ec1fc0cb2c028c7920a54a85ca	10000	\\x321f08b4ed12de585b7d69097f346ba1ff04209a09d2308e932b96fb61a32fae	\\x66b061d0224e42c209cae9caf4e21cf219198c1f39eea91b110e770887fc5638	\N
romeo@released.vesta.example	SHA-512	\\xab3d9f877d2def44c362e3a46a09b10c	10000	\\x3f0aea8b8768dbd290d29f88be692925b5dd2c9c5af79757cf2ff94421c1a7e3dfc1353cb562a27fdaa8c27168ae594cc5186cfcbbbc2a582da97bd5913fd770	\\x0a7b6759b70e92636348028b306ef5e014db8cf597cb27719d1fd9e795900f82e7d8e1dd49efdd3fbe1492fe7b99076c0651bd0ea6dca4e949ec710a7fc68404	\N
mercutio@released.vesta.example	SHA-1	\\x929e962b86ee5d9f310b96e6ac7b4ee5	10000	\\xd53c33ad1f54df7880ac04b64b16746312ef243a	\\x6dea63bd617e32e640052a82256befcc806b4076	\N
mercutio@released.vesta.example	SHA-256	\\x06e18e8e4d8868896e94b0b6866f9151	10000	\\x61e45f30b96226c959ba0c03bfeb15206e4b51a1568fdbc8729adf082aea822e	\\xcd932bf2f8bdd531ffbc05945163e8d359e65525d69b0dd789b98a0cb518995e	\N
mercutio@released.vesta.example	SHA-512	\\x8f70cd9bd17af439100d389ccef1abf3	10000	\\xd04f7fa3d921c4da2b2d64ca79db8b547d3e53fddff329263b56d627040f6ca3f218831c6fca87dd554053cc5626c7f151fb3cd3e61372f4fced0bc6d40ea3e5	\\x6de35b9a417bfe976d2700f5ab458c1d026fd509d9edda4b71f28d8f21c7cd6e04e74b6f145476007fe7f0efb8710a547bf95b54217ddcf87aa15954eef2beb6	\N
benvolio@released.vesta.example	SHA-1	\\xa56904673e27e6ae48747bf2380aeb4f	10000	\\x5062e17a37d876268e73e67868f089a940c902e8	\\x0beec123c923065352024e9142f3539ab59145dc	\N
benvolio@released.vesta.example	SHA-256	\\x2112b67e95fbc5e05ef94bfe693ee882	10000	\\x04baa025e82bc1fd2dcb72a335edce2c788a6195036ed7c511d4865937f7f59e	\\xc60b98c09728068a89e0b115bd70da9b3d6a7df1014a5e84872387a448015331	\N
benvolio@released.vesta.example	SHA-512	\\xc500702764bf7fc3ba080f1803d25f1e	10000	\\xde716f75ca9fcd601ee8a492ac3ea48e26d1ab7c5204e29b075ad760a04648973b091326aee6bb95824a94964a7251eb3ff954238069509859c92a50e5c6ef03	\\x1b426b5148cdbcae122f6d66412845c7b64b2eaecf8cda49113551835a8ccb137128e1e6e74e040dddcef6246ae0173b5ab0581fbb3842780d034adb932b9da0	\N
prince@released.vesta.example	SHA-1	\\x546794344e4579534231c544a5135241	10000	\\xdd4b0f23d2f9a0e95d5e3e52c7d302bb6007b161	\\xc1230e7489ffb72a73eb9b5db610ec59079637ce	\N
prince@released.vesta.example	SHA-256	\\xfdb169e397a185dcaf346c66da1d60f2	10000	\\x09274dce45b576dab97b66e4572d7446c35b1425287d273de1245da63f4980dd	\\x79959b195a3cff131782f52e9687e105e2d3d46caa945c50bd336482a411854e	\N
prince@released.vesta.example	SHA-512	\\x3d91e36d57867d676a371079f453df68	10000	\\x1b776de626bfc4b38856ae5c72d206c9b0a882d414f3947a02bf38855ffc71c6af9da6ce58f45079ffddc8b8730b0aaa5fc0b781b223bc863b1242cedb2a8a9c	\\xfe33b354538f084dfe7c66dbcfe9cee5c23da6ae74b9bac5f8947677d8c72ce29e4e11dbca9a7886d1d4a0e9f8e39ac292d23bf298a6f523fb443fcc1a69f674	\N
paris@released.vesta.example	SHA-1	\\x40f1033bf7ae68bbc1864120075d09ba	10000	\\x181e71a3e63c8e85a8172d0a1417d9804b7621ad	\\xa83f9036c5b6122c9b9bbfa379c1338081de3e65	\N
paris@released.vesta.example	SHA-256	\\x3aa6776444daf2f6c00d055a094313da	10000	\\xadfff6e1f861fd29f3da2fa1481daa834516430ac8bbecdb2f4ee55583e76c34	\\xc18e0ec286d4c7b442377ea3d5dbf63de8a2f579477302bc03961de1c5a92c94	\N
paris@released.vesta.example	SHA-512	\\x7e77df94e5b8642449ee02d23737b456	10000	\\x7df8b3a0bb14faa9777799eb3af981fda6d7241f78911a50ec9546f01bb3cc410382dd64ad603ec6eba2fe74b8bf098a5c19dd3c5c56863a0511c6e31aaa651b	\\x86da65b1552debbd238379cd384a9d3fd7621fc4688a1042820c2e66f538ca4ddf2c755fd4a76a7fae166248e39318aceb5386f24a348b3bfe3be2f8028611ad	\N
friar@released.vesta.example	SHA-1	\\xa4d8c9395caf0d41f26a77a1df7e4e7b	10000	\\x235c878fcbb9167180d6f0ba9d04d25860393391	\\xa2f7cc54dbb12ffb75327e7428a8159d7f5f80be	\N
friar@released.vesta.example	SHA-256	\\x60b7e7a70413c2e0a9d39842a58c70d4	10000	\\xd5915db8d7413abe99a5e321623d9f409a74919f78b0849a0791a2eefefb3b71	\\x4cf63246cf085064950471dd6abbf0fa43ff4f46b60912d924db4caee3d7b629	\N
friar@released.vesta.example	SHA-512	\\x5085e7be6a85d6752fa8b124e03c5780	10000	\\xe301d2687bdf4558f212a75b8b61f657a854419fc8a658175e13e52a526542643a4c17352bd6503c09f66281026741c08c4624c642baffcd956a2dd6739411c6	\\x648adf6e75d4523912259555e133fb845cac9f216b6bea4f3384fcfd750469f1ea0ca90c1a06e2e2d665b9b7988be3d18be663687759587a67987e1937c195fc	\N
giovanni@released.vesta.example	SHA-1	\\x8567410c807ac89533053dc04e86ee21	10000	\\x8b1c353761e41ee2d26877f49d6bfe5c4be6f8dd	\\x4dab262df2b06e87153256834886c619cc8fec5a	\N
giovanni@released.vesta.example	SHA-256	\\x286141c5c266dbf9a8ff633592e3d18c	10000	\\x902d8afeeafbf8de3a1fa00832556da7d819f4e43670c2c0d04b057f11225c98	\\x5579d7d3ced60270f5456edcf93a6bfa11d2bf85e0c1d34965cb0764ad0d5e7e	\N
giovanni@released.vesta.example	SHA-512	\\x0c9ca728fde2b25ef691e848b7a5afda	10000	\\x61d897e2c0abb409cf26ba3a96c98cb353e7ddcdf6af412ebf8e00158865beb7b53810eaaef8c3f33be810450835a40cb6ad44839331cec86bb35ce65f7d188e	\\x0b703365dafe750703d62fa8d8cc983521b1c1b8cff70fc97442362e4dc7c681124f5c6ae43eee73171dc2aee35291369461b77cf4c76e5392c06c660d6cb266	\N
\.


--
-- Data for Name: deployment_counters; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.deployment_counters (name, value) FROM stdin;
generation	1
distribution-supported	1
\.


--
-- Data for Name: deployment_secrets; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.deployment_secrets (name, value) FROM stdin;
cluster	\\x11fa01743fe0abbdef5a4728d078e3ad467ef6ca083a69a5e3968c50799ce230
scram-decoy	\\x4d7e78a5bd1db2de704a3343ba93bd369df2c1977d252ccf7425473600d84fa1
archive-ids	\\xd0c1bf6530de6ada94dca7ace4cc9b08dd6bdafe53e17bda9742fe0d12f4a495
last-backup	\\x000001a2d0860397
cluster-heartbeat	\\x000001a2d08613d3
progress:router-0	\\x000001a2d08620cb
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
7	1	1
3	1	1
0	1	1
1	1	1
6	1	1
4	1	1
5	1	1
\.


--
-- Data for Name: idempotency_keys; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.idempotency_keys (key_digest, domain, fingerprint, message_id, created_at, attempts, successes) FROM stdin;
\.


--
-- Data for Name: log_entries_p0; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.log_entries_p0 (id, owner, peer_hash, archived, waiting, peer, ingress, origin, stanza) FROM stdin;
1886173023269552128	1	216260719	t	f	romeo@released.vesta.example/orchard	\\x1cfcd8b7dc0fd01a3520450f40818262	\\xb26badc115f9c8a63c571205851f9a28	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d312720786d6c3a6c616e673d27656e273e3c626f64793e66697273743c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f31272f3e3c2f6d6573736167653e
1886173023271649280	1	216260719	t	f	romeo@released.vesta.example/orchard	\\x2f98f298c7b70daf586a8d58cbce17b8	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d322720786d6c3a6c616e673d27656e273e3c626f64793e7365636f6e643c2f626f64793e3c2f6d6573736167653e
1886173023267454976	3	822505282	t	f	juliet@released.vesta.example	\\x1cfcd8b7dc0fd01a3520450f40818262	\\xb26badc115f9c8a63c571205851f9a28	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d312720786d6c3a6c616e673d27656e273e3c626f64793e66697273743c2f626f64793e3c6f726967696e2d696420786d6c6e733d2775726e3a786d70703a7369643a30272069643d276f31272f3e3c2f6d6573736167653e
1886173023269552128	3	822505282	t	f	juliet@released.vesta.example	\\x2f98f298c7b70daf586a8d58cbce17b8	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d322720786d6c3a6c616e673d27656e273e3c626f64793e7365636f6e643c2f626f64793e3c2f6d6573736167653e
1886173023284232192	3	822505282	t	f	juliet@released.vesta.example	\\x20aa5384595159760464fcc6e349a5a2	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d332720786d6c3a6c616e673d27656e273e3c626f64793e6f66666c696e653c2f626f64793e3c2f6d6573736167653e
1886173023291572224	1	216260719	t	t	romeo@released.vesta.example/orchard	\\x20aa5384595159760464fcc6e349a5a2	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27726f6d656f4072656c65617365642e76657374612e6578616d706c652f6f7263686172642720746f3d276a756c6965744072656c65617365642e76657374612e6578616d706c652720747970653d2763686174272069643d276d332720786d6c3a6c616e673d27656e273e3c626f64793e6f66666c696e653c2f626f64793e3c2f6d6573736167653e
1886173023332466688	4	-401678814	t	f	feast@rooms.released.vesta.example/romeo	\\x8de8be43c91b85c2657d9ae3cdff2c87	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772312720786d6c3a6c616e673d27656e273e3c626f64793e77656c636f6d653c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273964346463373237643264393632383663616334336239323666646234356630272f3e3c2f6d6573736167653e
1886173023338758144	4	-401678814	t	f	feast@rooms.released.vesta.example/romeo	\\x5eb45f9e83ac57af1706a830b6044964	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d27666561737440726f6f6d732e72656c65617365642e76657374612e6578616d706c652f726f6d656f2720747970653d2767726f757063686174272069643d2772322720786d6c3a6c616e673d27656e273e3c7375626a6563743e4d61736b733c2f7375626a6563743e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273964346463373237643264393632383663616334336239323666646234356630272f3e3c2f6d6573736167653e
1886173026695249920	11	-297770771	t	f	friar@released.vesta.example	\\xbf23f41722caafaf92f1d77e4226dad0	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2767696f76616e6e694072656c65617365642e76657374612e6578616d706c652f69646b6c723633337772727632696d6471716634323479746c612720746f3d2766726961724072656c65617365642e76657374612e6578616d706c652720747970653d27636861742720786d6c3a6c616e673d27656e273e3c626f64793e746865206c65747465723c2f626f64793e3c2f6d6573736167653e
1886173026701541376	10	-1630755974	t	t	giovanni@released.vesta.example/idklr633wrrv2imdqqf424ytla	\\xbf23f41722caafaf92f1d77e4226dad0	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2767696f76616e6e694072656c65617365642e76657374612e6578616d706c652f69646b6c723633337772727632696d6471716634323479746c612720746f3d2766726961724072656c65617365642e76657374612e6578616d706c652720747970653d27636861742720786d6c3a6c616e673d27656e273e3c626f64793e746865206c65747465723c2f626f64793e3c2f6d6573736167653e
1886173026697347072	12	-847545303	t	f	cell@rooms.released.vesta.example/john	\\xda5aaa169eee8ee0af8c4af7c1f6cf15	\N	\\x3c6d65737361676520786d6c6e733d276a61626265723a636c69656e74272066726f6d3d2763656c6c40726f6f6d732e72656c65617365642e76657374612e6578616d706c652f6a6f686e2720747970653d2767726f7570636861742720786d6c3a6c616e673d27656e273e3c626f64793e71756172616e74696e653c2f626f64793e3c6f63637570616e742d696420786d6c6e733d2775726e3a786d70703a6f63637570616e742d69643a30272069643d273335396365656439323863306265666330346433633836346361306164633033272f3e3c2f6d6573736167653e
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
juliet@released.vesta.example	499665	127.0.0.1	SCRAM-SHA-512-PLUS	success	2	1798794768571	0	0
romeo@released.vesta.example	499665	127.0.0.1	SCRAM-SHA-512-PLUS	success	2	1798794768541	0	0
mercutio@released.vesta.example	499665	127.0.0.1	SCRAM-SHA-512-PLUS	success	1	1798794773176	0	0
nurse@released.vesta.example	499665	127.0.0.1	SCRAM-SHA-512-PLUS	success	3	1798794773656	0	0
\.


--
-- Data for Name: logs; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.logs (number, account, last_id) FROM stdin;
1	juliet@released.vesta.example	0
2	nurse@released.vesta.example	0
3	romeo@released.vesta.example	0
4	feast@rooms.released.vesta.example	0
5	mercutio@released.vesta.example	0
6	benvolio@released.vesta.example	0
7	prince@released.vesta.example	0
8	paris@released.vesta.example	0
9	60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	0
10	friar@released.vesta.example	0
12	cell@rooms.released.vesta.example	0
13	bookmarks@roster-groups.released.vesta.example	0
11	giovanni@released.vesta.example	0
14	19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	0
15	pantry@rooms.released.vesta.example	0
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
mantua.example	host		1798794770198
\.


--
-- Data for Name: search_entries_p0; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.search_entries_p0 (id, owner, words, domain_key) FROM stdin;
1886173023269552128	1	'first'	-182237391
1886173023271649280	1	'second'	-182237391
1886173023267454976	3	'first'	-182237391
1886173023269552128	3	'second'	-182237391
1886173023284232192	3	'offline'	-182237391
1886173023291572224	1	'offline'	-182237391
1886173023332466688	4	'welcome'	-37817077
1886173026697347072	12	'quarantine'	-37817077
1886173026701541376	10	'letter' 'the'	-182237391
1886173026695249920	11	'letter' 'the'	-182237391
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
released.vesta.example	logins	20819		9
released.vesta.example	messages	20819		11
released.vesta.example	room	20819	cell@rooms.released.vesta.example	1
released.vesta.example	room	20819	feast@rooms.released.vesta.example	1
\.


--
-- Data for Name: user_index; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.user_index (account, domain, change_id, name, email, folded_name, folded_email, search_text) FROM stdin;
feast@rooms.released.vesta.example	rooms.released.vesta.example	765					
60f6a4163e822a857db381667a8ee558@roster-groups.released.vesta.example	roster-groups.released.vesta.example	804					
cell@rooms.released.vesta.example	rooms.released.vesta.example	838					
bookmarks@roster-groups.released.vesta.example	roster-groups.released.vesta.example	853					
benvolio@released.vesta.example	released.vesta.example	0					\n\n\nbenvolio@released.vesta.example
friar@released.vesta.example	released.vesta.example	0	Laurence		laurence		laurence\n\n  \nfriar@released.vesta.example
giovanni@released.vesta.example	released.vesta.example	0					\n\n\ngiovanni@released.vesta.example
juliet@released.vesta.example	released.vesta.example	0					\n\n\njuliet@released.vesta.example
mercutio@released.vesta.example	released.vesta.example	0					\n\n\nmercutio@released.vesta.example
nurse@released.vesta.example	released.vesta.example	0					\n\n\nnurse@released.vesta.example
paris@released.vesta.example	released.vesta.example	0					\n\n\nparis@released.vesta.example
prince@released.vesta.example	released.vesta.example	0					\n\n\nprince@released.vesta.example
romeo@released.vesta.example	released.vesta.example	0	Romeo Montague		romeo montague		romeo montague\n\n  \nromeo@released.vesta.example
19fba0e995b9794fc2c26217bf3b725c@pubsub.released.vesta.example	pubsub.released.vesta.example	892					
pantry@rooms.released.vesta.example	rooms.released.vesta.example	897					
\.


--
-- Data for Name: webhook_deliveries; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.webhook_deliveries (webhook, id, event, body, status, attempts, created_at, due_at, response) FROM stdin;
\.


--
-- Name: audit_log_id_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.audit_log_id_seq', 1798794773116704, true);


--
-- Name: logs_number_seq; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.logs_number_seq', 15, true);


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
-- Name: account_data account_data_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.account_data
    ADD CONSTRAINT account_data_pkey PRIMARY KEY (account, key);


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
-- Name: bridge_reports bridge_reports_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.bridge_reports
    ADD CONSTRAINT bridge_reports_pkey PRIMARY KEY (domain);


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
-- Name: idempotency_keys idempotency_keys_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.idempotency_keys
    ADD CONSTRAINT idempotency_keys_pkey PRIMARY KEY (key_digest);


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
-- Name: webhook_deliveries webhook_deliveries_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.webhook_deliveries
    ADD CONSTRAINT webhook_deliveries_pkey PRIMARY KEY (webhook, id);


--
-- Name: account_activity_by_time; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_activity_by_time ON public.account_activity USING btree (domain, seen_at);


--
-- Name: account_data_by_grantee; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_data_by_grantee ON public.account_data USING btree (substr(key, (length(rtrim(key, replace(key, ':'::text, ''::text))) + 1)), account) WHERE (key ~~ '%:%@%'::text);


--
-- Name: account_data_by_key; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX account_data_by_key ON public.account_data USING btree (key, account);


--
-- Name: accounts_by_creation; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX accounts_by_creation ON public.accounts USING btree (domain, created_at);


--
-- Name: accounts_by_domain; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX accounts_by_domain ON public.accounts USING btree (domain, account);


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
-- Name: audit_log_by_time; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX audit_log_by_time ON public.audit_log USING btree (at);


--
-- Name: collection_items_by_place; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX collection_items_by_place ON public.collection_items USING btree (account, collection, place);


--
-- Name: idempotency_keys_by_age; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX idempotency_keys_by_age ON public.idempotency_keys USING btree (domain, created_at);


--
-- Name: log_entries_by_peer; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX log_entries_by_peer ON ONLY public.log_entries USING btree (owner, peer_hash, id);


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
-- Name: user_index_stale; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX user_index_stale ON public.user_index USING btree (domain, account, change_id) WHERE (change_id <> 0);


--
-- Name: webhook_deliveries_due; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX webhook_deliveries_due ON public.webhook_deliveries USING btree (webhook, due_at) WHERE (status = 'pending'::text);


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


