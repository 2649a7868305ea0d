-- A negative hash of the owner's domain. It is 0 in the rows that earlier releases write, which every domain's search considers.
ALTER TABLE search_entries ADD COLUMN IF NOT EXISTS domain_key INTEGER NOT NULL DEFAULT 0;

-- step: concurrently
-- GIN cannot sort or compare ranges. So that a search reads only the matches of one archive or domain in one span of time, each entry
-- is also listed under its owner, its domain and four periods, from 2 seconds to 6 days long. `search/matches.rs` repeats the expressions.
-- Every search reads the whole pending list, and a write waits while it is merged, so the list gets 256 kB instead of 4 MB.
CREATE INDEX IF NOT EXISTS search_entries_by_term ON search_entries
USING GIN (words, (ARRAY[owner, domain_key]), (ARRAY[id >> 31, id >> 37, id >> 43, id >> 49])) WITH (gin_pending_list_limit = 256);

-- step: concurrently
-- The condition is always true. It hides the index from statements that do not repeat it, whatever the statistics say.
CREATE INDEX IF NOT EXISTS search_entries_by_time ON search_entries (id) WHERE domain_key <= 0;

-- step
-- Earlier releases never read this index.
DROP INDEX IF EXISTS search_entries_by_word;
