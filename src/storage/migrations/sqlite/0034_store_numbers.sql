-- Keeps the numbers of message stores within 31 bits, as on PostgreSQL. After the largest, a store gets a random free number.
CREATE TRIGGER store_added AFTER INSERT ON logs WHEN new.number > 2147483647 BEGIN
    UPDATE logs SET number = (
        WITH RECURSIVE candidates (candidate) AS (
            SELECT max(random() & 2147483647, 1) UNION ALL SELECT max(random() & 2147483647, 1) FROM candidates
        )
        SELECT candidate FROM candidates WHERE NOT EXISTS (SELECT 1 FROM logs WHERE number = candidate) LIMIT 1
    ) WHERE number = new.number;
END;
