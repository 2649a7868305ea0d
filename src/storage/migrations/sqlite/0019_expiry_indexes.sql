-- Sessions, links and login attempts grow with the users. Their expiry and the list of API tokens must not read them all.
CREATE INDEX admin_tokens_by_expiry ON admin_tokens (expires_at);
CREATE INDEX admin_tokens_for_api ON admin_tokens (kind) WHERE kind = 'api';
CREATE INDEX admin_tokens_by_parent ON admin_tokens (parent) WHERE parent IS NOT NULL;
CREATE INDEX admin_counters_by_expiry ON admin_counters (until);
