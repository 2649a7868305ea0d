-- Who has granted a role: empty for an administrator, or `ldap` for the directory synchronization, which also revokes it.
ALTER TABLE admin_roles ADD COLUMN source TEXT NOT NULL DEFAULT '';

-- The last directory synchronization of each virtual host, as JSON: its report, and the groups and room members that it manages.
CREATE TABLE directory_state (
    domain TEXT COLLATE "C" NOT NULL PRIMARY KEY,
    state  TEXT NOT NULL
);
