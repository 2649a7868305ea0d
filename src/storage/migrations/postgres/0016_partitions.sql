-- Partitions `log_entries` and `search_entries` by ranges of `id`, while routers use them. Each table becomes its own partition `_p0`,
-- without a copy, and `_p1` takes all ids from a bound in the near future.
--
-- Attaching a table without a scan needs a CHECK constraint, which would refuse rows beyond the bound. So `_p1` starts as an inheritance
-- child, and a trigger sends those rows there. All reads and writes therefore work after each step, however late the next one follows.

-- Gives a new table the owner and the privileges of another.
CREATE OR REPLACE FUNCTION archive_copy_privileges(source regclass, target regclass) RETURNS void LANGUAGE plpgsql AS $$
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

-- Creates an empty table that can become a partition of `parent`.
CREATE OR REPLACE FUNCTION archive_create_like(parent text, table_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('CREATE TABLE %I (LIKE %I INCLUDING ALL) %s', table_name, parent,
        (SELECT format('TABLESPACE %I', spcname) FROM pg_class c JOIN pg_tablespace t ON t.oid = reltablespace
         WHERE c.oid = parent::regclass));
    PERFORM archive_copy_privileges(parent::regclass, table_name::regclass);
END $$;

-- Refuses the operator's objects that would stay bound to the first partition, and so would miss all later messages.
CREATE OR REPLACE FUNCTION archive_refuse_dependents(parent regclass) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    dependents text;
BEGIN
    SELECT string_agg(DISTINCT replace(pg_describe_object(classid, objid, 0), 'rule _RETURN on ', ''), ', ') INTO dependents FROM (
        SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = parent
            AND classid = ANY ('{pg_rewrite, pg_policy, pg_proc, pg_publication_rel}'::regclass[])
        UNION ALL
        SELECT tableoid, oid FROM pg_constraint WHERE confrelid = parent OR (conrelid = parent AND contype IN ('f', 'x'))
        UNION ALL
        SELECT tableoid, oid FROM pg_trigger WHERE tgrelid = parent AND NOT tgisinternal AND tgname <> 'archive_divert'
        UNION ALL
        SELECT 'pg_class'::regclass, indexrelid FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attname = 'id'
        WHERE indrelid = parent AND indisunique AND attnum <> ALL (indkey)
    ) objects;
    IF dependents IS NOT NULL THEN
        RAISE 'the table % cannot be partitioned while these objects depend on it: %. Drop them, and create them again afterwards',
            parent, dependents USING ERRCODE = 'dependent_objects_still_exist';
    END IF;
END $$;

CREATE OR REPLACE FUNCTION archive_divert() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('INSERT INTO %I.%I SELECT ($1).* ON CONFLICT DO NOTHING', TG_TABLE_SCHEMA, TG_TABLE_NAME || '_p1') USING NEW;
    RETURN NULL;
END $$;

DO $$
DECLARE
    bound bigint := (extract(epoch FROM date_trunc('day', now(), 'UTC') + '48 hours') * 1000)::bigint << 20;
    parent text;
BEGIN
    IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'log_entries'::regclass AND tgname = 'archive_divert') THEN
        RETURN;
    END IF;
    EXECUTE format('CREATE FUNCTION archive_first_bound() RETURNS bigint LANGUAGE sql IMMUTABLE RETURN %s', bound);
    FOREACH parent IN ARRAY '{log_entries, search_entries}'::text[] LOOP
        PERFORM archive_refuse_dependents(parent::regclass);
        PERFORM archive_create_like(parent, parent || '_p1');
        EXECUTE format('ALTER TABLE %I ADD CONSTRAINT archive_start CHECK (id >= %s), INHERIT %I', parent || '_p1', bound, parent);
    END LOOP;
    FOREACH parent IN ARRAY '{log_entries, search_entries}'::text[] LOOP
        EXECUTE format('CREATE TRIGGER archive_divert BEFORE INSERT ON %I FOR EACH ROW WHEN (NEW.id >= %s) '
                       'EXECUTE FUNCTION archive_divert()', parent, bound);
    END LOOP;
END $$;

