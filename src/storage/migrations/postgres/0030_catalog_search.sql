-- The substring index of the catalogs. It works like that of `user_index`.
-- step: concurrently
CREATE INDEX IF NOT EXISTS catalog_by_trigram ON catalog_entries
USING GIN (user_trigrams(domain, search_text || '@')) WITH (gin_pending_list_limit = 256) WHERE search_text <> '';
