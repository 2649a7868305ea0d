-- The order and the totals of each inbox's one-to-one conversations. Triggers derive both from the values `inbox:chat:…`, so they also
-- follow renames, erasures and imports. `engine/data/inbox_index.rs` describes a value.
CREATE TABLE inbox_chats (
    account  TEXT    NOT NULL,
    key      TEXT    NOT NULL,
    last_id  INTEGER NOT NULL,
    unread   INTEGER NOT NULL,
    accepted INTEGER NOT NULL,
    bare_jid TEXT AS (ltrim(substr(key, 12, instr(key || '/', '/') - 12), '@')),
    -- Empty if the conversation is accepted.
    stranger_domain TEXT AS (iif(accepted, '', substr(bare_jid, instr(bare_jid, '@') + 1))),
    PRIMARY KEY (key, account)
) STRICT, WITHOUT ROWID;

CREATE INDEX inbox_chats_by_last_id ON inbox_chats (account, last_id);
CREATE INDEX inbox_chats_unread ON inbox_chats (account, last_id) WHERE unread > 0;
-- With `last_id + 0`, the planner cannot prefer `inbox_chats_by_last_id`.
CREATE INDEX inbox_chats_by_domain ON inbox_chats (stranger_domain, account, (last_id + 0));

-- How many strangers an inbox has from each domain, and the lowest `last_id` among them.
CREATE TABLE inbox_domains (
    account   TEXT    NOT NULL,
    domain    TEXT    NOT NULL,
    strangers INTEGER NOT NULL,
    oldest_id INTEGER,
    PRIMARY KEY (domain, account)
) STRICT, WITHOUT ROWID;

-- The condition keeps lookups of one domain on the primary key.
CREATE INDEX inbox_domains_by_size ON inbox_domains (account, strangers DESC, oldest_id) WHERE strangers > 0;

-- An account without conversations has no row.
CREATE TABLE inbox_totals (
    account      TEXT    NOT NULL PRIMARY KEY,
    chats        INTEGER NOT NULL,
    accepted     INTEGER NOT NULL,
    unread_chats INTEGER NOT NULL,
    unread       INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

CREATE TRIGGER inbox_chat_counted AFTER INSERT ON inbox_chats BEGIN
    INSERT INTO inbox_totals VALUES (new.account, 1, new.accepted, new.unread > 0, new.unread)
    ON CONFLICT (account) DO UPDATE SET chats = chats + 1, accepted = accepted + new.accepted,
        unread_chats = unread_chats + (new.unread > 0), unread = unread + new.unread;
END;

CREATE TRIGGER inbox_chat_uncounted AFTER DELETE ON inbox_chats BEGIN
    DELETE FROM inbox_totals WHERE account = old.account AND chats = 1;
    UPDATE inbox_totals SET chats = chats - 1, accepted = accepted - old.accepted,
        unread_chats = unread_chats - (old.unread > 0), unread = unread - old.unread WHERE account = old.account;
END;

CREATE TRIGGER inbox_stranger_counted AFTER INSERT ON inbox_chats WHEN NOT new.accepted BEGIN
    INSERT INTO inbox_domains VALUES (new.account, new.stranger_domain, 1, new.last_id)
    ON CONFLICT (domain, account) DO UPDATE SET strangers = strangers + 1, oldest_id = min(oldest_id, new.last_id);
END;

CREATE TRIGGER inbox_stranger_uncounted AFTER DELETE ON inbox_chats WHEN NOT old.accepted BEGIN
    DELETE FROM inbox_domains WHERE domain = old.stranger_domain AND account = old.account AND strangers = 1;
    UPDATE inbox_domains SET strangers = strangers - 1, oldest_id =
        (SELECT last_id FROM inbox_chats WHERE stranger_domain = old.stranger_domain AND account = old.account ORDER BY last_id + 0 LIMIT 1)
    WHERE domain = old.stranger_domain AND account = old.account;
END;

-- A corrupt value counts as an empty conversation, and does not fail its write. SQLite has no function for hexadecimal numbers, so the
-- trigger sums the digits of those that it needs. OFFSET makes it evaluate each subquery once.
CREATE TRIGGER inbox_chat_changed AFTER UPDATE ON account_data WHEN new.key GLOB 'inbox:chat:*' BEGIN
    DELETE FROM inbox_chats WHERE key = old.key AND account = old.account;
    INSERT INTO inbox_chats SELECT new.account, new.key,
        (SELECT max(SUM(instr('123456789abcdef', substr(last_id, -1 - d.key, 1)) << 4 * d.key), 0)
         FROM json_each('[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]') d),
        max(0, (SELECT SUM((instr('123456789abcdef', substr(message_count, -1 - d.key, 1))
                            - instr('123456789abcdef', substr(read_count, -1 - d.key, 1))) << 4 * d.key)
                FROM json_each('[0,0,0,0,0,0,0,0]') d)
            - iif(retracted = '0', 0, (SELECT COUNT(*) FROM json_each(words) w
                WHERE w.key >= 10 AND printf('%2x', w.key - 10) < printf('%2s', retracted) AND printf('%8s', w.value) > read_count))),
        accepted <> '0'
    FROM (
        SELECT words, words ->> 0 AS accepted, printf('%8s', words ->> 2) AS read_count, printf('%8s', words ->> 4) AS message_count,
               words ->> 7 AS retracted, printf('%16s', words ->> '$[#-4]') AS last_id
        FROM (
            SELECT '["' || replace(iif(ltrim(content, '0123456789abcdef ') = '' AND length(content) - length(replace(content, ' ', '')) >= 13,
                                       content, '0 0 0 0 0 0 0 0'), ' ', '","') || '"]' AS words
            FROM (SELECT CAST(new.value AS TEXT) AS content) LIMIT 1 OFFSET 0)
        LIMIT 1 OFFSET 0);
END;

-- Fires the trigger above.
CREATE TRIGGER inbox_chat_added AFTER INSERT ON account_data WHEN new.key GLOB 'inbox:chat:*' BEGIN
    UPDATE account_data SET value = value WHERE rowid = new.rowid;
END;

CREATE TRIGGER inbox_chat_removed AFTER DELETE ON account_data WHEN old.key GLOB 'inbox:chat:*' BEGIN
    DELETE FROM inbox_chats WHERE key = old.key AND account = old.account;
END;
