//! XEP-0191: Blocking Command (version 1.3).
//!
//! An account's block list acts as a [`Filter`] on all the account's stanzas. The engine applies filters before it
//! archives or stores a message, to presence in both directions, and to room traffic.
//!
//! Privacy lists (XEP-0016, in `privacy`) share this data: if an account has them, its block list is the set of
//! addresses that its default privacy list blocks.
//!
//! | stanza | from a blocked address | to a blocked address |
//! |---|---|---|
//! | message, IQ request | `service-unavailable` | `not-acceptable` with `<blocked/>` |
//! | presence, subscription request | dropped | `not-acceptable` with `<blocked/>`; broadcasts leave the address out |
//! | message or invitation from a room | dropped, because a room may remove an occupant who returns errors | |
//!
//! In a room, people are known by their occupant JID, so hiding someone's groupchat messages means blocking
//! `room@service/nick`. Hiding them by the real JID would reveal who is behind a nickname. A local room applies the
//! real JID to everything that it relays to one user.

mod list;
pub mod privacy;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{
    Context, Direction, Filter, FilterDecision, Flow, Hook, Hooks, IqAnswer, IqHandler, IqRequest, Order, Rules, Scope,
};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::relayed::mediated_sender;
use vesta_engine::rename::{Rename, StoredValues};
use vesta_engine::{Slot, StoreError};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, Element, Envelope, Flags, IqType, Jid, MessageType, PresenceType, StanzaError, StanzaType};

pub(crate) use self::list::STORAGE_KEY;
pub use self::list::{BlockList, Traffic};
use self::list::{EXCEPTION_PREFIX, HAS_EXCEPTIONS_KEY};
use self::privacy::PrivacyLists;
use self::privacy::filter::PrivacyRules;

use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0163_pep::is_personal_event;
use crate::xep0377_spam_reports::SpamReports;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "spam", rank: 2 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 191,
    title: "Blocking Command",
    version: "1.3",
    status: Status::Complete,
    since: "0.1.1",
    note: "in a room, block the occupant's JID",
};

const NAMESPACE: &str = "urn:xmpp:blocking";
const LIST_BYTES_MAX: usize = 256 * 1024;
/// The per-session flag that is set once a session has requested the block list, and therefore gets pushes (§3.3).
const LIST_REQUESTED_SLOT: Slot = Slot(191);

// ANCHOR: config
/// Key `blocking`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. While it is off, stored block lists and privacy lists have no effect.
    pub enabled: bool,
    /// Most blocked addresses and privacy rules per account, within 256 KiB. More are refused with `policy-violation`.
    pub items_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, items_max: 5_000 }
    }
}
// ANCHOR_END: config

/// The blocking module: its configuration, and the optional module that handles spam reports in block requests.
pub struct Blocking(pub Config, pub Option<Arc<SpamReports>>);

// ANCHOR: register
impl Module for Blocking {
    fn name(&self) -> &'static str {
        "blocking"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, privacy::SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(NAMESPACE);
        hooks.iq_get(NAMESPACE, "blocklist", Scope::OwnAccount, self.clone());
        hooks.iq_set(NAMESPACE, "block", Scope::OwnAccount, self.clone());
        hooks.iq_set(NAMESPACE, "unblock", Scope::OwnAccount, self.clone());
        hooks.account_renamed(Order::Changes, self.clone());
        hooks.add_rename_rewriter(Some(STORAGE_KEY), rename_in_stored_list);
        privacy::requests::register(hooks, self.0.items_max);
        hooks.filter(self);
    }
}
// ANCHOR_END: register

impl BlockList {
    /// Loads the account's block list. An empty list is not cached here, because the engine itself caches that an
    /// account has no filter rules.
    async fn load(context: &mut Context<'_>) -> Result<Arc<Self>, StoreError> {
        if let Some(list) = context.account.cached::<Arc<Self>>() {
            return Ok(list.clone());
        }
        let Some(stored) = context.read_value(STORAGE_KEY).await? else { return Ok(Arc::default()) };
        let mut list = Self::default();
        list.read_stored(STORAGE_KEY, &stored);
        if context.read_value(HAS_EXCEPTIONS_KEY).await?.is_some() {
            for (key, value) in context.store().data_with_prefix(&context.account.jid, EXCEPTION_PREFIX).await? {
                list.read_stored(&key, &value);
            }
        }
        let list = Arc::new(list);
        context.account.cache(list.clone());
        Ok(list)
    }
}

