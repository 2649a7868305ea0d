-- Indexes by which an erasure or a rename finds an account in other data. Triggers keep them, so they also cover the writes of imports and
-- of earlier releases. `store/erasure/values.rs` describes `value_mentions`.
CREATE TABLE value_mentions (
    name    BLOB NOT NULL,
    key     TEXT NOT NULL,
    account TEXT NOT NULL,
    PRIMARY KEY (account, key, name)
) STRICT, WITHOUT ROWID;

CREATE INDEX value_mentions_by_name ON value_mentions (name, key, account);

-- Inserting a value into this view indexes it. PEP nodes name only their own account, and an invitation's user names have no domain.
CREATE VIEW mention_sources (account, key, content) AS SELECT NULL, NULL, NULL WHERE FALSE;

CREATE TRIGGER mention_source_added INSTEAD OF INSERT ON mention_sources
WHEN new.key <> 'pubsub' OR NOT instr(CAST(new.content AS TEXT), ' creator=' || quote(new.account)) BEGIN
    INSERT INTO value_mentions (account, key, name)
    SELECT DISTINCT new.account, new.key,
        iif(value = '@' OR new.key = 'properties' AND value GLOB '*[^a-z0-9._+@-]*', x'', substr(CAST(rtrim(value, '@') AS BLOB), 1, 64))
    FROM json_each('[' || replace(json_quote(replace(replace(replace(replace(replace(replace(replace(replace(replace(
        lower(CAST(new.content AS TEXT)), char(39), iif(new.key GLOB 'invitation:*', '@', ' ')),
        char(10), ' '), '"', ' '), '<', ' '), '>', ' '), '=', ' '), ',', ' '), ':', ' '), '@', '@ ')), ' ', '","') || ']')
    WHERE value GLOB '*@';
END;

CREATE TRIGGER mentions_added AFTER INSERT ON account_data
WHEN new.key = 'archive' OR new.key = 'blocklist' OR new.key = 'pubsub' OR new.key = 'reports' OR new.key GLOB 'invitation:*' BEGIN
    DELETE FROM value_mentions WHERE account = new.account AND key = new.key;
    INSERT INTO mention_sources VALUES (new.account, new.key, new.value);
END;

CREATE TRIGGER mentions_changed AFTER UPDATE ON account_data
WHEN new.key = 'archive' OR new.key = 'blocklist' OR new.key = 'pubsub' OR new.key = 'reports' OR new.key GLOB 'invitation:*' BEGIN
    DELETE FROM value_mentions WHERE account = old.account AND key = old.key;
    INSERT INTO mention_sources VALUES (new.account, new.key, new.value);
END;

CREATE TRIGGER mentions_removed AFTER DELETE ON account_data
WHEN old.key = 'archive' OR old.key = 'blocklist' OR old.key = 'pubsub' OR old.key = 'reports' OR old.key GLOB 'invitation:*' BEGIN
    DELETE FROM value_mentions WHERE account = old.account AND key = old.key;
END;

CREATE TRIGGER property_mentions_added AFTER INSERT ON account_properties BEGIN
    DELETE FROM value_mentions WHERE account = new.account AND key = 'properties';
    INSERT INTO mention_sources VALUES (new.account, 'properties', new.properties);
END;

CREATE TRIGGER property_mentions_changed AFTER UPDATE ON account_properties BEGIN
    DELETE FROM value_mentions WHERE account = old.account AND key = 'properties';
    INSERT INTO mention_sources VALUES (new.account, 'properties', new.properties);
END;

CREATE TRIGGER property_mentions_removed AFTER DELETE ON account_properties BEGIN
    DELETE FROM value_mentions WHERE account = old.account AND key = 'properties';
END;

INSERT INTO mention_sources
SELECT account, key, value FROM account_data WHERE key IN ('archive', 'blocklist', 'pubsub', 'reports') OR key GLOB 'invitation:*';
INSERT INTO mention_sources SELECT account, 'properties', properties FROM account_properties;

