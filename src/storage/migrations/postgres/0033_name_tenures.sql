-- When an account got its name, if that was not at its creation: by a rename, or by an import after another owner's removal.
-- `formerly_named_at` is the same for its name before the last rename.
ALTER TABLE account_ids ADD COLUMN IF NOT EXISTS named_at BIGINT;
ALTER TABLE account_ids ADD COLUMN IF NOT EXISTS formerly_named_at BIGINT;

-- For a removed account, when an import first saw it. The tenure of an imported next owner starts then, whichever run creates it.
ALTER TABLE account_ids ADD COLUMN IF NOT EXISTS succeeded_at BIGINT;
