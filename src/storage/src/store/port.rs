//! Implements [`Store`]. Reads run here, and writes go through [`crate::writes::writer`].

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use super::accounts::{access, grants};
use crate::database::{Row, Value, read_account_jid};
use crate::statements::{collections, verifiers};
use crate::writes::queue::{Callback, WriteQueue};
use async_trait::async_trait;
use bytes::Bytes;
use vesta_engine::account_id::{AccountId, IdOwner, NameOwner};
use vesta_engine::catalog::{CatalogEntry, CatalogQuery, CatalogRow, StaleValue};
use vesta_engine::inbox_index::{End, IndexedChat, KEY_PREFIX, Selection, Totals};
use vesta_engine::login::{AccountAccess, CredentialGeneration};
use vesta_engine::message_store::{MessageStoreState, StoredId, StoredMessage, StoredQuery};
use vesta_engine::rename::{PendingRename, Rename};
use vesta_engine::store::{
    ALL_POSITIONS, AccessChange, AccountRecord, Change, Credentials, Grant, ItemEntry, StoredRoster, Verifier,
};
use vesta_engine::store::{DomainRetention, Expiry, PruningPart, PruningStep, PruningTask};
use vesta_engine::store::{GroupChanges, GroupLogPosition, ValuesByAccount};
use vesta_engine::{Fence, Store, StoreError, Timestamp};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::message_holders::stores::MessageStore;
use super::worker_values::WORKER_KEYS;
use super::{SqlStore, catalog, due_domains, values_by_key};
use crate::fault::DatabaseFault;
use crate::statements::message_store::{offline, state};
use crate::writes::home::Home;
use crate::writes::operation::{Operation, OperationOutput};

#[async_trait]
impl Store for SqlStore {
    async fn verifier(&self, account: &BareJid, hash: Hash) -> Result<Option<Verifier>, StoreError> {
        Ok(verifiers::load(&self.verifiers, account, hash).await?.map(|(verifier, _)| verifier))
    }

    async fn login_verifier(
        &self,
        account: &BareJid,
        hash: Hash,
    ) -> Result<Option<(Verifier, CredentialGeneration)>, StoreError> {
        verifiers::load(&self.verifiers, account, hash).await
    }

    async fn access(&self, account: &BareJid) -> Result<Option<AccountAccess>, StoreError> {
        access::load(&self.reader, account).await
    }

