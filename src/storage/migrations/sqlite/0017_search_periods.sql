-- A negative hash of the owner's domain. It is 0 in the rows that earlier releases write, which every domain's search considers.
ALTER TABLE search_entries ADD COLUMN domain_key INTEGER NOT NULL DEFAULT 0;

-- The condition is always true. It hides the index from statements that do not repeat it.
CREATE INDEX search_entries_by_time ON search_entries (id) WHERE domain_key <= 0;

DROP TRIGGER search_entry_added;
DROP TRIGGER search_entry_removed;
DROP TABLE search_words;

-- So that a search reads only the matches of one archive or domain in one span of time, each entry is also listed under its owner, its
-- domain and four periods, from 2 seconds to 6 days long. No word contains `#` or `@`.
CREATE VIEW search_words_source (number, words) AS
SELECT number, printf('%s #%d #%d @%d @%d @%d @%d', words, owner, domain_key, id >> 31, id >> 37, id >> 43, id >> 49) FROM search_entries;

CREATE VIRTUAL TABLE search_words USING fts5 (
    words, content = search_words_source, content_rowid = number, detail = none, columnsize = 0, tokenize = "ascii tokenchars '#@-'"
);

INSERT INTO search_words (search_words) VALUES ('rebuild');

CREATE TRIGGER search_entry_added AFTER INSERT ON search_entries BEGIN
    INSERT INTO search_words (rowid, words) VALUES (new.number, (SELECT words FROM search_words_source WHERE number = new.number));
END;

CREATE TRIGGER search_entry_removed BEFORE DELETE ON search_entries BEGIN
    INSERT INTO search_words (search_words, rowid, words)
    VALUES ('delete', old.number, (SELECT words FROM search_words_source WHERE number = old.number));
END;

CREATE TRIGGER search_entry_changing BEFORE UPDATE ON search_entries BEGIN
    INSERT INTO search_words (search_words, rowid, words)
    VALUES ('delete', old.number, (SELECT words FROM search_words_source WHERE number = old.number));
END;

CREATE TRIGGER search_entry_changed AFTER UPDATE ON search_entries BEGIN
    INSERT INTO search_words (rowid, words) VALUES (new.number, (SELECT words FROM search_words_source WHERE number = new.number));
END;
