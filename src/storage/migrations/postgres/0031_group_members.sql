-- Sorts and searches a group's members. `name_key` is the sort key of the member's entry in `user_index`, or that of an empty name.
-- Only a member on another domain has a `search_text`. A trigger can fold only ASCII, so the group's next search folds any other text.
CREATE TABLE IF NOT EXISTS group_members (
    entity      TEXT COLLATE "C" NOT NULL,
    account     TEXT COLLATE "C" NOT NULL,
    name_key    TEXT COLLATE "C" NOT NULL,
    search_text TEXT COLLATE "C" NOT NULL,
    is_folded   BOOLEAN NOT NULL,
    PRIMARY KEY (entity, account)
);

-- The conditions on `name_key` and `entity` are always true. Each hides its index from the statements that do not repeat it.
CREATE INDEX IF NOT EXISTS group_members_by_name ON group_members (entity, name_key, account) WHERE length(name_key) > 0;
CREATE INDEX IF NOT EXISTS group_members_by_account ON group_members (account) WHERE length(entity) > 0;
CREATE INDEX IF NOT EXISTS group_members_unfolded ON group_members (entity, account) WHERE is_folded = FALSE;
CREATE INDEX IF NOT EXISTS group_members_by_trigram ON group_members
USING GIN (user_trigrams(entity, search_text)) WITH (gin_pending_list_limit = 256) WHERE search_text <> '';

-- A group's host begins at character 48 of its address. The row lock defers an update of the member's name until it can see the new row.
CREATE OR REPLACE FUNCTION index_group_member(address TEXT, member TEXT, roster_name BYTEA) RETURNS void LANGUAGE plpgsql
SET enable_seqscan = off AS $$ BEGIN
    IF split_part(member, '@', 2) = substr(address, 48) THEN
        INSERT INTO group_members VALUES (address, member, COALESCE((
            SELECT '0' || NULLIF(substr(folded_name, 1, 64), '') FROM user_index WHERE account = member FOR KEY SHARE
        ), '1'), '', TRUE) ON CONFLICT DO NOTHING;
    ELSE
        INSERT INTO group_members SELECT address, member, '1', lower(words COLLATE "C"), octet_length(words) = length(words)
        FROM concat(member, ' ', convert_from(roster_name, 'UTF8'), ' @') words
        ON CONFLICT (entity, account) DO UPDATE SET search_text = excluded.search_text, is_folded = excluded.is_folded;
    END IF;
END $$;

CREATE OR REPLACE FUNCTION copy_group_member() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$ BEGIN
    IF TG_OP = 'DELETE' THEN
        DELETE FROM group_members WHERE entity = old.account AND account = substr(old.key, 14);
    ELSE
        PERFORM index_group_member(new.account, substr(new.key, 14), new.value);
    END IF;
    RETURN NULL;
END $$;

-- A locked row is being deleted. Waiting for it could deadlock with a shard's writer.
CREATE OR REPLACE FUNCTION copy_member_name() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$ BEGIN
    UPDATE group_members SET name_key = COALESCE('0' || NULLIF(substr(new.folded_name, 1, 64), ''), '1') WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM group_members WHERE account = old.account AND length(entity) > 0 AND search_text = '' FOR UPDATE SKIP LOCKED
    ));
    RETURN NULL;
END $$;

-- step
CREATE OR REPLACE TRIGGER member_name_changed AFTER UPDATE OF folded_name ON user_index
    FOR EACH ROW WHEN (new.folded_name <> old.folded_name) EXECUTE FUNCTION copy_member_name();

CREATE OR REPLACE TRIGGER member_name_removed AFTER DELETE ON user_index
    FOR EACH ROW WHEN (old.folded_name <> '') EXECUTE FUNCTION copy_member_name();

-- step
CREATE OR REPLACE TRIGGER member_entry_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key LIKE 'group:member:%') EXECUTE FUNCTION copy_group_member();

CREATE OR REPLACE TRIGGER member_entry_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key LIKE 'group:member:%') EXECUTE FUNCTION copy_group_member();

-- The cursor is a group's address and a member's key. The row locks skip members that are removed meanwhile.
-- step: batches
WITH batch AS (
    SELECT d.* FROM concat(current_setting('vesta.cursor', true)) last,
    LATERAL (SELECT DISTINCT account FROM group_sizes WHERE account >= split_part(last, ' ', 1) ORDER BY account) g,
    LATERAL (
        SELECT account, key, value FROM account_data WHERE account = g.account AND key < 'group:member;'
        AND key > CASE g.account WHEN split_part(last, ' ', 1) THEN split_part(last, ' ', 2) ELSE 'group:member:' END
        ORDER BY key LIMIT 1000 FOR SHARE
    ) d LIMIT 1000
)
SELECT max(account || ' ' || key), count(index_group_member(account, substr(key, 14), value)) FROM batch;