fn traffic_of(direction: Direction, stanza: &Envelope) -> Traffic {
    use PresenceType::{Available, Unavailable};
    match (direction, stanza.kind) {
        (Direction::Inbound, StanzaType::Message(_)) => Traffic::Message,
        (Direction::Inbound, StanzaType::Iq(_)) => Traffic::Iq,
        (Direction::Inbound, StanzaType::Presence(Available | Unavailable)) => Traffic::PresenceIn,
        (Direction::Outbound, StanzaType::Presence(Available | Unavailable)) => Traffic::PresenceOut,
        // Personal events tell a contact the same kind of thing as presence does.
        (Direction::Outbound, _) if is_personal_event(stanza) => Traffic::PresenceOut,
        _ => Traffic::Other,
    }
}

// ANCHOR: filter
#[async_trait]
impl Filter for Blocking {
    async fn load(&self, context: &mut Context<'_>) -> Result<Option<Arc<dyn Rules>>, StoreError> {
        if let Some(lists) = PrivacyLists::load(context).await? {
            return Ok(Some(Arc::new(PrivacyRules::new(context, &lists))));
        }
        let list = BlockList::load(context).await?;
        Ok((!list.items.is_empty()).then_some(list as _))
    }
}

impl Rules for BlockList {
    fn named_accounts(&self) -> Option<Vec<Jid>> {
        Some(self.addresses().filter_map(|jid| Jid::from_prepared(jid).ok()).filter(|jid| !jid.is_full()).collect())
    }

    fn filtered_addresses(&self) -> Option<Vec<&str>> {
        // A list that blocks everyone cannot name the addresses that it filters, so the result is then `None`.
        self.addresses().map(|it| (it != Self::EVERYONE).then_some(it)).collect()
    }

    fn size_bytes(&self) -> usize {
        self.addresses().map(|jid| 2 * size_of::<String>() + jid.len()).sum()
    }

    fn check(&self, direction: Direction, peer: &Jid, stanza: &Envelope) -> FilterDecision {
        decide(direction, peer, stanza, |jid| !self.allows(jid.as_str(), traffic_of(direction, stanza)))
    }
}

/// Decides whether a stanza passes, is refused with an error, or is dropped because no error may be returned.
fn decide(direction: Direction, peer: &Jid, stanza: &Envelope, is_blocked: impl Fn(&Jid) -> bool) -> FilterDecision {
    // A room may pass on a blocked user's stanza, such as an invitation. `peer` is then the room.
    let is_relayed_from_blocked =
        direction == Direction::Inbound && mediated_sender(stanza).is_some_and(|sender| is_blocked(&sender));
    if is_relayed_from_blocked {
        return FilterDecision::Drop;
    }
    if !is_blocked(peer) {
        return FilterDecision::Pass;
    }
    if direction == Direction::Outbound {
        return refuse_or_drop(blocked_error(stanza));
    }
    match stanza.kind {
        StanzaType::Message(MessageType::Groupchat) => {
            // The room's subject completes the join sequence, so it passes even if a blocked occupant has set it.
            let is_subject = stanza.flags.has(Flags::JOIN_RESPONSE) && !stanza.flags.has(Flags::BODY);
            if is_subject { FilterDecision::Pass } else { FilterDecision::Drop }
        }
        StanzaType::Presence(_) => FilterDecision::Drop,
        // Dropped, because a room treats an error as a sign that the occupant has left.
        StanzaType::Message(_) if stanza.flags.has(Flags::MUC_USER) => FilterDecision::Drop,
        _ => refuse_or_drop(stanza.error(&Condition::ServiceUnavailable.into())),
    }
}

/// Refuses a stanza with `error`. Drops it if there is none, because the stanza may not be answered.
fn refuse_or_drop(error: Option<Envelope>) -> FilterDecision {
    match error {
        Some(error) => FilterDecision::Refuse(Box::new(error)),
        None => FilterDecision::Drop,
    }
}
// ANCHOR_END: filter

