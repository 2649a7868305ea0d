-- Who has granted something to an account. A value is a grant if its key ends in a colon and a JID. The expression is the part of the
-- key after its last colon, and `grants.rs` repeats it.
-- step: concurrently
CREATE INDEX IF NOT EXISTS account_data_by_grantee ON account_data (substr(key, length(rtrim(key, replace(key, ':', ''))) + 1), account)
WHERE key LIKE '%:%@%';

-- step: concurrently
CREATE INDEX IF NOT EXISTS roster_items_by_contact ON roster_items (contact, account);