-- Moves a batch of rows that a wrong clock has put beyond the bound. Returns the owner at which to continue.
CREATE OR REPLACE FUNCTION archive_move_future_rows(parent text, first_owner text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    owners integer[];
    ids bigint[];
BEGIN
    EXECUTE format('SELECT array_agg(owner), array_agg(id) FROM (SELECT owner, id FROM ONLY %I '
                   'WHERE owner >= $1 AND id >= archive_first_bound() ORDER BY owner, id LIMIT 1000) batch', parent)
        INTO owners, ids USING COALESCE(NULLIF(first_owner, '')::integer, -2147483648);
    IF owners IS NOT NULL THEN
        -- Without the lock, a concurrent update would find a moving row in neither table.
        EXECUTE format('LOCK TABLE ONLY %I IN EXCLUSIVE MODE', parent);
        EXECUTE format('WITH moved AS (DELETE FROM ONLY %I WHERE (owner, id) IN (SELECT * FROM unnest($1, $2)) RETURNING *) '
                       'INSERT INTO %I SELECT * FROM moved ON CONFLICT DO NOTHING', parent, parent || '_p1') USING owners, ids;
    END IF;
    RETURN (SELECT max(owner) FROM unnest(owners) owner);
END $$;

-- step: batches
SELECT archive_move_future_rows('log_entries', current_setting('vesta.cursor'));

-- step: batches
SELECT archive_move_future_rows('search_entries', current_setting('vesta.cursor'));

-- step
DO $$
DECLARE
    parent text;
BEGIN
    FOREACH parent IN ARRAY '{log_entries, search_entries}'::text[] LOOP
        CONTINUE WHEN EXISTS (SELECT FROM pg_constraint WHERE conrelid = parent::regclass AND conname = 'archive_end');
        EXECUTE format('ALTER TABLE ONLY %I ADD CONSTRAINT archive_end CHECK (id < %s) NO INHERIT NOT VALID',
                       parent, archive_first_bound());
    END LOOP;
END $$;

-- step
ALTER TABLE log_entries VALIDATE CONSTRAINT archive_end;

-- step
ALTER TABLE search_entries VALIDATE CONSTRAINT archive_end;

-- step
-- The swap changes only the catalog. The new parents take over the names of the tables, constraints and indexes.
LOCK TABLE log_entries, search_entries IN ACCESS EXCLUSIVE MODE;

DO $$
DECLARE
    parent text;
    definitions text[];
    command text;
BEGIN
    FOREACH parent IN ARRAY '{log_entries, search_entries}'::text[] LOOP
        PERFORM archive_refuse_dependents(parent::regclass);
        definitions := ARRAY(
            SELECT format('ALTER TABLE %I ADD CONSTRAINT %I %s', parent, conname, pg_get_constraintdef(oid)) FROM pg_constraint
            WHERE conrelid = parent::regclass AND (contype IN ('p', 'u') OR (contype = 'c' AND NOT connoinherit))
            UNION ALL
            SELECT pg_get_indexdef(indexrelid) FROM pg_index
            WHERE indrelid = parent::regclass AND indisvalid AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = indexrelid)
            UNION ALL
            SELECT format('ALTER TABLE %I SET TABLESPACE %I', parent, spcname)
            FROM pg_class c JOIN pg_tablespace t ON t.oid = reltablespace WHERE c.oid = parent::regclass);
        FOR command IN
            SELECT format('ALTER INDEX %s RENAME TO %I', oid::regclass, parent || '_p0_' || replace(relname, parent || '_', ''))
            FROM pg_index JOIN pg_class ON oid = indexrelid WHERE indrelid = parent::regclass
        LOOP
            EXECUTE command;
        END LOOP;
        EXECUTE format('DROP TRIGGER archive_divert ON %1$s;
                        ALTER TABLE %1$s_p1 NO INHERIT %1$s;
                        ALTER TABLE %1$s RENAME TO %1$s_p0;
                        CREATE TABLE %1$s (LIKE %1$s_p0 INCLUDING ALL EXCLUDING CONSTRAINTS EXCLUDING INDEXES) PARTITION BY RANGE (id)',
                       parent);
        PERFORM archive_copy_privileges((parent || '_p0')::regclass, parent::regclass);
        FOREACH command IN ARRAY definitions LOOP
            EXECUTE command;
        END LOOP;
        EXECUTE format('ALTER TABLE %1$s ATTACH PARTITION %1$s_p0 FOR VALUES FROM (MINVALUE) TO (%2$s);
                        ALTER TABLE %1$s ATTACH PARTITION %1$s_p1 FOR VALUES FROM (%2$s) TO (MAXVALUE);
                        ALTER TABLE %1$s_p0 DROP CONSTRAINT archive_end;
                        ALTER TABLE %1$s_p1 DROP CONSTRAINT archive_start', parent, archive_first_bound());
    END LOOP;
END $$;

DROP FUNCTION archive_divert, archive_first_bound, archive_move_future_rows, archive_refuse_dependents;
