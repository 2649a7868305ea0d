-- The names by which administrators search and sort accounts. Triggers mark an entry as stale, so that the index also covers the writes of
-- imports and of earlier releases. A router then fills it in from the vCard. `change_id` identifies the last change, and is 0 once the
-- entry is up to date.
CREATE TABLE IF NOT EXISTS user_index (
    account      TEXT COLLATE "C" NOT NULL UNIQUE REFERENCES accounts (account) ON DELETE CASCADE,
    domain       TEXT COLLATE "C" NOT NULL,
    change_id    BIGINT NOT NULL DEFAULT (txid_current()),
    name         TEXT NOT NULL DEFAULT '',
    email        TEXT NOT NULL DEFAULT '',
    folded_name  TEXT COLLATE "C" NOT NULL DEFAULT '',
    folded_email TEXT COLLATE "C" NOT NULL DEFAULT '',
    search_text  TEXT COLLATE "C" NOT NULL DEFAULT '',
    PRIMARY KEY (domain, account)
);

CREATE INDEX IF NOT EXISTS user_index_stale ON user_index (domain, account, change_id) WHERE change_id <> 0;

CREATE OR REPLACE FUNCTION add_user_index_entry() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO user_index (account, domain) VALUES (new.account, new.domain);
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION mark_user_index_entry_stale() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    UPDATE user_index SET change_id = DEFAULT WHERE account = COALESCE(new.account, old.account);
    RETURN NULL;
END $$;

CREATE OR REPLACE TRIGGER account_added AFTER INSERT ON accounts FOR EACH ROW EXECUTE FUNCTION add_user_index_entry();

-- step
CREATE OR REPLACE TRIGGER vcard_saved AFTER INSERT OR UPDATE ON account_data
    FOR EACH ROW WHEN (new.key = 'vcard') EXECUTE FUNCTION mark_user_index_entry_stale();

CREATE OR REPLACE TRIGGER vcard_removed AFTER DELETE ON account_data
    FOR EACH ROW WHEN (old.key = 'vcard') EXECUTE FUNCTION mark_user_index_entry_stale();

-- step
CREATE OR REPLACE TRIGGER vcard4_saved AFTER INSERT OR UPDATE ON collection_items
    FOR EACH ROW WHEN (new.collection = 'pubsub:urn:xmpp:vcard4') EXECUTE FUNCTION mark_user_index_entry_stale();

CREATE OR REPLACE TRIGGER vcard4_removed AFTER DELETE ON collection_items
    FOR EACH ROW WHEN (old.collection = 'pubsub:urn:xmpp:vcard4') EXECUTE FUNCTION mark_user_index_entry_stale();

-- The row lock skips accounts that are removed meanwhile.
-- step: batches
WITH batch AS (
    SELECT account FROM accounts WHERE account > COALESCE(current_setting('vesta.cursor', true), '') ORDER BY account LIMIT 2000
), inserted AS (
    INSERT INTO user_index (account, domain)
    SELECT account, domain FROM accounts WHERE account = ANY (ARRAY(SELECT account FROM batch)) FOR KEY SHARE
    ON CONFLICT DO NOTHING
)
SELECT max(account) FROM batch;
