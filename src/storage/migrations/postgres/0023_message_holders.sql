-- The message stores that may hold messages about an address or an author, and the range of those messages' ids. `digest` stands for the
-- address or author: see `statements/message_store/holders`.
CREATE TABLE message_holders (
    digest   BIGINT  NOT NULL,
    first_id BIGINT  NOT NULL,
    last_id  BIGINT  NOT NULL,
    owner    INTEGER NOT NULL REFERENCES logs (number) ON DELETE CASCADE,
    -- Identifies the erasure or rename that may delete the row. A new message clears it.
    mark     INTEGER,
    PRIMARY KEY (digest, owner)
);

-- With `digest`, a lookup of one row is cheap whichever index the planner takes.
CREATE INDEX message_holders_by_owner ON message_holders (owner, digest);

-- In these rows, `digest` is the number of a room's store, and the messages have only an occupant id of that room.
CREATE INDEX message_holders_of_rooms ON message_holders (last_id) WHERE digest >> 31 = 0;
