-- When an account got its name, if that was not at its creation: by a rename, or by an import after another owner's removal.
-- `formerly_named_at` is the same for its name before the last rename.
ALTER TABLE account_ids ADD COLUMN named_at INTEGER;
ALTER TABLE account_ids ADD COLUMN formerly_named_at INTEGER;

-- For a removed account, when an import first saw it. The tenure of an imported next owner starts then, whichever run creates it.
ALTER TABLE account_ids ADD COLUMN succeeded_at INTEGER;
