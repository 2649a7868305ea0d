-- The tables to which a large site appends its logins. `store/administration/login_attempts.rs` and `activity.rs` explain them.
-- `owner` is the number of the account's message store, which a rename keeps. A foreign key would lock its row, and so dirty its page.

SELECT set_config('search_path', format('%I, pg_temp', current_schema()), true);

CREATE TABLE login_attempts (
    last_at     BIGINT NOT NULL,
    attempts    BIGINT NOT NULL,
    was_delayed BIGINT NOT NULL,
    generation  BIGINT NOT NULL,
    owner       INTEGER NOT NULL,
    address     TEXT COLLATE "C" NOT NULL,
    method      TEXT COLLATE "C" NOT NULL,
    outcome     TEXT COLLATE "C" NOT NULL
) PARTITION BY RANGE (last_at);

-- GIN appends new entries to a pending list, and merges them in bulk. A B-tree would dirty another page for each account.
CREATE INDEX login_attempts_by_owner ON login_attempts USING GIN ((ARRAY[owner])) WITH (gin_pending_list_limit = 256);

CREATE TABLE pending_activity (
    due_at  BIGINT NOT NULL,
    seen_at BIGINT NOT NULL,
    owner   INTEGER NOT NULL,
    client  TEXT NOT NULL
);

CREATE INDEX pending_activity_by_time ON pending_activity (due_at);

-- Without a primary key or this setting, a publication of all tables would refuse deletions.
ALTER TABLE pending_activity REPLICA IDENTITY FULL;

-- Attaches a partition for the present, unless there is one. It spans a day, or a 32nd of the kept time if that is longer.
CREATE FUNCTION add_login_partition() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    day_ms CONSTANT bigint := 86400000;
    today bigint;
    kept_days bigint;
    table_name text;
BEGIN
    PERFORM archive_authorize();
    today := floor(extract(epoch FROM now()) / 86400);
    IF EXISTS (SELECT FROM archive_partitions('login_attempts') WHERE upper_id > today * day_ms) THEN
        RETURN;
    END IF;
    -- Every lookup reads each partition's pending list, and no insert will merge those of the earlier partitions.
    PERFORM gin_clean_pending_list(relid) FROM pg_partition_tree('login_attempts_by_owner') WHERE isleaf;
    SELECT today - min(lower_id) / day_ms INTO kept_days FROM archive_partitions('login_attempts');
    table_name := 'login_attempts_' || today::text;
    PERFORM archive_create_like('login_attempts', table_name);
    EXECUTE format('ALTER TABLE %I REPLICA IDENTITY FULL', table_name);
    PERFORM archive_attach('login_attempts', table_name, today * day_ms, (today + greatest(kept_days / 32, 1)) * day_ms);
END $$;

-- Drops the partitions that end by a time.
CREATE FUNCTION drop_login_partitions(expired_until bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS $$
DECLARE
    expired regclass;
BEGIN
    PERFORM archive_authorize();
    -- Removals of accounts queue behind the request for this lock.
    SET LOCAL lock_timeout = '50ms';
    FOR expired IN SELECT relation FROM archive_partitions('login_attempts') WHERE upper_id <= expired_until LOOP
        EXECUTE format('DROP TABLE %s', expired);
    END LOOP;
END $$;

CREATE FUNCTION delete_login_attempts() RETURNS trigger LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$ BEGIN
    DELETE FROM login_attempts WHERE ARRAY[owner] && ARRAY[old.number];
    RETURN NULL;
END $$;

DO $$
DECLARE
    routine text;
BEGIN
    PERFORM archive_copy_privileges('login_history', 'login_attempts'), archive_copy_privileges('account_activity', 'pending_activity');
    FOREACH routine IN ARRAY '{add_login_partition, drop_login_partitions}'::text[] LOOP
        EXECUTE format('ALTER FUNCTION %s OWNER TO %s', routine, (SELECT relowner::regrole FROM pg_class WHERE oid = 'login_history'::regclass));
        EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO PUBLIC', routine);
    END LOOP;
END $$;

-- The trigger also covers the removals and erasures of earlier releases.
CREATE TRIGGER store_disowned AFTER UPDATE OF account ON logs
    FOR EACH ROW WHEN (new.account IS NULL) EXECUTE FUNCTION delete_login_attempts();
