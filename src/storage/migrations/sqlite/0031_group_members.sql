-- Sorts and searches a group's members. `name_key` is the sort key of the member's entry in `user_index`, or that of an empty name.
-- Only a member on another domain has a `search_text`. A trigger can fold only ASCII, so the group's next search folds any other text.
CREATE TABLE group_members (
    entity      TEXT NOT NULL,
    account     TEXT NOT NULL,
    name_key    TEXT NOT NULL,
    search_text TEXT NOT NULL,
    is_folded   INTEGER NOT NULL,
    PRIMARY KEY (entity, account)
) STRICT, WITHOUT ROWID;

CREATE INDEX group_members_by_name ON group_members (entity, name_key, account) WHERE length(name_key) > 0;
CREATE INDEX group_members_by_account ON group_members (account);
CREATE INDEX group_members_unfolded ON group_members (entity, is_folded, account, search_text) WHERE is_folded = FALSE;

-- The substring index. It works like `user_index_suffixes`.
CREATE TABLE member_suffixes (
    entity  TEXT NOT NULL,
    suffix  TEXT NOT NULL,
    account TEXT NOT NULL,
    PRIMARY KEY (entity, suffix, account)
) STRICT, WITHOUT ROWID;

CREATE VIEW member_suffixes_source (entity, suffix, account) AS
SELECT entity, substr(part, 1, instr(part || ' ', ' ') - 1), account FROM (
    SELECT entity, account, substr(search_text, place.key + 1, 16) AS part
    FROM group_members, json_each('[' || rtrim(replace(hex(zeroblob(length(search_text))), '00', '0,'), ',') || ']') place
) WHERE part NOT LIKE ' %';

CREATE TRIGGER member_text_added AFTER INSERT ON group_members WHEN new.search_text <> '' BEGIN
    INSERT INTO member_suffixes SELECT * FROM member_suffixes_source WHERE entity = new.entity AND account = new.account ON CONFLICT DO NOTHING;
END;

CREATE TRIGGER member_text_removed BEFORE DELETE ON group_members WHEN old.search_text <> '' BEGIN
    DELETE FROM member_suffixes WHERE entity = old.entity AND account = old.account
    AND suffix IN (SELECT suffix FROM member_suffixes_source WHERE entity = old.entity AND account = old.account);
END;

CREATE TRIGGER member_text_changing BEFORE UPDATE OF search_text ON group_members BEGIN
    DELETE FROM member_suffixes WHERE entity = old.entity AND account = old.account
    AND suffix IN (SELECT suffix FROM member_suffixes_source WHERE entity = old.entity AND account = old.account);
END;

CREATE TRIGGER member_text_changed AFTER UPDATE OF search_text ON group_members BEGIN
    INSERT INTO member_suffixes SELECT * FROM member_suffixes_source WHERE entity = new.entity AND account = new.account ON CONFLICT DO NOTHING;
END;

-- A group's host begins at character 48 of its address.
CREATE VIEW group_members_source (key, entity, account, name_key, search_text, is_folded) AS
SELECT key, entity, member, COALESCE((SELECT name_key FROM user_index WHERE account = member AND words = ''), '1'),
    lower(words), length(CAST(words AS BLOB)) = length(words)
FROM (
    SELECT key, account AS entity, substr(key, 14) AS member,
        iif(substr(key, instr(key, '@') + 1) = substr(account, 48), '', substr(key, 14) || ' ' || CAST(value AS TEXT) || ' @') AS words
    FROM account_data
);

INSERT INTO group_members SELECT entity, account, name_key, search_text, is_folded FROM group_members_source WHERE key GLOB 'group:member:*';

CREATE TRIGGER member_entry_added AFTER INSERT ON account_data WHEN new.key GLOB 'group:member:*' BEGIN
    INSERT INTO group_members
    SELECT entity, account, name_key, search_text, is_folded FROM group_members_source WHERE entity = new.account AND key = new.key;
END;

CREATE TRIGGER member_entry_changed AFTER UPDATE OF value ON account_data WHEN new.key GLOB 'group:member:*' BEGIN
    UPDATE group_members
    SET (search_text, is_folded) = (SELECT search_text, is_folded FROM group_members_source WHERE entity = new.account AND key = new.key)
    WHERE entity = new.account AND account = substr(new.key, 14) AND search_text <> '';
END;

CREATE TRIGGER member_entry_removed AFTER DELETE ON account_data WHEN old.key GLOB 'group:member:*' BEGIN
    DELETE FROM group_members WHERE entity = old.account AND account = substr(old.key, 14);
END;

CREATE TRIGGER member_name_changed AFTER UPDATE OF folded_name ON user_index WHEN new.folded_name <> old.folded_name BEGIN
    UPDATE group_members SET name_key = new.name_key WHERE account = new.account AND search_text = '';
END;

CREATE TRIGGER member_name_removed AFTER DELETE ON user_index WHEN old.folded_name <> '' BEGIN
    UPDATE group_members SET name_key = '1' WHERE account = old.account;
END;
