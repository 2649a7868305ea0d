-- Ordered collections of an account or entity, such as the items of its pubsub nodes.
CREATE TABLE collection_items (
    account    TEXT COLLATE "C" NOT NULL REFERENCES accounts (account) ON DELETE CASCADE,
    collection TEXT COLLATE "C" NOT NULL,
    key        TEXT COLLATE "C" NOT NULL,
    place      BIGINT NOT NULL,
    value      BYTEA NOT NULL,
    PRIMARY KEY (account, collection, key)
);

CREATE INDEX collection_items_by_place ON collection_items (account, collection, place);