/// §3.3: `not-acceptable`, with the application-specific condition.
fn blocked_error(stanza: &Envelope) -> Option<Envelope> {
    let error = StanzaError::new(Condition::NotAcceptable).with_type(ErrorType::Cancel);
    stanza.error_with(&error, &Element::new("urn:xmpp:blocking:errors", "blocked"))
}

// ANCHOR: answer
#[async_trait]
impl IqHandler for Blocking {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        let list = BlockList::load(context).await?;
        if !request.is_set() {
            if let Some(session) = context.session {
                context.set_slot(session, LIST_REQUESTED_SLOT, Some(Default::default())).await?;
            }
            return Ok(Some(element_with_jid_items("blocklist", &list.items)));
        }
        let items = parse_items(&payload)?;
        let blocks = payload.name() == "block";
        if blocks && items.is_empty() {
            return Err(StanzaError::new(Condition::BadRequest).with_text("Specify at least one address to block."));
        }
        self.edit(context, &list, blocks, &items).await?;
        push_change(context, payload.name(), &items);
        let newly_blocked = if blocks { items } else { BTreeSet::new() };
        apply_change(context, &newly_blocked).await?;
        let Self(_, spam_reports) = self;
        if blocks && let Some(reports) = spam_reports {
            reports.store_reports(context, &payload).await?;
        }
        Ok(None)
    }
}

/// Puts a stored change into force.
async fn apply_change(context: &mut Context<'_>, newly_blocked: &BTreeSet<String>) -> Result<(), StanzaError> {
    context.reload_filters().await?;
    if !newly_blocked.is_empty() {
        crate::xep0045_muc::mucsub::consent::withdraw_after_block(context, newly_blocked).await?;
    }
    // The unread count on a phone's badge leaves out blocked conversations, so it may have changed.
    crate::xep0357_push::unread_total_changed(context).await;
    Ok(())
}

impl Blocking {
    /// Blocks or unblocks addresses in the default privacy list, or in the block list if the account has only that.
    async fn edit(
        &self,
        context: &mut Context<'_>,
        list: &BlockList,
        blocks: bool,
        items: &BTreeSet<String>,
    ) -> Result<(), StanzaError> {
        let mut default_list_name = None;
        if let Some(before) = PrivacyLists::load(context).await? {
            let mut lists = PrivacyLists::clone(&before);
            if blocks {
                lists.block(items)
            } else {
                lists.unblock(items)
            }
            privacy::requests::save(context, &before, &lists, self.0.items_max).await?;
            // If unblocking has removed the default list, the push carries its former name.
            default_list_name = lists.default.or(before.default.clone());
        } else {
            // A request to unblock that names no address clears the list.
            let mut changed = if items.is_empty() { BlockList::default() } else { list.clone() };
            if blocks {
                changed.block(items)
            } else {
                changed.unblock(items)
            }
            self.save(context, list, changed).await?;
        }
        privacy::requests::push_default_list(context, default_list_name.as_deref());
        Ok(())
    }

