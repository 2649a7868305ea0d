-- The queue and the recent history of each webhook. Ids sort by time. Times are in milliseconds since 1970.
CREATE TABLE webhook_deliveries (
    webhook    TEXT NOT NULL,
    id         TEXT NOT NULL,
    event      TEXT NOT NULL,
    -- Empty once it is delivered.
    body       TEXT NOT NULL,
    -- `pending`, `delivered` or `failed`.
    status     TEXT NOT NULL,
    attempts   BIGINT NOT NULL,
    created_at BIGINT NOT NULL,
    -- The next attempt. A router moves it ahead to claim the row.
    due_at     BIGINT NOT NULL,
    response   TEXT NOT NULL,
    PRIMARY KEY (webhook, id)
);
CREATE INDEX webhook_deliveries_due ON webhook_deliveries (webhook, due_at) WHERE status = 'pending';

-- What each bridge has last reported, as XML.
CREATE TABLE bridge_reports (
    domain      TEXT NOT NULL PRIMARY KEY,
    report      TEXT NOT NULL,
    reported_at BIGINT NOT NULL
);
