-- The progress of indexing the data of earlier releases. A backfill without a row has not begun, and one without a position is complete.
CREATE TABLE backfills (
    name TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    position TEXT
);
