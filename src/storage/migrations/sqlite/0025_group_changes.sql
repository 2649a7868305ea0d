-- The last change to each row that routers cache about groups. `part` is 'group' for a group's header, 'properties', or 'import' for the
-- end of its import; with 'directory', `entity` is a host. Triggers fill the table, so that it also covers imports and earlier releases.
-- A deleted group keeps its rows, and its address is a hash.
-- `change_id` rises within the domain of a groups service, and is random for a directory.
CREATE TABLE group_changes (
    entity    TEXT NOT NULL,
    part      TEXT NOT NULL,
    domain    TEXT NOT NULL,
    change_id INTEGER NOT NULL,
    PRIMARY KEY (entity, part)
) STRICT, WITHOUT ROWID;

CREATE INDEX group_changes_in_order ON group_changes (domain, change_id);

CREATE TRIGGER group_added AFTER INSERT ON account_data
WHEN new.key = 'group' AND new.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT new.account, new.key, service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(new.account, instr(new.account, '@') + 1) AS service) WHERE TRUE
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER group_changed AFTER UPDATE ON account_data
WHEN new.key = 'group' AND new.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT new.account, new.key, service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(new.account, instr(new.account, '@') + 1) AS service) WHERE TRUE
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER group_removed_or_imported AFTER DELETE ON account_data
WHEN old.key IN ('group', 'import') AND old.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT old.account, old.key, service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(old.account, instr(old.account, '@') + 1) AS service) WHERE TRUE
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER group_properties_added AFTER INSERT ON account_properties
WHEN new.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT new.account, 'properties', service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(new.account, instr(new.account, '@') + 1) AS service) WHERE TRUE
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER group_properties_changed AFTER UPDATE ON account_properties
WHEN new.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT new.account, 'properties', service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(new.account, instr(new.account, '@') + 1) AS service) WHERE TRUE
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER directory_state_added AFTER INSERT ON directory_state BEGIN
    INSERT INTO group_changes VALUES (new.domain, 'directory', new.domain, abs(random() / 2))
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER directory_state_changed AFTER UPDATE ON directory_state BEGIN
    INSERT INTO group_changes VALUES (new.domain, 'directory', new.domain, abs(random() / 2))
    ON CONFLICT (entity, part) DO UPDATE SET change_id = excluded.change_id;
END;