    /// Checks the limits, and replaces the stored and the cached block list.
    async fn save(&self, context: &mut Context<'_>, before: &BlockList, list: BlockList) -> Result<(), StanzaError> {
        let count = list.addresses().count();
        let bytes: usize = list.addresses().map(|jid| jid.len() + 1).sum();
        let Self(config, _) = self;
        let has_grown = count > before.addresses().count();
        let exceeds_limit = count > config.items_max || bytes > LIST_BYTES_MAX;
        // A list that exceeds the limit, because the limit was lowered, can still be shortened.
        if has_grown && exceeds_limit {
            let text = format!("The block list is limited to {} addresses and 256 KiB.", config.items_max);
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        let changes = list.changes_from(before);
        if changes.is_empty() {
            return Ok(());
        }
        // Drop the cached list first, because a write that reports failure may still have been committed.
        context.account.forget_cached::<Arc<BlockList>>();
        context.write(changes).await?;
        context.account.cache(Arc::new(list));
        Ok(())
    }
}

/// §3.3, §3.4: sends a `<block/>` or `<unblock/>` to the sessions that have requested the block list.
fn push_change(context: &Context<'_>, verb: &str, items: &BTreeSet<String>) {
    let sessions = context.sessions().into_iter().filter(|session| session.slots.get(LIST_REQUESTED_SLOT).is_some());
    let push = Envelope::iq(IqType::Set, &context.random_id(), Some(&element_with_jid_items(verb, items)));
    context.deliver_to_each(&sessions.map(|session| session.key).collect::<Vec<_>>(), push);
}
// ANCHOR_END: answer

#[async_trait]
impl Hook<Rename> for Blocking {
    /// Tells the account's clients of the change that `rename_in_stored_list` makes in the same event.
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        // Only accounts have block lists. For a group or a room, looking for one would read the keys of all
        // its members.
        if !context.routes.is_host(context.account.jid.domain()) {
            return Flow::Continue;
        }
        let list = match BlockList::load(context).await {
            Ok(list) => list,
            Err(error) => return Flow::Reject(error.into()),
        };
        let (old, new): (BTreeSet<_>, BTreeSet<_>) =
            list.items.iter().filter_map(|it| Some((it.clone(), rename.apply(it)?.to_string()))).unzip();
        if !old.is_empty() {
            push_change(context, "block", &new);
            push_change(context, "unblock", &old);
        }
        Flow::Continue
    }
}

fn rename_in_stored_list(rename: &Rename, _: &BareJid, values: &mut StoredValues) {
    if let Some(value) = values.get_mut(STORAGE_KEY) {
        let line = |jid: &str| rename.apply(jid).map_or_else(|| jid.to_owned(), |new| new.to_string()) + "\n";
        let lines = BTreeSet::from_iter(String::from_utf8_lossy(value).lines().map(line));
        *value = String::from_iter(lines).into();
    }
}

fn parse_items(payload: &Element) -> Result<BTreeSet<String>, StanzaError> {
    let parse = |item: &Element| {
        let missing =
            || StanzaError::new(Condition::BadRequest).with_text("Each child must be an item with a jid attribute.");
        if !item.is(NAMESPACE, "item") {
            return Err(missing());
        }
        let jid = item.attribute("jid").ok_or_else(missing)?;
        let jid =
            Jid::parse(jid).map_err(|error| StanzaError::new(Condition::JidMalformed).with_text(error.to_string()))?;
        Ok(jid.to_string())
    };
    payload.children().map(parse).collect()
}

fn element_with_jid_items(name: &str, jids: &BTreeSet<String>) -> Element {
    jids.iter().fold(Element::new(NAMESPACE, name), |parent, jid| {
        parent.with_child(Element::new(NAMESPACE, "item").with("jid", jid))
    })
}

#[cfg(test)]
mod tests {
    use vesta_engine::Timestamp;
    use vesta_engine::testing::{Actor, World};
    use vesta_xmpp::ns;

    use super::*;
    use crate::transcript::{assert_receives, send_chat, take_received_xml};

    const JULIET: &str = "juliet@example.com";
    const TYBALT: &str = "tybalt@example.net";
    const ROOM: &str = "ball@rooms.example.net";

    fn world() -> World {
        let config = crate::Config { blocking: Config { enabled: true, items_max: 3 }, ..Default::default() };
        World::new(crate::enabled_modules(&config, Timestamp::default()))
    }

    fn log_in_both(world: &World) -> [Actor<'_>; 2] {
        [JULIET, TYBALT].map(|account| world.connect_available(&format!("{account}/pc")))
    }

    fn send_list_change(actor: &Actor<'_>, command: &str, jids: &[&str]) {
        let items: String = jids.iter().map(|jid| format!("<item jid='{jid}'/>")).collect();
        actor.sends(&format!("<iq type='set' id='b'><{command} xmlns='{NAMESPACE}'>{items}</{command}></iq>"));
    }

    fn block(world: &World, actor: &Actor<'_>, jid: &str) {
        send_list_change(actor, "block", &[jid]);
        world.forget_received();
    }

