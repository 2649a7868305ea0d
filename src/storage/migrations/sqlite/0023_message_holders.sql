-- The message stores that may hold messages about an address or an author, and the range of those messages' ids. `digest` stands for the
-- address or author: see `statements/message_store/holders`.
CREATE TABLE message_holders (
    digest   INTEGER NOT NULL,
    owner    INTEGER NOT NULL REFERENCES logs (number) ON DELETE CASCADE,
    first_id INTEGER NOT NULL,
    last_id  INTEGER NOT NULL,
    -- Identifies the erasure or rename that may delete the row. A new message clears it.
    mark     INTEGER,
    PRIMARY KEY (digest, owner)
) STRICT, WITHOUT ROWID;

CREATE INDEX message_holders_by_owner ON message_holders (owner);

-- In these rows, `digest` is the number of a room's store, and the messages have only an occupant id of that room.
CREATE INDEX message_holders_of_rooms ON message_holders (last_id) WHERE digest >> 31 = 0;

-- Lets one statement insert into both tables.
CREATE VIEW entries_and_holders AS SELECT NULL AS holder, 0 AS digest, 0 AS first_id, 0 AS last_id, * FROM log_entries WHERE FALSE;

CREATE TRIGGER entry_and_holder_added INSTEAD OF INSERT ON entries_and_holders BEGIN
    INSERT INTO log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza)
    VALUES (new.owner, new.id, new.peer_hash, new.peer, new.ingress, new.origin, new.archived, new.waiting, new.stanza);
    INSERT INTO message_holders (digest, first_id, last_id, owner)
    SELECT new.digest, new.first_id, new.last_id, number FROM logs WHERE account = new.holder
    ON CONFLICT DO UPDATE SET first_id = min(first_id, excluded.first_id), last_id = max(last_id, excluded.last_id), mark = NULL
    WHERE excluded.first_id < first_id OR excluded.last_id > last_id OR mark IS NOT NULL;
END;
