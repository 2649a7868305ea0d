//! Implements the [`Database`] trait, through which modules' admin commands query the store.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::rename::Rename;
use vesta_engine::tenure::TenureChange;
use vesta_management::database::{
    AccountValue, Database, FoundMember, Item, KeyedRequest, MemberQuery, MessageBatch, MessageHolders, ReadValue,
};
use vesta_xmpp::BareJid;

use super::values::read_account_value;
use super::{idempotency_keys, member_search};
use crate::store::{SqlStore, due_domains, values_by_key};

#[async_trait]
impl Database for SqlStore {
    async fn account_count(&self, domain: &str) -> Result<u64, StoreError> {
        let (users, _locked) = self.count_users(domain).await?;
        Ok(users)
    }

    async fn values_in_domain(
        &self,
        domain: &str,
        key: &str,
        range: Range<&str>,
        limit: u64,
    ) -> Result<Vec<AccountValue>, StoreError> {
        values_by_key::in_range(self, domain, key, range, limit).await?.iter().map(read_account_value).collect()
    }

    async fn next_owner_with_value(&self, key: &str, after: &str) -> Result<Option<(String, Vec<u8>)>, StoreError> {
        let sql = "SELECT account, value FROM account_data WHERE key = $2 AND account > $1 ORDER BY account LIMIT 1";
        let rows = self.query(sql, &[after.into(), key.into()]).await?;
        rows.first().map(|row| Ok((row.text("account")?, row.bytes("value")?))).transpose()
    }