-- The addresses in each audit entry's `subjects`, as they stand in the JSON text. An entry without `subjects` has the empty address.
CREATE TABLE audit_mentions (
    address TEXT NOT NULL,
    id      INTEGER NOT NULL,
    PRIMARY KEY (id, address)
) STRICT, WITHOUT ROWID;

CREATE INDEX audit_mentions_by_address ON audit_mentions (address, id);

CREATE VIEW audited_addresses (address, id) AS
SELECT substr(value, 1, 200), a.id
FROM audit_log a, json_each('[' || replace(json_quote(replace(COALESCE(subjects, ''), '"', ' ')), ' ', '","') || ']')
WHERE subjects IS NULL OR instr(value, '@');

CREATE TRIGGER audit_entry_added AFTER INSERT ON audit_log BEGIN
    INSERT INTO audit_mentions SELECT DISTINCT * FROM audited_addresses WHERE id = new.id;
END;

CREATE TRIGGER audit_subjects_changed AFTER UPDATE ON audit_log WHEN old.subjects IS NOT new.subjects BEGIN
    DELETE FROM audit_mentions WHERE id = old.id;
    INSERT INTO audit_mentions SELECT DISTINCT * FROM audited_addresses WHERE id = new.id;
END;

CREATE TRIGGER audit_entry_removed AFTER DELETE ON audit_log BEGIN
    DELETE FROM audit_mentions WHERE id = old.id;
END;

INSERT INTO audit_mentions SELECT DISTINCT * FROM audited_addresses;

-- The accounts that the latest steps of the cache epoch concern, each between spaces.
CREATE TABLE cache_invalidations (
    epoch    INTEGER PRIMARY KEY,
    accounts TEXT NOT NULL
) STRICT;

CREATE TRIGGER caches_invalidated AFTER INSERT ON cache_invalidations BEGIN
    INSERT OR REPLACE INTO deployment_counters (name, value) VALUES ('cache_epoch', new.epoch);
END;

-- One row, which counts the deletions from the full-text index, and those that a purge has covered. Owner 0 is the purge's own entry.
CREATE TABLE search_words_deletions (
    deleted INTEGER NOT NULL,
    purged  INTEGER NOT NULL
) STRICT;

INSERT INTO search_words_deletions SELECT EXISTS (SELECT 1 FROM search_words_data WHERE id > 10), 0;

CREATE TRIGGER search_deletion_counted AFTER DELETE ON search_entries WHEN old.owner <> 0 BEGIN
    UPDATE search_words_deletions SET deleted = deleted + 1;
END;

CREATE TRIGGER search_change_counted AFTER UPDATE ON search_entries BEGIN
    UPDATE search_words_deletions SET deleted = deleted + 1;
END;

-- `store/erasure/items.rs` describes these two, and repeats their expressions.
CREATE INDEX collection_items_by_publisher ON collection_items (substr(value, 18, instr(substr(value, 18), x'27') - 1), account)
WHERE collection LIKE 'pubsub:%' AND substr(value, 18, instr(substr(value, 18), x'27') - 1) <> CAST(account AS BLOB);

CREATE INDEX collection_items_by_contact ON collection_items
(iif(collection = 'pubsub:urn:xmpp:mds:displayed:0' OR key NOT GLOB '*[^ -~]*@*', lower(substr(key, 1, instr(key || '@', '@') - 1)), ''), account)
WHERE collection IN ('pubsub:urn:xmpp:mds:displayed:0', 'pubsub:urn:xmpp:notification-settings:1');

-- An account's counters end in the SHA-256 digest of its address.
CREATE INDEX admin_counters_by_digest ON admin_counters (substr(name, length(name) - 63));

-- With `at + 0`, the planner cannot prefer `audit_log_by_time` to these two.
CREATE INDEX audit_log_by_topic ON audit_log (substr(command, 1, 3), (at + 0));
CREATE INDEX audit_log_by_outcome ON audit_log (substr(outcome, 1, 1), (at + 0)) WHERE outcome <> 'done';
CREATE INDEX webhook_deliveries_by_status ON webhook_deliveries (status, webhook, id);
