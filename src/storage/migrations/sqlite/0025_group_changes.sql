-- The last change to each row that routers cache about groups. `part` is 'group' for a group's header; with 'directory', `entity` is a host.
-- Triggers fill this migration's tables, so that they also cover imports and earlier releases.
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

CREATE TRIGGER group_removed AFTER DELETE ON account_data
WHEN old.key = 'group' AND old.account LIKE '%@roster-groups.%' BEGIN
    INSERT INTO group_changes
    SELECT old.account, old.key, service, (SELECT COALESCE(MAX(change_id), 0) + 1 FROM group_changes WHERE domain = service)
    FROM (SELECT substr(old.account, instr(old.account, '@') + 1) AS service) WHERE TRUE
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

-- The names of the groups that a group is shared with. The empty name stands for everybody.
CREATE TABLE group_viewers (
    account TEXT NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    viewers TEXT NOT NULL,
    domain  TEXT NOT NULL,
    PRIMARY KEY (account, viewers)
) STRICT, WITHOUT ROWID;

CREATE INDEX group_viewers_by_name ON group_viewers (viewers, domain);

-- Splits a header before each name, which then ends at the next apostrophe.
CREATE VIEW group_viewers_source (account, viewers, domain) AS
SELECT account, replace(replace(replace(replace(replace(name, '&lt;', '<'), '&gt;', '>'), '&quot;', '"'), '&apos;', ''''), '&amp;', '&'),
    substr(account, instr(account, '@') + 1)
FROM (
    SELECT account, substr(part.value, 1, instr(part.value, '''') - 1) AS name FROM account_data d,
        json_each('[' || replace(replace(json_quote(CAST(d.value AS TEXT)), ' everybody=''true', '","'), '<viewers group=''', '","') || ']') part
    WHERE d.key = 'group' AND account LIKE '%@roster-groups.%' AND part.key > 0
);

INSERT OR IGNORE INTO group_viewers SELECT * FROM group_viewers_source;

CREATE TRIGGER group_sharing_added AFTER INSERT ON account_data WHEN new.key = 'group' BEGIN
    INSERT INTO group_viewers SELECT * FROM group_viewers_source WHERE account = new.account ON CONFLICT DO NOTHING;
END;

CREATE TRIGGER group_sharing_changed AFTER UPDATE ON account_data WHEN new.key = 'group' BEGIN
    DELETE FROM group_viewers WHERE account = new.account;
    INSERT INTO group_viewers SELECT * FROM group_viewers_source WHERE account = new.account ON CONFLICT DO NOTHING;
END;

CREATE TABLE group_sizes (
    account TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    members INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

INSERT INTO group_sizes SELECT account, COUNT(*) FROM account_data WHERE key GLOB 'group:member:*' GROUP BY account;

CREATE TRIGGER group_member_added AFTER INSERT ON account_data WHEN new.key GLOB 'group:member:*' BEGIN
    INSERT INTO group_sizes VALUES (new.account, 1) ON CONFLICT (account) DO UPDATE SET members = members + 1;
END;

CREATE TRIGGER group_member_removed AFTER DELETE ON account_data WHEN old.key GLOB 'group:member:*' BEGIN
    UPDATE group_sizes SET members = members - 1 WHERE account = old.account;
END;