    #[test]
    fn list_is_stored_and_pushed_only_to_sessions_that_requested_it() {
        let world = world();
        let [phone, desktop] =
            ["phone", "desktop"].map(|resource| world.connect_available(&format!("{JULIET}/{resource}")));
        let request = format!("<iq type='get' id='g'><blocklist xmlns='{NAMESPACE}'/></iq>");
        desktop.sends(&request);
        assert_receives(&desktop, &["result <blocklist"]);
        send_list_change(&phone, "block", &["Tybalt@Example.NET", "spam.example"]);
        assert_receives(&phone, &["result"]);
        assert_receives(&desktop, &["'set' <block 'tybalt@example.net' 'spam.example'"]);
        send_list_change(&phone, "unblock", &["spam.example"]);
        assert_receives(&desktop, &["'set' <unblock 'spam.example'"]);
        world.forget_caches();
        desktop.sends(&request);
        desktop.receives(&format!(
            "<iq type='result' id='g'><blocklist xmlns='{NAMESPACE}'><item jid='{TYBALT}'/></blocklist></iq>"
        ));
        send_list_change(&desktop, "unblock", &[]);
        world.forget_received();
        desktop.sends(&request);
        desktop.receives(&format!("<iq type='result' id='g'><blocklist xmlns='{NAMESPACE}'/></iq>"));
    }

    #[test]
    fn invalid_or_oversized_request_is_refused_and_changes_nothing() {
        let world = world();
        let [juliet, tybalt] = log_in_both(&world);
        for (jids, condition) in [
            (&[][..], "bad-request"),
            (&[TYBALT, "@"], "jid-malformed"),
            (&[TYBALT, "a", "b", "c"], "policy-violation"),
        ] {
            send_list_change(&juliet, "block", jids);
            assert_receives(&juliet, &[condition]);
        }
        send_chat(&tybalt, JULIET);
        assert_receives(&juliet, &["words"]);
    }

    #[test]
    fn messages_and_iqs_are_refused_both_ways_by_full_jid_bare_jid_and_domain() {
        for item in ["tybalt@example.net/pc", TYBALT, "example.net"] {
            let world = world();
            let [juliet, tybalt] = log_in_both(&world);
            block(&world, &juliet, item);
            world.forget_caches();
            for (sender, to, error) in
                [(tybalt, JULIET, "service-unavailable"), (juliet, TYBALT, "'cancel' not-acceptable blocking:errors")]
            {
                send_chat(&sender, &format!("{to}/pc"));
                sender.sends(&format!("<iq type='get' id='p' to='{to}/pc'><ping xmlns='urn:xmpp:ping'/></iq>"));
                sender.sends(&format!("<iq type='result' id='r' to='{to}/pc'/>"));
                assert_receives(&sender, &[error, error]);
            }
            world.nobody_receives_anything();
        }
    }

    #[test]
    fn own_account_and_server_are_never_blocked() {
        let world = world();
        let [juliet, _] = log_in_both(&world);
        block(&world, &juliet, "example.com");
        juliet.sends("<iq type='get' id='p' to='example.com'><ping xmlns='urn:xmpp:ping'/></iq>");
        send_chat(&juliet, JULIET);
        assert_receives(&juliet, &["result", "words"]);
    }

    #[test]
    fn presence_stops_both_ways_and_returns_after_unblocking() {
        let world = world();
        world.befriend(JULIET, TYBALT);
        let [juliet, tybalt] = log_in_both(&world);
        send_list_change(&juliet, "block", &[TYBALT]);
        assert_receives(&tybalt, &["unavailable juliet@example.com/pc"]);
        assert_receives(&juliet, &["unavailable from='tybalt", "result"]);

        juliet.sends("<presence><show>away</show></presence>");
        tybalt.sends("<presence><show>dnd</show></presence>");
        let probing = world.connect(&format!("{TYBALT}/phone"));
        probing.sends("<presence/>");
        let leaving = world.connect(&format!("{JULIET}/phone"));
        leaving.sends("<presence/>");
        world.forget_caches();
        leaving.disconnects();
        assert!([tybalt, probing].iter().flat_map(take_received_xml).all(|it| !it.contains("juliet")));
        assert!(take_received_xml(&juliet).iter().all(|it| !it.contains("tybalt")));

        send_list_change(&juliet, "unblock", &[TYBALT]);
        assert_receives(&tybalt, &["juliet@example.com/pc away"]);
        assert!(take_received_xml(&juliet).iter().any(|it| it.contains("dnd")));
    }

