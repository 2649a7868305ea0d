-- The catalogs of rooms, nodes, groups and other values, which `engine/data/catalog.rs` describes. `change_id` identifies the last
-- change of the value, and is 0 once the entry is up to date. `name` is NULL until the entry is first filled in.
CREATE TABLE catalog_entries (
    account     TEXT NOT NULL,
    key         TEXT NOT NULL,
    domain      TEXT NOT NULL,
    change_id   INTEGER NOT NULL DEFAULT (abs(random() / 2) + 1),
    name        TEXT,
    search_text TEXT,
    summary     TEXT,
    sort_0      TEXT,
    sort_1      TEXT,
    sort_2      TEXT,
    sort_3      TEXT,
    sort_4      TEXT,
    sort_5      TEXT,
    sort_6      TEXT,
    sort_7      TEXT,
    sort_8      TEXT,
    sort_9      TEXT,
    PRIMARY KEY (account, key)
) STRICT;

-- The expression keeps a planner whose statistics show only stale entries from choosing the primary key.
CREATE INDEX catalog_stale ON catalog_entries (domain, key, (account || '')) WHERE change_id <> 0;
CREATE INDEX catalog_order_0 ON catalog_entries (domain, key, (sort_0 || name)) WHERE sort_0 IS NOT NULL;
CREATE INDEX catalog_order_1 ON catalog_entries (domain, key, (sort_1 || name)) WHERE sort_1 IS NOT NULL;
CREATE INDEX catalog_order_2 ON catalog_entries (domain, key, (sort_2 || name)) WHERE sort_2 IS NOT NULL;
CREATE INDEX catalog_order_3 ON catalog_entries (domain, key, (sort_3 || name)) WHERE sort_3 IS NOT NULL;
CREATE INDEX catalog_order_4 ON catalog_entries (domain, key, (sort_4 || name)) WHERE sort_4 IS NOT NULL;
CREATE INDEX catalog_order_5 ON catalog_entries (domain, key, (sort_5 || name)) WHERE sort_5 IS NOT NULL;
CREATE INDEX catalog_order_6 ON catalog_entries (domain, key, (sort_6 || name)) WHERE sort_6 IS NOT NULL;
CREATE INDEX catalog_order_7 ON catalog_entries (domain, key, (sort_7 || name)) WHERE sort_7 IS NOT NULL;
CREATE INDEX catalog_order_8 ON catalog_entries (domain, key, (sort_8 || name)) WHERE sort_8 IS NOT NULL;
CREATE INDEX catalog_order_9 ON catalog_entries (domain, key, (sort_9 || name)) WHERE sort_9 IS NOT NULL;

-- The number of entries that have a name.
CREATE TABLE catalog_sizes (
    domain  TEXT NOT NULL,
    key     TEXT NOT NULL,
    entries INTEGER NOT NULL,
    PRIMARY KEY (domain, key)
) STRICT;

CREATE TRIGGER catalog_entry_filled AFTER UPDATE ON catalog_entries WHEN old.name IS NULL AND new.name IS NOT NULL BEGIN
    INSERT INTO catalog_sizes VALUES (old.domain, old.key, 1) ON CONFLICT (domain, key) DO UPDATE SET entries = entries + 1;
END;

CREATE TRIGGER catalog_entry_removed AFTER DELETE ON catalog_entries WHEN old.name IS NOT NULL BEGIN
    UPDATE catalog_sizes SET entries = entries - 1 WHERE domain = old.domain AND key = old.key;
END;

-- A service's node has 32 digits as its localpart, which tells it from nearly all accounts with personal nodes.
CREATE TRIGGER catalog_value_added AFTER INSERT ON account_data
WHEN new.key IN ('room', 'group', 'reports', 'ended-subscriptions') OR (new.key = 'pubsub' AND instr(new.account, '@') = 33) BEGIN
    INSERT INTO catalog_entries (account, key, domain) VALUES (new.account, new.key, substr(new.account, instr(new.account, '@') + 1))
    ON CONFLICT (account, key) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER catalog_value_changed AFTER UPDATE ON account_data
WHEN new.key IN ('room', 'group', 'reports', 'ended-subscriptions') OR (new.key = 'pubsub' AND instr(new.account, '@') = 33) BEGIN
    INSERT INTO catalog_entries (account, key, domain) VALUES (new.account, new.key, substr(new.account, instr(new.account, '@') + 1))
    ON CONFLICT (account, key) DO UPDATE SET change_id = excluded.change_id;
END;

CREATE TRIGGER catalog_value_moved BEFORE UPDATE OF account ON account_data
WHEN old.key IN ('room', 'group', 'reports', 'ended-subscriptions') OR old.key = 'pubsub' BEGIN
    DELETE FROM catalog_entries WHERE account = old.account AND key = old.key;
