//! The former names of released methods, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use vesta_xmpp::{BareJid, Element, Envelope, Jid, Secret, StanzaError};

use crate::data::entity::Outgoing;
use crate::dedup::{DedupTable, KeyHash};
use crate::engine::Undelivered;
use crate::hooks::{Activity, Context, Hook, Hooks, SessionAvailable, Timer};
use crate::login::{AccessDenial, AccountAccess, CredentialGeneration, Identity, SessionLogin};
use crate::message_store::StoredId;
use crate::ports::OutcomeUnknown;
use crate::roster::{Contacts, Roster};
use crate::store::Credentials;
use crate::{
    Account, ClusterFeature, DeliveryClass, Engine, Ports, Session, SessionKey, StoreError, Timestamp,
    WriteContinuation,
};

impl Account {
    /// The former name of [`Self::reset_after_panic`].
    #[deprecated(note = "renamed to `reset_after_panic`")]
    #[must_use]
    pub fn after_panic(self) -> Self {
        self.reset_after_panic()
    }

    /// The former name of [`Self::should_stay_cached`].
    #[deprecated(note = "renamed to `should_stay_cached`")]
    pub fn is_worth_keeping(&self) -> bool {
        self.should_stay_cached()
    }

    /// The former name of [`Account::keep_cached`].
    #[deprecated(note = "renamed to `keep_cached`")]
    pub fn linger(&mut self) {
        self.keep_cached()
    }
}

impl Contacts<'_> {
    /// The former name of [`Self::is_presence_subscriber`].
    #[deprecated(note = "renamed to `is_presence_subscriber`")]
    pub fn sees_presence(&self, entity: &Jid) -> bool {
        self.is_presence_subscriber(entity)
    }

    /// The former name of [`Contacts::contains`].
    #[deprecated(note = "renamed to `contains`")]
    pub fn lists(&self, entity: &Jid) -> bool {
        self.contains(entity)
    }

    /// The former name of [`Contacts::is_in_any_group`].
    #[deprecated(note = "renamed to `is_in_any_group`")]
    pub fn is_in_any(&self, entity: &Jid, names: &[String]) -> bool {
        self.is_in_any_group(entity, names)
    }
}

impl Context<'_> {
    /// Whether a rolling upgrade from a release before protocol version 7 is unfinished.
    #[deprecated(note = "use `all_routers_support`")]
    pub fn has_routers_before_version_7(&self) -> bool {
        !self.all_routers_support(ClusterFeature::GroupSignals)
    }

    /// Whether all routers support [`ClusterFeature::GroupSignals`].
    #[deprecated(note = "use `all_routers_support`")]
    pub fn supports_group_signals(&self) -> bool {
        self.all_routers_support(ClusterFeature::GroupSignals)
    }

    /// Whether all routers support [`ClusterFeature::Feeds`].
    #[deprecated(note = "use `all_routers_support`")]
    pub fn supports_feeds(&self) -> bool {
        self.all_routers_support(ClusterFeature::Feeds)
    }

    /// Whether all routers support [`ClusterFeature::AccountIds`].
    #[deprecated(note = "use `all_routers_support`")]
    pub fn supports_account_ids(&self) -> bool {
        self.all_routers_support(ClusterFeature::AccountIds)
    }

    /// The former name of [`Self::send_admin_iq`].
    #[deprecated(note = "renamed to `send_admin_iq`")]
    pub async fn administer(&self, entity: &BareJid, payload: Element) -> Result<Option<Element>, OutcomeUnknown> {
        self.send_admin_iq(entity, payload).await
    }

    /// The former name of [`Self::call_after`].
    #[deprecated(note = "renamed to `call_after`")]
    pub fn after(&mut self, delay: Duration, handler: Arc<dyn Hook<Timer>>) -> Result<(), StanzaError> {
        self.call_after(delay, handler)
    }

    /// The former name of [`Self::store_and_send`].
    #[deprecated(note = "renamed to `store_and_send`")]
    pub async fn post(
        &mut self,
        cause: &Arc<Envelope>,
        message: Envelope,
        stored_form: &Envelope,
        to: Vec<Jid>,
    ) -> Result<Option<Arc<Envelope>>, StanzaError> {
        self.store_and_send(cause, message, stored_form, to).await
    }

    /// The former name of [`Context::wait_for_fence`].
    #[deprecated(note = "renamed to `wait_for_fence`")]
    pub async fn fence_off(&self) -> Result<(), StoreError> {
        self.wait_for_fence().await
    }

    /// The former name of [`Context::load_message_store`].
    #[deprecated(note = "renamed to `load_message_store`")]
    pub async fn load_log(&mut self) -> Result<(), StoreError> {
        self.load_message_store().await
    }

    /// The former name of [`Context::record_archive_read`].
    #[deprecated(note = "renamed to `record_archive_read`")]
    pub async fn note_archive_read(&self, session: SessionKey, newest: StoredId) -> Result<(), OutcomeUnknown> {
        self.record_archive_read(session, newest).await
    }

    /// The former name of [`Context::send_in_order`].
    #[deprecated(note = "renamed to `send_in_order`")]
    pub fn say(&mut self, cause: &Arc<Envelope>, outgoing: Vec<Outgoing>) {
        self.send_in_order(cause, outgoing)
    }
}

