-- The substring index of the catalogs. It works like `user_index_suffixes`. An entity has one entry with a search text.
CREATE TABLE catalog_suffixes (
    domain  TEXT NOT NULL,
    suffix  TEXT NOT NULL,
    account TEXT NOT NULL,
    PRIMARY KEY (domain, suffix, account)
) STRICT, WITHOUT ROWID;

CREATE VIEW catalog_suffixes_source (domain, suffix, account) AS
SELECT domain, substr(part, 1, instr(part || ' ', ' ') - 1), account FROM (
    SELECT domain, account, substr(search_text, place.key + 1, 16) AS part
    FROM catalog_entries, json_each('[' || rtrim(replace(hex(zeroblob(length(search_text))), '00', '0,'), ',') || ']') place
) WHERE part NOT LIKE ' %';

INSERT OR IGNORE INTO catalog_suffixes SELECT * FROM catalog_suffixes_source;

CREATE TRIGGER catalog_text_removed BEFORE DELETE ON catalog_entries WHEN old.search_text <> '' BEGIN
    DELETE FROM catalog_suffixes WHERE domain = old.domain AND account = old.account
    AND suffix IN (SELECT suffix FROM catalog_suffixes_source WHERE account = old.account);
END;

CREATE TRIGGER catalog_text_changing BEFORE UPDATE OF search_text ON catalog_entries WHEN new.search_text <> old.search_text BEGIN
    DELETE FROM catalog_suffixes WHERE domain = old.domain AND account = old.account
    AND suffix IN (SELECT suffix FROM catalog_suffixes_source WHERE account = old.account);
END;

CREATE TRIGGER catalog_text_changed AFTER UPDATE OF search_text ON catalog_entries WHEN new.search_text IS NOT old.search_text BEGIN
    INSERT INTO catalog_suffixes SELECT * FROM catalog_suffixes_source WHERE account = new.account ON CONFLICT DO NOTHING;
END;