END;

CREATE TRIGGER catalog_value_removed AFTER DELETE ON account_data
WHEN old.key IN ('room', 'group', 'reports', 'ended-subscriptions') OR old.key = 'pubsub' BEGIN
    DELETE FROM catalog_entries WHERE account = old.account AND key = old.key;
END;

INSERT INTO catalog_entries (account, key, domain) SELECT account, key, substr(account, instr(account, '@') + 1) FROM account_data
WHERE key IN ('room', 'group', 'reports', 'ended-subscriptions') OR (key = 'pubsub' AND instr(account, '@') = 33);

-- An attribute's value ends at the next apostrophe. A missing attribute is found past the summary's end, and so is empty.
CREATE VIEW invitation_keys (account, expires, username, creator) AS
SELECT account, expires, substr(username, 1, instr(username, '''') - 1) || char(1), substr(creator, 1, instr(creator, '''') - 1) || char(1)
FROM (
    SELECT account, substr(summary, instr(summary, ' expires=') + 10, 23) AS expires,
        substr(summary, instr(summary || ' username=', ' username=') + 11) AS username,
        substr(summary, COALESCE(NULLIF(instr(summary, ' issuer='), 0) + 9, instr(summary || ' creator=', ' creator=') + 10)) AS creator
    FROM catalog_entries
);

-- Each invitation has an entry that is never stale, in the orders of `xep0401_invitations/list.rs`. Its summary is the stored value.
-- Only an update counts an entry.
CREATE TRIGGER catalog_invitation_added AFTER INSERT ON account_data WHEN new.key LIKE 'invitation:%' AND new.account NOT LIKE '%@%' BEGIN
    INSERT INTO catalog_entries (account, key, domain, change_id, summary)
    VALUES (new.key || '@' || new.account, 'invitation', new.account, 0, CAST(new.value AS TEXT));
    UPDATE catalog_entries SET name = new.key,
        (sort_0, sort_1, sort_2, sort_3) = (SELECT expires, username, creator, '' FROM invitation_keys WHERE account = new.key || '@' || new.account)
    WHERE account = new.key || '@' || new.account;
END;

CREATE TRIGGER catalog_invitation_changed AFTER UPDATE ON account_data WHEN new.key LIKE 'invitation:%' AND new.account NOT LIKE '%@%' BEGIN
    DELETE FROM catalog_entries WHERE account = old.key || '@' || old.account;
    INSERT INTO catalog_entries (account, key, domain, change_id, summary)
    VALUES (new.key || '@' || new.account, 'invitation', new.account, 0, CAST(new.value AS TEXT));
    UPDATE catalog_entries SET name = new.key,
        (sort_0, sort_1, sort_2, sort_3) = (SELECT expires, username, creator, '' FROM invitation_keys WHERE account = new.key || '@' || new.account)
    WHERE account = new.key || '@' || new.account;
END;

CREATE TRIGGER catalog_invitation_removed AFTER DELETE ON account_data WHEN old.key LIKE 'invitation:%' BEGIN
    DELETE FROM catalog_entries WHERE account = old.key || '@' || old.account;
END;

UPDATE account_data SET value = value WHERE key GLOB 'invitation:*';

-- A group's entry also has its description and its number of members.
CREATE TRIGGER catalog_group_size_added AFTER INSERT ON group_sizes BEGIN
    UPDATE catalog_entries SET change_id = abs(random() / 2) + 1 WHERE account = new.account AND key = 'group';
END;

CREATE TRIGGER catalog_group_size_changed AFTER UPDATE ON group_sizes BEGIN
    UPDATE catalog_entries SET change_id = abs(random() / 2) + 1 WHERE account = new.account AND key = 'group';
END;

CREATE TRIGGER catalog_group_properties_added AFTER INSERT ON account_properties WHEN new.account LIKE '%@roster-groups.%' BEGIN
    UPDATE catalog_entries SET change_id = abs(random() / 2) + 1 WHERE account = new.account AND key = 'group';
END;

CREATE TRIGGER catalog_group_properties_changed AFTER UPDATE ON account_properties WHEN new.account LIKE '%@roster-groups.%' BEGIN
    UPDATE catalog_entries SET change_id = abs(random() / 2) + 1 WHERE account = new.account AND key = 'group';
END;

-- Who in a domain has a value under a fixed key, such as `directory`. `values_by_key.rs` repeats the expression.
CREATE INDEX account_data_by_domain ON account_data
    ((key || '@' || substr(account, length(rtrim(account, replace(account, '@', ''))) + 1)), account) WHERE key NOT LIKE '%:%';