impl Credentials {
    /// The former name of [`Credentials::from_existing_password`].
    #[deprecated(note = "renamed to `from_existing_password`")]
    pub fn of_accepted(password: &Secret, salts: [Vec<u8>; 3], iterations: u32) -> Self {
        Self::from_existing_password(password, salts, iterations)
    }
}

impl DedupTable {
    /// The former name of [`Self::latest_number`].
    #[deprecated(note = "renamed to `latest_number`")]
    pub fn newest(&self, key: KeyHash) -> Option<u64> {
        self.latest_number(key)
    }

    /// The former name of [`DedupTable::hash_key`].
    #[deprecated(note = "renamed to `hash_key`")]
    pub fn name(&self, value: impl Hash) -> KeyHash {
        self.hash_key(value)
    }

    /// The former name of [`DedupTable::record_latest_number`].
    #[deprecated(note = "renamed to `record_latest_number`")]
    pub fn note(&self, key: KeyHash, number: u64) {
        self.record_latest_number(key, number)
    }

    /// The former name of [`DedupTable::rotate`].
    #[deprecated(note = "renamed to `rotate`")]
    pub fn turn(&self) {
        self.rotate()
    }
}

impl Engine {
    /// The former name of [`Self::handle_outbound`].
    #[deprecated(note = "renamed to `handle_outbound`")]
    pub async fn outbound(
        &self,
        account: &mut Account,
        session: &Arc<Session>,
        stanza: Arc<Envelope>,
        ports: &dyn Ports,
    ) {
        self.handle_outbound(account, session, stanza, ports).await;
    }

    /// The former name of [`Self::handle_inbound`].
    #[deprecated(note = "renamed to `handle_inbound`")]
    pub async fn inbound(&self, account: &mut Account, stanza: Arc<Envelope>, ports: &dyn Ports) {
        self.handle_inbound(account, stanza, ports).await;
    }

    /// The former name of [`Self::handle_activity_change`].
    #[deprecated(note = "renamed to `handle_activity_change`")]
    pub async fn activity(&self, account: &mut Account, session: Arc<Session>, activity: Activity, ports: &dyn Ports) {
        self.handle_activity_change(account, session, activity, ports).await;
    }

    /// The former name of [`Self::handle_timer`].
    #[deprecated(note = "renamed to `handle_timer`")]
    pub async fn timer(&self, account: &mut Account, id: u64, ports: &dyn Ports) {
        self.handle_timer(account, id, ports).await;
    }

    /// The former name of [`Self::resend_presence`].
    #[deprecated(note = "renamed to `resend_presence`")]
    pub async fn refresh(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        self.resend_presence(account, session, ports).await;
    }

    /// The former name of [`Self::handle_undelivered`].
    #[deprecated(note = "renamed to `handle_undelivered`")]
    pub async fn undelivered(&self, account: &mut Account, undelivered: Undelivered, ports: &dyn Ports) {
        self.handle_undelivered(account, undelivered, ports).await;
    }

    /// The former name of [`Self::resend_stored_messages`].
    #[deprecated(note = "renamed to `resend_stored_messages`")]
    pub async fn send_again(
        &self,
        account: &mut Account,
        session: SessionKey,
        entries: &[StoredId],
        ports: &dyn Ports,
    ) -> Result<(), StoreError> {
        self.resend_stored_messages(account, session, entries, ports).await
    }

