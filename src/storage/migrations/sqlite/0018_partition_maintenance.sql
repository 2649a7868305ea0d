-- Only PostgreSQL has partitions. Backups need the same version numbers in both databases.
SELECT 1;
