-- Fails the commit of any schema change that has read many rows and holds a lock that blocks writes.

CREATE TABLE schema_changes (rows_read_before NUMERIC);

CREATE FUNCTION rows_read() RETURNS NUMERIC LANGUAGE sql AS $$
    SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = current_schema()::regnamespace
$$;

CREATE FUNCTION check_schema_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF rows_read() - new.rows_read_before > 1000 AND EXISTS (
        SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'
        AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
    ) THEN
        RAISE 'this transaction scans a table while it blocks writes: %', current_query();
    END IF;
    RETURN NULL;
END $$;

CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON schema_changes INITIALLY DEFERRED
    FOR EACH ROW EXECUTE FUNCTION check_schema_change();

CREATE FUNCTION note_schema_change() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO schema_changes SELECT rows_read() WHERE current_query() NOT LIKE '% INDEX CONCURRENTLY %';
END $$;

CREATE EVENT TRIGGER before_schema_change ON ddl_command_start EXECUTE FUNCTION note_schema_change();