    /// The former name of [`Engine::accepts_invitations`].
    #[deprecated(note = "renamed to `accepts_invitations`")]
    pub fn takes_invitations(&self, domain: &str) -> bool {
        self.accepts_invitations(domain)
    }

    /// The former name of [`Engine::handle_write_completed`].
    #[deprecated(note = "renamed to `handle_write_completed`")]
    pub async fn logged(
        &self,
        account: &mut Account,
        continuation: WriteContinuation,
        outcome: Result<(), StoreError>,
        ports: &dyn Ports,
    ) {
        self.handle_write_completed(account, continuation, outcome, ports).await
    }

    /// The former name of [`Engine::session_ended`].
    #[deprecated(note = "renamed to `session_ended`")]
    pub async fn ended(&self, account: &mut Account, session: &Arc<Session>, ports: &dyn Ports) {
        self.session_ended(account, session, ports).await
    }
}

impl Hooks {
    /// The former name of [`Hooks::set_archive_retention`].
    #[deprecated(note = "renamed to `set_archive_retention`")]
    pub fn log_retention(&mut self, milliseconds: u64) {
        self.set_archive_retention(milliseconds)
    }
}

impl Roster {
    /// The former name of [`Roster::is_subscriber`].
    #[deprecated(note = "renamed to `is_subscriber`")]
    pub fn sees_us(&self, entity: &Jid) -> bool {
        self.is_subscriber(entity)
    }

    /// The former name of [`Roster::is_subscribed_to`].
    #[deprecated(note = "renamed to `is_subscribed_to`")]
    pub fn we_see(&self, entity: &Jid) -> bool {
        self.is_subscribed_to(entity)
    }
}

impl Session {
    /// The former name of [`Session::accepts_messages`].
    #[deprecated(note = "renamed to `accepts_messages`")]
    pub fn takes_messages(&self) -> bool {
        self.accepts_messages()
    }
}

impl SessionAvailable {
    /// The former name of [`SessionAvailable::starts_accepting_messages`].
    #[deprecated(note = "renamed to `starts_accepting_messages`")]
    pub fn begins_to_take_messages(&self) -> bool {
        self.starts_accepting_messages()
    }
}

impl StoredId {
    /// The former name of [`Self::first_at_or_after`].
    #[deprecated(note = "renamed to `first_at_or_after`")]
    pub fn first_of(time: Timestamp) -> Self {
        Self::first_at_or_after(time)
    }

    /// The former name of [`StoredId::arrival_time`].
    #[deprecated(note = "renamed to `arrival_time`")]
    pub fn at(self) -> Timestamp {
        self.arrival_time()
    }

    /// The former name of [`StoredId::add_delay_stamp`].
    #[deprecated(note = "renamed to `add_delay_stamp`")]
    pub fn stamp(self, stanza: &mut Envelope, owner: &BareJid, reason: Option<&str>) {
        self.add_delay_stamp(stanza, owner, reason)
    }
}

#[cfg(any(test, feature = "testing"))]
mod testing {
    use vesta_xmpp::BareJid;

    use crate::hooks::Activity;
    use crate::message_store::{MessageEntry, StoredId};
    use crate::testing::{Actor, Bug, MemoryStore};
    use crate::{Fence, StoreError, WriteContinuation};

    impl WriteContinuation {
        /// The former name of [`WriteContinuation::noop`].
        #[deprecated(note = "renamed to `noop`")]
        pub fn nothing() -> Self {
            Self::noop()
        }
    }

    impl MemoryStore {
        /// The former name of [`MemoryStore::set_unavailable`].
        #[deprecated(note = "renamed to `set_unavailable`")]
        pub fn set_away(&self, is_unavailable: bool) {
            self.set_unavailable(is_unavailable)
        }

        /// The former name of [`MemoryStore::take_calls`].
        #[deprecated(note = "renamed to `take_calls`")]
        pub fn take_asked(&self) -> Vec<&'static str> {
            self.take_calls()
        }