    async fn increment_credential_generation(
        &self,
        fence: Fence,
        account: &BareJid,
        change: AccessChange,
    ) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::IncrementGeneration(Box::new(change))).await
    }

    async fn data_mentioning(
        &self,
        owner: &BareJid,
        prefix: &str,
        account: &BareJid,
    ) -> Result<Vec<(String, Bytes)>, StoreError> {
        self.find_mentioning_values(owner, prefix, account).await
    }

    async fn domains_mentioning(
        &self,
        prefix: &str,
        account: &BareJid,
    ) -> Result<Option<BTreeSet<String>>, StoreError> {
        self.find_mentioning_domains(prefix, account).await
    }

    async fn data_granted_to(&self, holder: &BareJid, grantee: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError> {
        let mut values = grants::find_in_holder(&self.reader, holder, grantee).await?;
        if self.is_distributed() {
            // On Citus, inbox entries are on the workers, so this one is read separately.
            let key = [KEY_PREFIX, grantee.as_str()].concat();
            values.retain(|(other, _)| *other != key);
            values.extend(self.data(holder, &key).await?.map(|value| (key, value)));
        }
        Ok(values)
    }

    async fn grants_to(
        &self,
        account: &BareJid,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<Grant>, StoreError> {
        let mut page = grants::find_for_grantee(&self.reader, account, after, limit).await?;
        if self.is_distributed() {
            self.add_worker_grants(&mut page, account, after).await?;
        }
        Ok(page)
    }

    async fn values_granted_to(
        &self,
        account: &BareJid,
        key_prefix: &str,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError> {
        let sql = "SELECT account, value FROM account_data WHERE key = $1 ORDER BY account LIMIT $2 + 0";
        let key = [key_prefix, account.as_str()].concat();
        let rows = self.reader.fetch_rows(sql, &[Value::Text(&key), Value::Integer(limit.into())]).await?;
        rows.iter().map(|row| Ok((read_account_jid(row)?, row.get::<Vec<u8>>("value")?.into()))).collect()
    }

    async fn account_exists(&self, account: &BareJid) -> Result<bool, StoreError> {
        let sql = "SELECT account FROM accounts WHERE account = $1";
        Ok(self.reader.fetch_optional_row(sql, &[Value::Text(account.as_str())]).await?.is_some())
    }

    async fn has_api_token(&self, hash: &str) -> Result<bool, StoreError> {
        // A token counts only while all of its ancestors exist too.
        let mut next = Some(hash.to_owned());
        while let Some(hash) = next {
            let Some(token) = self.token(&hash).await? else { return Ok(false) };
            next = token.parent;
        }
        Ok(true)
    }

    async fn is_locked(&self, account: &BareJid) -> Result<bool, StoreError> {
        let sql = "SELECT account FROM account_locks WHERE account = $1";
        Ok(self.reader.fetch_optional_row(sql, &[Value::Text(account.as_str())]).await?.is_some())
    }

    async fn create_account(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::Create { credentials: credentials.clone(), id: None, now }).await
    }

    async fn create_account_with_id(
        &self,
        fence: Fence,
        account: &BareJid,
        id: AccountId,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::Create { credentials: credentials.clone(), id: Some(id), now })
            .await
    }

    async fn name_owner(&self, name: &BareJid) -> Result<Option<NameOwner>, StoreError> {
        super::accounts::ids::name_owner(&self.reader, name).await
    }

    async fn may_have_removed_owner(&self, name: &BareJid) -> Result<bool, StoreError> {
        // An account from before release 0.1.3 leaves no row. `keeps-retracted` marks a database that has had such
        // accounts.
        let sql = "SELECT 1 FROM account_ids WHERE name = $1 AND account IS NULL \
                   UNION ALL SELECT 1 FROM deployment_secrets WHERE name = 'keeps-retracted' LIMIT 1";
        Ok(self.reader.fetch_optional_row(sql, &[Value::Jid(name)]).await?.is_some())
    }

    async fn creation_time(&self, account: &BareJid) -> Result<Option<Timestamp>, StoreError> {
        super::accounts::ids::creation_time(&self.reader, account).await
    }

    async fn id_owner(&self, id: &AccountId) -> Result<Option<IdOwner>, StoreError> {
        super::accounts::ids::id_owner(&self.reader, id).await
    }

    async fn set_credentials(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
    ) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::SetCredentials(credentials.clone())).await
    }

    async fn replace_entity(
        &self,
        fence: Fence,
        entity: &BareJid,
        changes: Vec<Change>,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        self.change_account(fence, entity, Operation::Replace { changes, now }).await.map(drop)
    }

    async fn move_messages(
        &self,
        fence: Fence,
        entity: &BareJid,
        new: &BareJid,
        changes: Vec<Change>,
    ) -> Result<bool, StoreError> {
        self.change_account(fence, entity, Operation::MoveMessages { new: Box::new(new.clone()), changes }).await
    }

    async fn stored_stanza_key(&self, account: &BareJid, id: StoredId) -> Result<Option<String>, StoreError> {
        let key = state::ingress_key(&self.reader, account, id).await?;
        Ok(key.map(|it| it.0.to_string()))
    }

    async fn correspondents(&self, peer: &BareJid, position: u64) -> Result<Option<(Vec<BareJid>, u64)>, StoreError> {
        let stores = self.stores_with_peer(peer, position).await?;
        let Some(last) = stores.last() else { return Ok(None) };
        Ok(Some((stores.iter().filter_map(MessageStore::owner).collect(), last.number + 1)))
    }

    async fn has_kept_retracted_messages(&self) -> Result<bool, StoreError> {
        // A migration has added this row to the databases of releases that kept retracted messages.
        let sql = "SELECT 1 FROM deployment_secrets WHERE name = 'keeps-retracted'";
        Ok(self.reader.fetch_optional_row(sql, &[]).await?.is_some())
    }

    async fn log_delete(&self, account: &BareJid, ids: &[StoredId]) -> Result<(), StoreError> {
        self.delete_messages(account, ids).await.map(drop)
    }

    async fn remove_account(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::Remove).await
    }

    async fn begin_removal(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError> {
        self.change_account(fence, account, Operation::BeginRemoval).await
    }

    async fn finish_removal(&self, fence: Fence, account: &BareJid) -> Result<(), StoreError> {
        self.change_account(fence, account, Operation::FinishRemoval).await.map(drop)
    }

    async fn is_removal_pending(&self, account: &BareJid) -> Result<bool, StoreError> {
        let sql = "SELECT account FROM pending_removals WHERE account = $1";
        Ok(self.reader.fetch_optional_row(sql, &[Value::Text(account.as_str())]).await?.is_some())
    }

    async fn pending_removals(&self, after: Option<&BareJid>, limit: u32) -> Result<Vec<BareJid>, StoreError> {
        let sql = "SELECT account FROM pending_removals WHERE account > $1 ORDER BY account LIMIT $2";
        let after = after.map_or("", |account| account.as_str());
        let rows = self.reader.fetch_rows(sql, &[Value::Text(after), Value::Integer(limit.into())]).await?;
        Ok(rows.iter().map(read_account_jid).collect::<Result<_, DatabaseFault>>()?)
    }

    async fn begin_rename(
        &self,
        fence: Fence,
        rename: &Rename,
        changes: Vec<Change>,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        let operation = Operation::BeginRename { new: Box::new(rename.new.clone()), changes, now };
        self.change_account(fence, &rename.old, operation).await
    }

    async fn pending_rename(&self, old: &BareJid) -> Result<Option<PendingRename>, StoreError> {
        let sql = "SELECT account, old_name, blocks_login FROM pending_renames WHERE old_name = $1";
        let row = self.reader.fetch_optional_row(sql, &[Value::Jid(old)]).await?;
        row.as_ref().map(super::rename::read_pending).transpose()
    }

    async fn search_accounts(
        &self,
        host: &str,
        text: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<BareJid>, StoreError> {
        self.search_candidates(host, text, after.map_or("", |account| account.as_str()), limit.into()).await
    }

    async fn accounts(
        &self,
        host: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<AccountRecord>, StoreError> {
        // The two conditions select the accounts of the host `$1` after `$2`, as one range of (domain, account).
        let sql = "SELECT account, created_at FROM accounts \
                   WHERE (domain, account) > ($1, $2) AND domain <= $1 ORDER BY domain, account LIMIT $3";
        let after = after.map_or("", |account| account.as_str());
        let values = [Value::Text(host), Value::Text(after), Value::Integer(limit.into())];
        let rows = self.reader.fetch_rows(sql, &values).await?;
        Ok(rows.iter().map(read_account).collect::<Result<_, DatabaseFault>>()?)
    }

    async fn roster(&self, account: &BareJid) -> Result<StoredRoster, StoreError> {
        self.account_reads.roster(account).await
    }

    async fn log_state(&self, fence: Fence, account: &BareJid, recent: u32) -> Result<MessageStoreState, StoreError> {
        match self.execute_operation(fence, account, Operation::ReadMessageStoreState(recent)).await? {
            OperationOutput::MessageStoreState(state) => Ok(state),
            OperationOutput::Done(_) => Err(StoreError::Broken("the message store's state was not loaded".into())),
        }
    }

    async fn dedup_keys_since(
        &self,
        _: Fence,
        account: &BareJid,
        since: StoredId,
        limit: u32,
    ) -> Result<Vec<state::EntryDedupKeys>, StoreError> {
        state::dedup_keys_since(&self.reader, account, since, limit).await
    }

    async fn log_page(&self, account: &BareJid, query: &StoredQuery) -> Result<Vec<StoredMessage>, StoreError> {
        self.unexpired_page(&self.reader, account, query).await
    }

    async fn log_count(&self, account: &BareJid, query: &StoredQuery) -> Result<u64, StoreError> {
        self.unexpired_count(account, query).await
    }

    async fn log_search(
        &self,
        account: &BareJid,
        text: &str,
        query: &StoredQuery,
    ) -> Result<Option<Vec<StoredId>>, StoreError> {
        let split = self.split_at_cutoff(account, query);
        self.search_archive(account, text, split.as_ref().map_or(query, |it| &it.unexpired)).await
    }

    async fn log_waits(&self, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError> {
        offline::accounts_with_messages(&self.reader, accounts).await
    }

    async fn log_prune(&self, host: &str, before: StoredId, limit: u32) -> Result<u64, StoreError> {
        self.prune_domain(host, before, limit.into()).await
    }

    async fn prune_entities(&self, service: &str, now: Timestamp, limit: u32) -> Result<u64, StoreError> {
        self.prune_up_to(&PruningTask::Expired(service.into(), Expiry::PerEntity(now)), limit.into()).await
    }

    async fn due_pruning(
        &self,
        domains: &[DomainRetention<'_>],
        now: Timestamp,
    ) -> Result<Vec<PruningTask>, StoreError> {
        self.find_pruning_tasks(domains, now).await
    }

    async fn prune_step(&self, task: &PruningTask, part: &PruningPart, limit: u32) -> Result<PruningStep, StoreError> {
        self.pruner.step(&self.reader, task, part, limit.into()).await
    }

    async fn data(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        if self.is_distributed() && Home::of_key(key) != Home::Coordinator {
            return Box::pin(self.worker_value(account, key)).await;
        }
        self.decrypt_shared_state(account, key, self.account_reads.value(account, key).await?).await
    }

    async fn data_without_waiting(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        match self.database.distributed_layout() {
            Some(layout) => Box::pin(self.optional_value(layout, account, key)).await,
            None => self.data(account, key).await,
        }
    }

    async fn all_data(&self, account: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError> {
        let sql = "SELECT key, value FROM account_data WHERE account = $1 ORDER BY key";
        self.with_worker_values(account, WORKER_KEYS, self.read_values(sql, &[Value::Jid(account)])).await
    }

    async fn domains_with_value(&self, key: &str) -> Result<BTreeSet<String>, StoreError> {
        values_by_key::domains(self, key).await
    }

    async fn first_markers(&self, prefix: &str) -> Result<BTreeSet<String>, StoreError> {
        due_domains::first_markers(self, prefix).await
    }

    async fn keys_between(&self, after: &str, before: &str, limit: u32) -> Result<Vec<String>, StoreError> {
        let sql = "SELECT key FROM account_data WHERE key > $1 AND key < $2 ORDER BY key LIMIT $3 + 0";
        let values = [Value::Text(after), Value::Text(before), Value::Integer(limit.into())];
        self.reader.fetch_rows(sql, &values).await?.iter().map(|row| row.text("key")).collect()
    }

    async fn data_keys(&self, account: &BareJid) -> Result<Vec<String>, StoreError> {
        if self.is_distributed() {
            return Ok(self.all_data(account).await?.into_iter().map(|(key, _)| key).collect());
        }
        let sql = "SELECT key FROM account_data WHERE account = $1";
        self.reader.fetch_rows(sql, &[Value::Jid(account)]).await?.iter().map(|row| row.text("key")).collect()
    }

    async fn data_keys_and_id(&self, account: &BareJid) -> Result<(Vec<String>, Option<AccountId>), StoreError> {
        self.account_reads.keys_and_id(account).await
    }

    async fn data_with_prefix(&self, account: &BareJid, prefix: &str) -> Result<Vec<(String, Bytes)>, StoreError> {
        let sql = "SELECT key, value FROM account_data WHERE account = $1 AND key >= $2 AND key < $3 ORDER BY key";
        // `0` follows `/` and `;` follows `:` in ASCII, so `end` is the exclusive upper bound of all keys with the
        // prefix.
        let end = match prefix.strip_suffix('/') {
            Some(stem) => [stem, "0"].concat(),
            None => [prefix.trim_end_matches(':'), ";"].concat(),
        };
        let values = [Value::Text(account.as_str()), Value::Text(prefix), Value::Text(&end)];
        self.with_worker_values(account, prefix..&end, self.read_values(sql, &values)).await
    }

    async fn inbox_totals(&self, account: &BareJid) -> Result<Option<Totals>, StoreError> {
        // Citus workers have no index of inboxes.
        if self.is_distributed() {
            return Ok(None);
        }
        self.account_reads.inbox_totals(account, Self::INBOX_BACKFILL).await
    }

    async fn inbox_chats(
        &self,
        account: &BareJid,
        selection: &Selection,
        end: End,
        limit: u64,
    ) -> Result<Vec<IndexedChat>, StoreError> {
        self.read_inbox_chats(account, selection, end, limit).await
    }

    async fn inbox_displaced_chat(
        &self,
        account: &BareJid,
        stranger_domain: Option<&str>,
    ) -> Result<Option<IndexedChat>, StoreError> {
        self.read_displaced_chat(account, stranger_domain).await
    }

    async fn inbox_count(&self, account: &BareJid, selection: &Selection) -> Result<u64, StoreError> {
        self.count_inbox_chats(account, selection).await
    }

    async fn data_in_range(&self, accounts: &[BareJid], keys: Range<&str>) -> Result<ValuesByAccount, StoreError> {
        self.read_data_in_range(accounts, keys).await
    }

    async fn first_data_in_range(
        &self,
        account: &BareJid,
        keys: Range<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Bytes)>, StoreError> {
        let sql = "SELECT key, value FROM account_data WHERE account = $1 AND key >= $2 AND key < $3 ORDER BY key LIMIT $4 + 0";
        let values = [Value::Jid(account), keys.start.into(), keys.end.into(), Value::from_u64(limit as u64)];
        self.read_values(sql, &values).await
    }

    async fn groups_with_keys(&self, service: &str, keys: &[String]) -> Result<Vec<(String, BareJid)>, StoreError> {
        self.read_groups_with_keys(service, keys).await
    }

    async fn groups_shown_to(&self, service: &str, viewers: &[String]) -> Result<Vec<(String, BareJid)>, StoreError> {
        self.read_groups_shown_to(service, viewers).await
    }

    async fn group_size(&self, group: &BareJid) -> Result<u64, StoreError> {
        let sql = "SELECT CAST(COALESCE(SUM(members), 0) AS BIGINT) AS size FROM group_sizes WHERE account = $1";
        self.reader.fetch_optional_row(sql, &[Value::Jid(group)]).await?.map_or(Ok(0), |row| row.number("size"))
    }

    async fn group_changes(&self, service: &str, since: Option<&GroupLogPosition>) -> Result<GroupChanges, StoreError> {
        self.read_group_changes(service, since).await
    }

    async fn data_count(&self, host: &str, key: &str) -> Result<u64, StoreError> {
        values_by_key::count(self, host, key).await
    }

    async fn catalog_size(&self, domain: &str, key: &str) -> Result<u64, StoreError> {
        catalog::size(self, domain, key).await
    }

    async fn catalog_rows(&self, domain: &str, key: &str, query: &CatalogQuery) -> Result<Vec<CatalogRow>, StoreError> {
        catalog::rows(self, domain, key, query).await
    }

    async fn stale_catalog_values(
        &self,
        domain: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<StaleValue>, StoreError> {
        catalog::stale_values(self, domain, key, after, limit).await
    }

    async fn fill_catalog(&self, key: &str, entries: &[(StaleValue, CatalogEntry)]) -> Result<(), StoreError> {
        catalog::fill(self, key, entries).await
    }

    async fn item_index(&self, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError> {
        collections::list_item_entries(&self.reader, account, collection).await
    }

    async fn items(
        &self,
        account: &BareJid,
        collection: &str,
        positions: RangeInclusive<u64>,
        limit: u32,
    ) -> Result<Vec<(ItemEntry, Bytes)>, StoreError> {
        let wants_only_last_item = limit == 1 && positions.end() >= ALL_POSITIONS.end();
        // `account_reads` batches this read with those of other accounts.
        if wants_only_last_item {
            let last = self.account_reads.last_item(account, collection).await?;
            return Ok(Vec::from_iter(last.filter(|(entry, _)| positions.contains(&entry.position))));
        }
        collections::read_items(&self.reader, account, collection, positions, limit).await
    }

    async fn item_bytes(&self, account: &BareJid) -> Result<u64, StoreError> {
        collections::total_bytes(&self.reader, account).await
    }

    async fn data_by_account(
        &self,
        host: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError> {
        values_by_key::page(self, host, key, after, limit).await
    }

    async fn write(&self, fence: Fence, account: &BareJid, mut changes: Vec<Change>) -> Result<(), StoreError> {
        self.encrypt_shared_state(account, &mut changes).await?;
        self.execute_operation(fence, account, Operation::Change(changes)).await.map(drop)
    }

    fn submit(&self, fence: Fence, account: &BareJid, changes: Vec<Change>, done: Callback) {
        match self.reader.ready_database() {
            Ok(_) => self.write_queue_for(fence.shard).submit(fence, account, Operation::Change(changes), done),
            Err(error) => done(Err(error)),
        }
    }

    fn submit_deferrable(&self, fence: Fence, account: &BareJid, changes: Vec<Change>, done: Callback) {
        match self.reader.ready_database() {
            Ok(_) => {
                self.write_queue_for(fence.shard).submit_deferrable(fence, account, Operation::Change(changes), done)
            }
            Err(error) => done(Err(error)),
        }
    }

    async fn ping(&self) -> Result<(), StoreError> {
        self.reader.ping().await
    }

    fn is_away(&self) -> bool {
        self.reader.is_unavailable()
    }

    fn is_distributed(&self) -> bool {
        self.database.distributed_layout().is_some()
    }

    async fn next_generation(&self) -> Result<u64, StoreError> {
        self.increment_generation().await
    }

    async fn deployment_secret(&self, name: &str, fresh: [u8; 32]) -> Result<Secret, StoreError> {
        Ok(Secret::new(self.load_or_create_secret(name, &fresh).await?))
    }
}

impl SqlStore {
    /// Deletes a secret that all nodes share, so that the next request for it creates a new one. Meant for operators'
    /// commands.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn delete_deployment_secret(&self, name: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM deployment_secrets WHERE name = $1";
        self.reader.fetch_rows(sql, &[Value::Text(name)]).await.map(drop)
    }

    /// Reads a secret that all nodes share, without creating it if it is missing.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn find_deployment_secret(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let sql = "SELECT value FROM deployment_secrets WHERE name = $1";
        let row = self.reader.fetch_optional_row(sql, &[Value::Text(name)]).await?;
        Ok(row.map(|row| row.get("value")).transpose()?)
    }

    /// Creates or overwrites a deployment secret.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn set_deployment_secret(&self, name: &str, value: &[u8]) -> Result<(), StoreError> {
        let sql =
            "INSERT INTO deployment_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET value = $2";
        self.reader.fetch_rows(sql, &[Value::Text(name), Value::Bytes(value)]).await.map(drop)
    }

    /// Deletes a deployment secret if it still has this value.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn delete_deployment_secret_if_equal(&self, name: &str, value: &[u8]) -> Result<(), StoreError> {
        let sql = "DELETE FROM deployment_secrets WHERE name = $1 AND value = $2";
        self.reader.fetch_rows(sql, &[Value::Text(name), Value::Bytes(value)]).await.map(drop)
    }

    async fn read_values(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<(String, Bytes)>, StoreError> {
        let rows = self.reader.fetch_rows(sql, values).await?;
        rows.iter().map(|row| Ok((row.text("key")?, row.bytes("value")?.into()))).collect()
    }

    /// Queues an operation for the shard's writer, and waits for its result.
    async fn execute_operation(
        &self,
        fence: Fence,
        account: &BareJid,
        operation: Operation,
    ) -> Result<OperationOutput, StoreError> {
        self.reader.ready_database()?;
        self.write_queue_for(fence.shard).write(fence, account, operation).await
    }

    /// Executes an operation that changes an account, and returns whether it has applied.
    async fn change_account(&self, fence: Fence, account: &BareJid, operation: Operation) -> Result<bool, StoreError> {
        match self.execute_operation(fence, account, operation).await? {
            OperationOutput::Done(done) => Ok(done),
            OperationOutput::MessageStoreState(_) => Err(StoreError::Broken("the account was not changed".into())),
        }
    }

    /// The queue of a shard's writer. A shard always uses the same writer, which preserves write order.
    fn write_queue_for(&self, shard: u32) -> &WriteQueue {
        &self.writers[shard as usize % self.writers.len()]
    }
}

fn read_account(row: &Row) -> Result<AccountRecord, DatabaseFault> {
    Ok(AccountRecord { account: read_account_jid(row)?, created_at: Timestamp(row.get_u64("created_at")?) })
}
