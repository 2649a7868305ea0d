-- Ordered collections of an account or entity, such as the items of its pubsub nodes.
CREATE TABLE collection_items (
    account    TEXT NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    collection TEXT NOT NULL,
    key        TEXT NOT NULL,
    place      INTEGER NOT NULL,
    value      BLOB NOT NULL,
    PRIMARY KEY (account, collection, key)
) STRICT;

CREATE INDEX collection_items_by_place ON collection_items (account, collection, place);