        /// The former name of [`MemoryStore::set_latency`].
        #[deprecated(note = "renamed to `set_latency`")]
        pub fn set_distant<F: Future<Output = ()> + Send + 'static>(
            &self,
            latency: impl Fn() -> F + Send + Sync + 'static,
        ) {
            self.set_latency(latency)
        }

        /// The former name of [`MemoryStore::plant_bug`].
        #[deprecated(note = "renamed to `plant_bug`")]
        pub fn plant(&self, bug: Bug) {
            self.plant_bug(bug)
        }

        /// The former name of [`MemoryStore::discard_paused_writes`].
        #[deprecated(note = "renamed to `discard_paused_writes`")]
        pub fn lose(&self, is_lost: impl Fn(Fence) -> bool) {
            self.discard_paused_writes(is_lost)
        }

        /// The former name of [`MemoryStore::complete_next_write`].
        #[deprecated(note = "renamed to `complete_next_write`")]
        pub fn tell_next(&self) -> bool {
            self.complete_next_write()
        }

        /// The former name of [`MemoryStore::stored_messages`].
        #[deprecated(note = "renamed to `stored_messages`")]
        pub fn log(&self, account: &BareJid) -> Vec<MessageEntry> {
            self.stored_messages(account)
        }
    }

    impl Actor<'_> {
        /// The former name of [`Actor::set_activity`].
        #[deprecated(note = "renamed to `set_activity`")]
        pub fn becomes(&self, activity: Activity) {
            self.set_activity(activity)
        }

        /// The former name of [`Actor::loses_connection`].
        #[deprecated(note = "renamed to `loses_connection`")]
        pub fn is_lost(&self) {
            self.loses_connection()
        }

        /// The former name of [`Actor::resend_stored`].
        #[deprecated(note = "renamed to `resend_stored`")]
        pub fn is_repaid(&self, entries: &[StoredId]) -> Result<(), StoreError> {
            self.resend_stored(entries)
        }
    }
}

impl Context<'_> {
    /// The former name of [`Self::offline_message_count`].
    #[deprecated(note = "renamed to `offline_message_count`")]
    pub async fn offline_messages(&mut self) -> Result<u64, StoreError> {
        self.offline_message_count().await
    }

    /// The former name of [`Self::read_value`].
    #[deprecated(note = "renamed to `read_value`")]
    pub async fn data(&mut self, key: &str) -> Result<Option<Bytes>, StoreError> {
        self.read_value(key).await
    }

    /// The former name of [`Self::count_event`].
    #[deprecated(note = "renamed to `count_event`")]
    pub fn count(&self, module: &'static str, event: &'static str, times: usize) {
        self.count_event(module, event, times);
    }

    /// The former name of [`Self::unacked_stanzas`].
    #[deprecated(note = "renamed to `unacked_stanzas`")]
    pub fn unacked(&self, session: &Session) -> Vec<Arc<Envelope>> {
        self.unacked_stanzas(session)
    }

    /// The former name of [`Self::raft_generation`].
    #[deprecated(note = "renamed to `raft_generation`")]
    pub fn generation(&self) -> u64 {
        self.raft_generation()
    }
}

impl AccountAccess {
    /// The former name of [`Self::check_credential`].
    #[deprecated(note = "renamed to `check_credential`")]
    pub fn check(&self, issued: Option<CredentialGeneration>) -> Result<(), AccessDenial> {
        self.check_credential(issued)
    }
}

impl DeliveryClass {
    /// The former name of [`Self::for_stanza`].
    #[deprecated(note = "renamed to `for_stanza`")]
    pub fn of(stanza: &Envelope) -> Self {
        Self::for_stanza(stanza)
    }
}

impl Identity {
    /// The former name of [`Self::to_stored_bytes`].
    #[deprecated(note = "renamed to `to_stored_bytes`")]
    pub fn record(&self) -> Bytes {
        self.to_stored_bytes()
    }
}

impl WriteContinuation {
    /// The former name of [`Self::inbound_stanza`].
    #[deprecated(note = "renamed to `inbound_stanza`")]
    pub fn inbound(&self) -> Option<&Arc<Envelope>> {
        self.inbound_stanza()
    }
}

impl<'a> SessionLogin<'a> {
    /// The former name of [`Self::from_session`].
    #[deprecated(note = "renamed to `from_session`")]
    pub fn of(session: &'a Session) -> Self {
        Self::from_session(session)
    }
}

impl crate::hooks::Hooks {
    /// Whether this host's address policies admit the address.
    #[deprecated(note = "use `Context::admits`, which also asks the address's own host")]
    pub fn admits(&self, address: &Jid) -> bool {
        let host = &self.host().domain;
        let is_outsider = !crate::is_within(address.domain(), host);
        let mut policies = self.address_policies.iter();
        policies.all(|it| it.admits(host, address) && (!is_outsider || it.admits_outsider(host, address)))
    }
}
