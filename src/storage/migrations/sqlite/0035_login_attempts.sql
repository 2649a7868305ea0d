-- Only PostgreSQL appends logins and activity. Backups need the same version numbers in both databases.
SELECT 1;
