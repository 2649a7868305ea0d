-- The fields by which administrators sort and count accounts, copied by triggers. They change with each login, so they are not in
-- `user_index`, whose rows are expensive to update. `seen_at` is 0 for an account that has never been active.
CREATE TABLE IF NOT EXISTS account_states (
    account    TEXT COLLATE "C" NOT NULL PRIMARY KEY REFERENCES accounts (account) ON DELETE CASCADE,
    domain     TEXT COLLATE "C" NOT NULL,
    created_at BIGINT NOT NULL,
    is_locked  BIGINT NOT NULL,
    seen_at    BIGINT NOT NULL,
    client     TEXT COLLATE "C" NOT NULL
);

-- `domain <> ''` is always true. It hides an index from the statements that do not repeat it.
CREATE INDEX IF NOT EXISTS account_states_by_creation ON account_states (domain, created_at, account) WHERE domain <> '';
CREATE INDEX IF NOT EXISTS account_states_by_lock ON account_states (domain, is_locked, account) WHERE domain <> '';
CREATE INDEX IF NOT EXISTS account_states_by_activity ON account_states (domain, seen_at, account) WHERE domain <> '';
CREATE INDEX IF NOT EXISTS account_states_by_client ON account_states (domain, lower(client), account) WHERE domain <> '';

-- The number of a domain's `accounts`, of the `locked` ones, of those `created` on a day, and of those last `seen` on a day with a client.
-- A count is the sum of its rows. It has about as many as transactions have changed it at once.
CREATE TABLE IF NOT EXISTS account_counts (
    domain TEXT COLLATE "C" NOT NULL,
    metric TEXT COLLATE "C" NOT NULL,
    day    BIGINT NOT NULL,
    client TEXT COLLATE "C" NOT NULL,
    id     BIGINT GENERATED ALWAYS AS IDENTITY,
    value  BIGINT NOT NULL,
    PRIMARY KEY (domain, metric, day, client, id)
);

-- Replaces the newest unlocked row of each changed count. So it waits for no lock, and does not read the dead rows that a backup retains.
CREATE OR REPLACE FUNCTION count_account_states() RETURNS trigger LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    added account_states[];
    removed account_states[];
    change RECORD;
    previous BIGINT;
BEGIN
    IF TG_OP <> 'DELETE' THEN added := ARRAY(SELECT ROW(r.*)::account_states FROM new_rows r); END IF;
    IF TG_OP <> 'INSERT' THEN removed := ARRAY(SELECT ROW(r.*)::account_states FROM old_rows r); END IF;
    FOR change IN
        SELECT s.domain, k.metric, k.day, k.client, SUM(s.sign) AS amount
        FROM (SELECT *, 1 AS sign FROM unnest(added) UNION ALL SELECT *, -1 FROM unnest(removed)) s, LATERAL (VALUES
            ('accounts', 0, '', TRUE),
            ('locked', 0, '', s.is_locked = 1),
            ('created', s.created_at / 86400000, '', TRUE),
            ('seen', s.seen_at / 86400000, s.client, s.seen_at > 0)
        ) k (metric, day, client, applies)
        WHERE k.applies GROUP BY 1, 2, 3, 4 HAVING SUM(s.sign) <> 0
    LOOP
        DELETE FROM account_counts WHERE ctid = (
            SELECT ctid FROM account_counts
            WHERE (domain, metric, day, client) = (change.domain, change.metric, change.day, change.client)
            ORDER BY id DESC LIMIT 1 FOR UPDATE SKIP LOCKED
        ) RETURNING value INTO previous;
        IF COALESCE(previous, 0) + change.amount <> 0 THEN
            INSERT INTO account_counts (domain, metric, day, client, value)
            VALUES (change.domain, change.metric, change.day, change.client, COALESCE(previous, 0) + change.amount);
        END IF;
    END LOOP;
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER states_added AFTER INSERT ON account_states
    REFERENCING NEW TABLE AS new_rows EXECUTE FUNCTION count_account_states();
CREATE OR REPLACE TRIGGER states_changed AFTER UPDATE ON account_states
    REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows EXECUTE FUNCTION count_account_states();
CREATE OR REPLACE TRIGGER states_removed AFTER DELETE ON account_states
    REFERENCING OLD TABLE AS old_rows EXECUTE FUNCTION count_account_states();

-- An existing row takes only the fields of the table `source`, because another transaction may be changing the others.
CREATE OR REPLACE FUNCTION copy_account_states(names TEXT[], source TEXT) RETURNS void LANGUAGE plpgsql
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$ BEGIN
    INSERT INTO account_states AS s
    SELECT a.account, a.domain, a.created_at, COALESCE((SELECT 1 FROM account_locks WHERE account = jid), 0),
           COALESCE(t.seen_at, 0), COALESCE(t.client, '')
    FROM unnest(names) jid
    CROSS JOIN LATERAL (SELECT account, domain, created_at FROM accounts WHERE account = jid LIMIT 1) a
    LEFT JOIN LATERAL (SELECT seen_at, client FROM account_activity WHERE account = jid LIMIT 1) t ON TRUE
    ON CONFLICT (account) DO UPDATE SET
        created_at = CASE source WHEN 'accounts' THEN excluded.created_at ELSE s.created_at END,
        is_locked = CASE source WHEN 'account_locks' THEN excluded.is_locked ELSE s.is_locked END,
        seen_at = CASE source WHEN 'account_activity' THEN excluded.seen_at ELSE s.seen_at END,
        client = CASE source WHEN 'account_activity' THEN excluded.client ELSE s.client END;
