-- The order and the totals of each inbox's one-to-one conversations. Triggers derive both from the values `inbox:chat:…`, so they also
-- follow renames, erasures, imports and the writes of earlier releases. `engine/data/inbox_index.rs` describes a value.
-- An expression index on `account_data` would instead prevent the heap-only updates of all other values.
CREATE TABLE IF NOT EXISTS inbox_chats (
    account  TEXT COLLATE "C" NOT NULL,
    key      TEXT COLLATE "C" NOT NULL,
    last_id  BIGINT NOT NULL,
    unread   BIGINT NOT NULL,
    accepted BIGINT NOT NULL,
    -- Empty if the conversation is accepted.
    stranger_domain TEXT COLLATE "C" GENERATED ALWAYS AS
        (CASE WHEN accepted = 0 THEN split_part(split_part(substr(key, 12), '/', 1), '@', -1) ELSE '' END) STORED,
    PRIMARY KEY (key, account)
);

CREATE INDEX IF NOT EXISTS inbox_chats_by_last_id ON inbox_chats (account, last_id);
CREATE INDEX IF NOT EXISTS inbox_chats_unread ON inbox_chats (account, last_id) WHERE unread > 0;
-- With `last_id + 0`, the planner cannot prefer `inbox_chats_by_last_id`.
CREATE INDEX IF NOT EXISTS inbox_chats_by_domain ON inbox_chats (stranger_domain, account, (last_id + 0));

-- How many strangers an inbox has from each domain, and the lowest `last_id` among them.
CREATE TABLE IF NOT EXISTS inbox_domains (
    account   TEXT COLLATE "C" NOT NULL,
    domain    TEXT COLLATE "C" NOT NULL,
    strangers BIGINT NOT NULL,
    oldest_id BIGINT,
    PRIMARY KEY (domain, account)
);

-- The condition keeps lookups of one domain on the primary key.
CREATE INDEX IF NOT EXISTS inbox_domains_by_size ON inbox_domains (account, strangers DESC, oldest_id) WHERE strangers > 0;

-- An account without conversations has no row.
CREATE TABLE IF NOT EXISTS inbox_totals (
    account      TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    chats        BIGINT NOT NULL,
    accepted     BIGINT NOT NULL,
    unread_chats BIGINT NOT NULL,
    unread       BIGINT NOT NULL
) WITH (fillfactor = 80);

CREATE OR REPLACE FUNCTION count_inbox_stranger(inbox text, peer_domain text, added int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO inbox_domains AS d VALUES (inbox, peer_domain, added,
        (SELECT last_id FROM inbox_chats WHERE stranger_domain = peer_domain AND account = inbox ORDER BY last_id + 0 LIMIT 1))
    ON CONFLICT (domain, account) DO UPDATE SET strangers = d.strangers + added, oldest_id = excluded.oldest_id;
    IF added < 0 THEN
        DELETE FROM inbox_domains WHERE domain = peer_domain AND account = inbox AND strangers <= 0;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION count_inbox_chat() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO inbox_totals AS t VALUES (
        COALESCE(new.account, old.account),
        num_nonnulls(new.account) - num_nonnulls(old.account),
        COALESCE(new.accepted, 0) - COALESCE(old.accepted, 0),
        COALESCE(new.unread > 0, FALSE)::int - COALESCE(old.unread > 0, FALSE)::int,
        COALESCE(new.unread, 0) - COALESCE(old.unread, 0))
    ON CONFLICT (account) DO UPDATE SET chats = t.chats + excluded.chats, accepted = t.accepted + excluded.accepted,
        unread_chats = t.unread_chats + excluded.unread_chats, unread = t.unread + excluded.unread;
    IF new.accepted = 0 THEN
        PERFORM count_inbox_stranger(new.account, new.stranger_domain, (old.accepted IS DISTINCT FROM 0)::int);
    ELSIF old.accepted = 0 THEN
        PERFORM count_inbox_stranger(old.account, old.stranger_domain, -1);
    END IF;
    IF TG_OP = 'DELETE' THEN
        DELETE FROM inbox_totals WHERE account = old.account AND chats <= 0;
    END IF;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER inbox_chat_counted AFTER INSERT OR DELETE ON inbox_chats FOR EACH ROW EXECUTE FUNCTION count_inbox_chat();

CREATE OR REPLACE TRIGGER inbox_chat_recounted AFTER UPDATE ON inbox_chats
    FOR EACH ROW WHEN (new.unread <> old.unread OR new.accepted = 0 OR old.accepted = 0) EXECUTE FUNCTION count_inbox_chat();

-- A corrupt value counts as an empty conversation, and does not fail its write.
CREATE OR REPLACE FUNCTION index_inbox_chat() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    content text := encode(new.value, 'escape');
    words text[] := string_to_array(content, ' ');
    read_count bigint;
    retracted text;
    chat inbox_chats := (new.account, new.key, 0, 0, 0, ''::text);
BEGIN
    IF TG_OP = 'DELETE' OR (old.account, old.key) <> (new.account, new.key) THEN
        DELETE FROM inbox_chats WHERE key = old.key AND account = old.account;
    END IF;
    IF TG_OP = 'DELETE' THEN
        RETURN NULL;
    END IF;
    IF cardinality(words) >= 14 AND ltrim(content, '0123456789abcdef ') = '' THEN
        read_count := ('x' || lpad(words[3], 8, '0'))::bit(32)::bigint;
        chat.last_id := GREATEST(('x' || lpad(words[cardinality(words) - 3], 16, '0'))::bit(64)::bigint, 0);
        chat.unread := ('x' || lpad(words[5], 8, '0'))::bit(32)::bigint - read_count;
        chat.accepted := (words[1] <> '0')::int;
        FOREACH retracted IN ARRAY words[11 : 10 + ('x' || lpad(words[8], 2, '0'))::bit(8)::int] LOOP
            chat.unread := chat.unread - (('x' || lpad(retracted, 8, '0'))::bit(32)::bigint > read_count)::int;
        END LOOP;
    END IF;
    INSERT INTO inbox_chats AS c VALUES (chat.account, chat.key, chat.last_id, GREATEST(chat.unread, 0), chat.accepted)
    ON CONFLICT (key, account) DO UPDATE SET last_id = excluded.last_id, unread = excluded.unread, accepted = excluded.accepted
    WHERE (c.last_id, c.unread, c.accepted) <> (excluded.last_id, excluded.unread, excluded.accepted);
    RETURN NULL;
END $$;

-- step
CREATE OR REPLACE TRIGGER inbox_chat_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key LIKE 'inbox:chat:%') EXECUTE FUNCTION index_inbox_chat();

CREATE OR REPLACE TRIGGER inbox_chat_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key LIKE 'inbox:chat:%') EXECUTE FUNCTION index_inbox_chat();