    async fn owners_with_value(&self, key: &str, preferred: &str) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        let sql = "SELECT d.account, COALESCE((SELECT value FROM account_data g WHERE g.account = d.account AND g.key = $2), d.value) AS head \
                   FROM account_data d WHERE d.key = $1 ORDER BY d.account";
        let rows = self.query(sql, &[key.into(), preferred.into()]).await?;
        rows.iter().map(|row| Ok((row.text("account")?, row.bytes("head")?))).collect()
    }

    async fn accounts_created_before(&self, domain: &str, key: &str, before: u64) -> Result<Vec<BareJid>, StoreError> {
        let sql = "SELECT account FROM account_data d WHERE key = $3 \
                   AND (SELECT domain = $1 AND created_at < $2 FROM accounts WHERE account = d.account)";
        let rows = self.query(sql, &[domain.into(), before.into(), key.into()]).await?;
        let names = rows.iter().filter_map(|row| row.text("account").ok());
        Ok(names.filter_map(|name| BareJid::parse(&name).ok()).collect())
    }

    async fn owners_mentioning(&self, key: &str, account: &BareJid) -> Result<Vec<BareJid>, StoreError> {
        self.find_mentioning_owners(key, account).await
    }

    async fn items_about(&self, account: &BareJid, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError> {
        SqlStore::items_about(self, account, after, head_bytes).await
    }

    async fn items_after(&self, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError> {
        SqlStore::items_after(self, after, head_bytes).await
    }

    async fn messages_containing(
        &self,
        owner: &BareJid,
        text: &str,
        after: StoredId,
    ) -> Result<(Vec<StoredMessage>, Option<StoredId>), StoreError> {
        SqlStore::messages_containing(self, owner, text, after).await
    }

    async fn messages_in_range(
        &self,
        owner: &BareJid,
        text: &str,
        ids: RangeInclusive<StoredId>,
    ) -> Result<MessageBatch, StoreError> {
        self.search_range(owner, [text, ""], ids).await
    }

    async fn message_holders(
        &self,
        address: &BareJid,
        authors: &[String],
    ) -> Result<Option<MessageHolders>, StoreError> {
        self.find_holders(address, authors).await
    }

    async fn rooms_with_occupant_ids(
        &self,
        accounts: &[AccountId],
        key: &str,
        read: ReadValue,
    ) -> Result<Option<Vec<String>>, StoreError> {
        self.find_rooms_with_occupant_ids(accounts, key, read).await
    }

    async fn delete_messages(&self, owner: &BareJid, ids: &[StoredId]) -> Result<u64, StoreError> {
        SqlStore::delete_messages(self, owner, ids).await
    }

    async fn rewrite_messages(
        &self,
        rename: &Rename,
        owner: &BareJid,
        messages: &[(StoredMessage, Vec<u8>)],
    ) -> Result<(), StoreError> {
        self.replace_stanzas(rename, owner, messages).await
    }

    async fn rewrite_item_prefix(&self, rename: &Rename, item: &Item, prefix: &[u8]) -> Result<(), StoreError> {
        self.replace_item_prefix(rename, item, prefix).await
    }

    async fn delete_uncached_value(&self, owner: &BareJid, key: &str) -> Result<(), StoreError> {
        SqlStore::delete_uncached_value(self, owner, key).await
    }

    async fn properties(&self, owner: &BareJid) -> Result<Option<String>, StoreError> {
        SqlStore::properties(self, owner).await
    }

    async fn properties_in_domain(&self, domain: &str) -> Result<Vec<(String, String)>, StoreError> {
        let sql = "SELECT p.account, p.properties FROM accounts a CROSS JOIN account_properties p \
                   WHERE a.domain = $1 AND p.account = a.account";
        let rows = self.query(sql, &[domain.into()]).await?;
        rows.iter().map(|row| Ok((row.text("account")?, row.text("properties")?))).collect()
    }

    async fn key_counts_in_domain(&self, domain: &str, prefix: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let sql = "SELECT a.account, (SELECT COUNT(*) FROM account_data d \
                   WHERE d.account = a.account AND d.key >= $2 AND d.key < $3) AS found \
                   FROM accounts a WHERE a.domain = $1";
        let end = format!("{prefix}{}", char::MAX);
        let rows = self.query(sql, &[domain.into(), prefix.into(), end.as_str().into()]).await?;
        rows.iter().map(|row| Ok((row.text("account")?, row.number("found")?))).collect()
    }

    async fn find_members(&self, query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
        member_search::find(self, query).await
    }

    async fn find_accounts(&self, query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
        member_search::find_accounts(self, query).await
    }

    async fn set_default_recovery_email(&self, account: &BareJid, email: &str) -> Result<(), StoreError> {
        SqlStore::set_default_recovery_email(self, account, email).await
    }

    async fn begin_keyed_attempt(
        &self,
        request: &KeyedRequest,
        expired_before: u64,
    ) -> Result<Option<KeyedRequest>, StoreError> {
        idempotency_keys::begin_attempt(self, request, expired_before).await
    }

    async fn end_keyed_attempt(&self, request: &KeyedRequest, has_succeeded: bool) -> Result<(), StoreError> {
        idempotency_keys::end_attempt(self, request, has_succeeded).await
    }

    async fn ids_being_erased(&self, name: &BareJid) -> Result<Vec<AccountId>, StoreError> {
        let only_being_erased = true;
        self.ids_of_name(name, only_being_erased).await
    }

    async fn tenure_change(&self, rename: &Rename) -> Result<TenureChange, StoreError> {
        self.read_tenure_change(rename).await
    }

    async fn prune_idempotency_keys(&self, domain: &str, expired_before: u64, keys_max: u64) -> Result<(), StoreError> {
        idempotency_keys::prune(self, domain, expired_before, keys_max).await
    }

    async fn domains_with_stale_entries(&self, key: &str) -> Result<BTreeSet<String>, StoreError> {
        due_domains::with_stale_entries(self, key).await
    }

    async fn domains_with_expired_entries(&self, key: &str, bound: &str) -> Result<BTreeSet<String>, StoreError> {
        due_domains::with_expired_entries(self, key, bound).await
    }

    async fn domains_with_idempotency_keys(&self) -> Result<BTreeSet<String>, StoreError> {
        due_domains::with_idempotency_keys(self).await
    }

    async fn domains_with_registrations_before(&self, time: u64) -> Result<BTreeSet<String>, StoreError> {
        due_domains::with_registrations_before(self, time).await
    }

    async fn domains_with_accounts(&self, domains: &[String]) -> Result<BTreeSet<String>, StoreError> {
        due_domains::with_accounts(self, domains).await
    }

    async fn put_properties(&self, owner: &BareJid, properties: &str) -> Result<(), StoreError> {
        SqlStore::put_properties(self, owner, properties).await
    }
}
