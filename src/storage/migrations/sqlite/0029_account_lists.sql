-- The fields by which administrators sort and count accounts, copied by triggers. `seen_at` is 0 for an account that has never been active.
CREATE TABLE account_states (
    account    TEXT NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    domain     TEXT NOT NULL,
    created_at INTEGER NOT NULL,
    is_locked  INTEGER NOT NULL,
    seen_at    INTEGER NOT NULL,
    client     TEXT NOT NULL,
    client_key TEXT AS (lower(client))
) STRICT, WITHOUT ROWID;

CREATE INDEX account_states_by_creation ON account_states (domain, created_at, account);
CREATE INDEX account_states_by_lock ON account_states (domain, is_locked, account);
CREATE INDEX account_states_by_activity ON account_states (domain, seen_at, account);
CREATE INDEX account_states_by_client ON account_states (domain, client_key, account);

-- The number of a domain's `accounts`, of the `locked` ones, of those `created` on a day, and of those last `seen` on a day with a client.
CREATE TABLE account_counts (
    domain TEXT NOT NULL,
    metric TEXT NOT NULL,
    day    INTEGER NOT NULL,
    client TEXT NOT NULL,
    value  INTEGER NOT NULL,
    PRIMARY KEY (domain, metric, day, client)
) STRICT, WITHOUT ROWID;

CREATE TRIGGER count_emptied AFTER UPDATE ON account_counts WHEN new.value = 0 BEGIN
    DELETE FROM account_counts WHERE domain = new.domain AND metric = new.metric AND day = new.day AND client = new.client;
END;

-- SQLite has no procedures. An insert into this view adds `sign` to the counts that include an account.
CREATE VIEW account_count_changes (domain, created_at, is_locked, seen_at, client, sign) AS SELECT '', 0, 0, 0, '', 0 WHERE FALSE;

CREATE TRIGGER count_changed INSTEAD OF INSERT ON account_count_changes BEGIN
    INSERT INTO account_counts
    SELECT new.domain, 'accounts', 0, '', new.sign
    UNION ALL SELECT new.domain, 'locked', 0, '', new.sign WHERE new.is_locked
    UNION ALL SELECT new.domain, 'created', new.created_at / 86400000, '', new.sign
    UNION ALL SELECT new.domain, 'seen', new.seen_at / 86400000, new.client, new.sign WHERE new.seen_at > 0
    ON CONFLICT DO UPDATE SET value = value + excluded.value;
END;

CREATE TRIGGER state_added AFTER INSERT ON account_states BEGIN
    INSERT INTO account_count_changes VALUES (new.domain, new.created_at, new.is_locked, new.seen_at, new.client, 1);
END;

CREATE TRIGGER state_changed AFTER UPDATE ON account_states BEGIN
    INSERT INTO account_count_changes VALUES (new.domain, new.created_at, new.is_locked, new.seen_at, new.client, 1);
    INSERT INTO account_count_changes VALUES (old.domain, old.created_at, old.is_locked, old.seen_at, old.client, -1);
END;

CREATE TRIGGER state_removed AFTER DELETE ON account_states BEGIN
    INSERT INTO account_count_changes VALUES (old.domain, old.created_at, old.is_locked, old.seen_at, old.client, -1);
END;

CREATE VIEW account_states_source (account, domain, created_at, is_locked, seen_at, client) AS
SELECT a.account, a.domain, a.created_at, l.account IS NOT NULL, COALESCE(t.seen_at, 0), COALESCE(t.client, '')
FROM accounts a LEFT JOIN account_locks l ON l.account = a.account LEFT JOIN account_activity t ON t.account = a.account;

INSERT INTO account_states SELECT * FROM account_states_source;

-- A backup may write an account after its lock and its activity.
CREATE TRIGGER account_state_added AFTER INSERT ON accounts BEGIN
    INSERT INTO account_states SELECT * FROM account_states_source WHERE account = new.account;
END;

CREATE TRIGGER creation_time_changed AFTER UPDATE OF created_at ON accounts BEGIN
    UPDATE account_states SET created_at = new.created_at WHERE account = new.account;
