-- Fills an empty archive and its search index with :rows messages of :owners accounts, evenly from the id :first_id to :last_id.
-- The :active accounts that exist already get the largest archives. Indexes are built afterwards, which is faster and packs them tighter.

SET work_mem = '512MB';
SET maintenance_work_mem = '1GB';
SET jit = off;
SET enable_mergejoin = off;
SET enable_nestloop = off;
SELECT setseed(0);

-- The hash of `message_store/peer.rs`: FNV-1a.
CREATE FUNCTION pg_temp.hash(name text) RETURNS integer LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    hash bigint := 2166136261;
BEGIN
    FOR position IN 1..length(name) LOOP
        hash := ((hash # ascii(substr(name, position))) * 16777619) & 4294967295;
    END LOOP;
    RETURN hash::bit(32)::integer;
END $$;

-- One of 50,000 words, by Zipf's law. A third of the messages contain w1.
CREATE FUNCTION pg_temp.word() RETURNS text LANGUAGE sql RETURN 'w' || floor(exp(random() * ln(50000::float)))::integer::text;

INSERT INTO accounts (account, domain, created_at)
SELECT 'load' || rank || '@localhost', 'localhost', 1 FROM generate_series(:active, :owners - 1) rank;
INSERT INTO logs (account) SELECT account FROM accounts ON CONFLICT DO NOTHING;
CREATE TEMPORARY TABLE owners AS
SELECT rank, number, account, pg_temp.hash(account) FROM generate_series(0, :owners - 1) rank
JOIN logs ON account = 'load' || rank || '@localhost';
ANALYZE owners;

CREATE TEMPORARY TABLE indexes AS
SELECT CASE WHEN conname IS NULL THEN format('DROP INDEX %s', indexrelid::regclass)
            ELSE format('ALTER TABLE %s DROP CONSTRAINT %I', indrelid::regclass, conname) END AS removal,
       CASE WHEN conname IS NULL THEN replace(pg_get_indexdef(indexrelid), ' ON ONLY ', ' ON ')
            ELSE format('ALTER TABLE %s ADD CONSTRAINT %I %s', indrelid::regclass, conname, pg_get_constraintdef(oid)) END AS creation
FROM pg_index LEFT JOIN pg_constraint ON conindid = indexrelid WHERE indrelid IN ('log_entries'::regclass, 'search_entries'::regclass);
SELECT removal FROM indexes \gexec

-- At every size, the active account loadN has three messages with the word rareN. Each account has 20 contacts. The inactive accounts have
-- not received one message in 1,000, which must outlive its partition.
\set rare_interval (:rows / :active / 3)
PREPARE fill (integer, integer) AS
WITH drawn AS MATERIALIZED (
    SELECT i, CASE i % :rare_interval WHEN 0 THEN i / :rare_interval % :active ELSE floor(:owners * random() ^ 2)::integer END AS rank,
           ARRAY[pg_temp.word(), pg_temp.word(), pg_temp.word(), pg_temp.word(), pg_temp.word(),
                 CASE i % :rare_interval WHEN 0 THEN 'rare' || i / :rare_interval % :active ELSE pg_temp.word() END] AS words
    FROM generate_series($1, $2) i
), messages AS (
    SELECT :first_id + i * ((:last_id - :first_id) / :rows) AS id, owner.number, owner.account, peer.account AS peer, peer.hash, words,
           drawn.rank >= :active AND i % 1000 = 1 AS waiting
    FROM drawn JOIN owners owner USING (rank) JOIN owners peer ON peer.rank = (drawn.rank + 1 + i % 20) % :owners ORDER BY 1
), indexed AS (
    INSERT INTO search_entries (id, owner, domain_key, words)
    SELECT id, number, pg_temp.hash('localhost') | (1 << 31), array_to_tsvector(words) FROM messages
)
INSERT INTO log_entries (id, owner, peer_hash, archived, waiting, peer, stanza)
SELECT id, number, hash, TRUE, waiting, peer, convert_to(format(
    '<message xmlns="jabber:client" type="chat" from="%s" to="%s"><body>%s</body></message>', peer, account, array_to_string(words, ' ')), 'UTF8')
FROM messages;

-- With wal_level = minimal, rows need no WAL in the transaction that has truncated their table.
BEGIN;
TRUNCATE log_entries, search_entries;
SELECT format('EXECUTE fill (%s, %s)', start, least(start + 100000, :rows) - 1) FROM generate_series(0, :rows - 1, 100000) start \gexec
COMMIT;

SELECT creation FROM indexes \gexec
VACUUM ANALYZE;
CHECKPOINT;