END $$;

CREATE OR REPLACE FUNCTION copy_changed_account_states() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_LEVEL = 'ROW' THEN
        PERFORM copy_account_states(ARRAY[new.account], TG_TABLE_NAME);
    ELSE
        PERFORM copy_account_states(array_agg(account), TG_TABLE_NAME)
        FROM (SELECT account, row_number() OVER () / 50000 AS batch FROM changed) c GROUP BY batch;
    END IF;
    RETURN NULL;
END $$;

-- step
-- The triggers begin together. Otherwise a row that one of them has copied could miss a change to another table.
CREATE OR REPLACE TRIGGER locks_added AFTER INSERT ON account_locks
    REFERENCING NEW TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();
CREATE OR REPLACE TRIGGER locks_moved AFTER UPDATE ON account_locks
    REFERENCING NEW TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();
CREATE OR REPLACE TRIGGER locks_removed AFTER DELETE ON account_locks
    REFERENCING OLD TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();

CREATE OR REPLACE TRIGGER activity_added AFTER INSERT ON account_activity
    REFERENCING NEW TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();
CREATE OR REPLACE TRIGGER activity_changed AFTER UPDATE ON account_activity
    REFERENCING NEW TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();

CREATE OR REPLACE TRIGGER account_states_added AFTER INSERT ON accounts
    REFERENCING NEW TABLE AS changed EXECUTE FUNCTION copy_changed_account_states();
CREATE OR REPLACE TRIGGER creation_time_changed AFTER UPDATE OF created_at ON accounts
    FOR EACH ROW EXECUTE FUNCTION copy_changed_account_states();

-- The row lock skips accounts that are removed meanwhile.
-- step: batches
WITH batch AS (
    SELECT account FROM accounts WHERE account > COALESCE(current_setting('vesta.cursor', true), '')
    ORDER BY account LIMIT 1000 FOR KEY SHARE
)
SELECT max(account), copy_account_states(array_agg(account), '') IS NULL FROM batch;

-- step
-- The three characters at each position of a search text, up to the `@` of the address that ends it, and a lexeme for the domain.
CREATE OR REPLACE FUNCTION user_trigrams(domain TEXT, search_text TEXT) RETURNS tsvector LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
    RETURN array_to_tsvector(('   ' || domain) || ARRAY(
        SELECT substr(search_text, generate_series(1, length(search_text) - length(split_part(search_text, '@', -1))), 3)
    ));
END $$;

-- Matches the entries that may contain all words of a JSON array. A short word is the prefix of a trigram.
CREATE OR REPLACE FUNCTION user_trigram_query(domain TEXT, words TEXT) RETURNS tsquery LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
    RETURN (
        SELECT string_agg(array_to_tsvector(ARRAY[lexeme])::text || CASE WHEN length(lexeme) < 3 THEN ':*' ELSE '' END, ' & ')::tsquery
        FROM (
            SELECT substr(word, generate_series(1, GREATEST(length(word) - 2, 1)), 3) FROM json_array_elements_text(words::json) word
            UNION ALL SELECT '   ' || domain
        ) l (lexeme)
    );
END $$;

-- step: concurrently
CREATE INDEX IF NOT EXISTS user_index_by_trigram ON user_index
USING GIN (user_trigrams(domain, search_text)) WITH (gin_pending_list_limit = 256) WHERE search_text <> '';

-- Accounts without a name or an email address follow the others. `user_statements.rs` repeats the expressions.
-- step: concurrently
CREATE INDEX IF NOT EXISTS user_index_by_name ON user_index
(domain, (CASE folded_name WHEN '' THEN '1' ELSE '0' || substr(folded_name, 1, 64) END), account) WHERE domain <> '';

-- step: concurrently
CREATE INDEX IF NOT EXISTS user_index_by_email ON user_index
(domain, (CASE folded_email WHEN '' THEN '1' ELSE '0' || substr(folded_email, 1, 64) END), account) WHERE domain <> '';

-- step: concurrently
CREATE INDEX IF NOT EXISTS statistics_busiest_rooms ON statistics (domain, day, value) WHERE metric = 'room';

-- The newest messages of all archives. The condition on `peer` is always true, and hides the index.
-- step: concurrently
CREATE INDEX IF NOT EXISTS log_entries_newest ON log_entries (id, owner) WHERE archived AND length(peer) >= 0;