END;

CREATE TRIGGER lock_added AFTER INSERT ON account_locks BEGIN
    UPDATE account_states SET is_locked = 1 WHERE account = new.account;
END;

CREATE TRIGGER lock_moved AFTER UPDATE ON account_locks BEGIN
    UPDATE account_states SET is_locked = 1 WHERE account = new.account;
END;

CREATE TRIGGER lock_removed AFTER DELETE ON account_locks BEGIN
    UPDATE account_states SET is_locked = 0 WHERE account = old.account;
END;

CREATE TRIGGER activity_added AFTER INSERT ON account_activity BEGIN
    UPDATE account_states SET seen_at = new.seen_at, client = new.client WHERE account = new.account;
END;

CREATE TRIGGER activity_changed AFTER UPDATE ON account_activity BEGIN
    UPDATE account_states SET seen_at = new.seen_at, client = new.client WHERE account = new.account;
END;

-- Accounts without a name or an email address follow the others. A comparison of row values cannot use an index on an expression.
ALTER TABLE user_index ADD COLUMN name_key TEXT AS (CASE folded_name WHEN '' THEN '1' ELSE '0' || substr(folded_name, 1, 64) END);
ALTER TABLE user_index ADD COLUMN email_key TEXT AS (CASE folded_email WHEN '' THEN '1' ELSE '0' || substr(folded_email, 1, 64) END);
CREATE INDEX user_index_by_name ON user_index (domain, name_key, account);
CREATE INDEX user_index_by_email ON user_index (domain, email_key, account);

-- The first 16 characters of each suffix of each word of a search text, up to the `@` of the address that ends it. Unlike FTS5, a table
-- keeps nothing of an erased account.
CREATE TABLE user_index_suffixes (
    domain  TEXT NOT NULL,
    suffix  TEXT NOT NULL,
    account TEXT NOT NULL,
    PRIMARY KEY (domain, suffix, account)
) STRICT, WITHOUT ROWID;

-- The JSON array has the length of the indexed text once for each of its characters.
CREATE VIEW user_index_suffixes_source (domain, suffix, account) AS
SELECT domain, substr(part, 1, instr(part || ' ', ' ') - 1), account FROM (
    SELECT domain, account, replace(substr(search_text, key + 1, min(16, value - key)), char(10), ' ') AS part
    FROM (SELECT *, length(rtrim(search_text, replace(search_text, '@', ''))) AS size FROM user_index),
         json_each('[' || rtrim(replace(hex(zeroblob(size)), '00', size || ','), ',') || ']')
) WHERE part NOT LIKE ' %';

INSERT OR IGNORE INTO user_index_suffixes SELECT * FROM user_index_suffixes_source;

CREATE TRIGGER search_text_removed BEFORE DELETE ON user_index BEGIN
    DELETE FROM user_index_suffixes WHERE domain = old.domain AND account = old.account
    AND suffix IN (SELECT suffix FROM user_index_suffixes_source WHERE account = old.account);
END;

CREATE TRIGGER search_text_changing BEFORE UPDATE OF search_text ON user_index WHEN new.search_text <> old.search_text BEGIN
    DELETE FROM user_index_suffixes WHERE domain = old.domain AND account = old.account
    AND suffix IN (SELECT suffix FROM user_index_suffixes_source WHERE account = old.account);
END;

CREATE TRIGGER search_text_changed AFTER UPDATE OF search_text ON user_index WHEN new.search_text <> old.search_text BEGIN
    INSERT INTO user_index_suffixes SELECT * FROM user_index_suffixes_source WHERE account = new.account ON CONFLICT DO NOTHING;
END;

CREATE INDEX statistics_busiest_rooms ON statistics (domain, metric, day, value) WHERE metric = 'room';

-- The newest messages of all archives. The condition on `peer` is always true. It hides the index from statements that do not repeat it.
CREATE INDEX log_entries_newest ON log_entries (id, owner) WHERE archived AND length(peer) >= 0;