    #[test]
    fn subscription_requests_are_dropped_even_if_sent_before_the_block() {
        let world = world();
        let [juliet, tybalt] = log_in_both(&world);
        tybalt.sends(&format!("<presence type='subscribe' to='{JULIET}'/>"));
        block(&world, &juliet, "example.net");
        world.connect_available("paris@example.net/pc").sends(&format!("<presence type='subscribe' to='{JULIET}'/>"));
        assert_receives(&juliet, &[]);
        let phone = world.connect(&format!("{JULIET}/phone"));
        phone.sends("<presence/>");
        assert!(take_received_xml(&phone).iter().all(|it| !it.contains("subscribe")));
    }

    #[test]
    fn nothing_blocked_reaches_offline_storage_or_the_archive() {
        let world = world();
        let [juliet, tybalt] = log_in_both(&world);
        block(&world, &juliet, TYBALT);
        send_chat(&juliet, TYBALT);
        juliet.disconnects();
        world.forget_caches();
        send_chat(&tybalt, JULIET);
        assert_receives(&tybalt, &["service-unavailable"]);
        let juliet = world.connect(&format!("{JULIET}/pc"));
        send_list_change(&juliet, "unblock", &[]);
        juliet.sends("<presence/>");
        juliet.sends(&format!("<iq type='set' id='q'><query xmlns='{}'/></iq>", ns::ARCHIVE));
        assert_receives(&juliet, &["result", "<presence", "result <fin"]);
    }

    #[test]
    fn offline_message_from_before_the_block_is_not_delivered() {
        let world = world();
        world.ensure_account(JULIET);
        [TYBALT, "nurse@example.com"]
            .iter()
            .for_each(|sender| send_chat(&world.connect_available(&format!("{sender}/pc")), JULIET));
        let juliet = world.connect(&format!("{JULIET}/pc"));
        block(&world, &juliet, TYBALT);
        juliet.sends("<presence/>");
        assert_receives(&juliet, &["<presence", "nurse words"]);
    }

    #[test]
    fn invitations_and_an_occupants_messages_are_blocked_and_the_user_stays_in_the_room() {
        let world = world();
        let [juliet, tybalt] = log_in_both(&world);
        let join = |actor: &Actor<'_>, nick| {
            actor.sends(&format!("<presence to='{ROOM}/{nick}'><x xmlns='{}'/></presence>", ns::MUC))
        };
        let send_groupchat = |actor: &Actor<'_>, content| {
            actor.sends(&format!("<message type='groupchat' to='{ROOM}'>{content}</message>"))
        };
        let invite = || {
            tybalt.sends(&format!(
                "<message to='{ROOM}'><x xmlns='{}'><invite to='{JULIET}'/></x></message>",
                ns::MUC_USER
            ))
        };
        join(&tybalt, "cat");
        tybalt.sends(&format!(
            "<iq type='set' id='c' to='{ROOM}'><query xmlns='{}'>{}</query></iq>",
            ns::MUC_OWNER,
            "<x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_whois'><value>anyone</value></field></x>"
        ));
        send_groupchat(&tybalt, "<subject>masks</subject>");
        invite();
        assert_receives(&juliet, &["<invite"]);
        block(&world, &juliet, TYBALT);
        invite();
        assert_receives(&juliet, &[]);

        block(&world, &juliet, &format!("{ROOM}/cat"));
        join(&juliet, "dove");
        assert_receives(&juliet, &["<presence dove", "masks"]);
        send_groupchat(&tybalt, "<body>words</body>");
        send_chat(&tybalt, &format!("{ROOM}/dove"));
        assert_receives(&juliet, &[]);
        send_groupchat(&juliet, "<body>peace</body>");
        assert_receives(&juliet, &["groupchat peace"]);
    }
}
