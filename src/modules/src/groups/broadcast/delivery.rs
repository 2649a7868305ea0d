//! Delivers a broadcast in batches, and stores its progress, so that a job can complete it after a failover or a
//! restart.
//!
//! Each copy is [submitted](vesta_engine::submission) in the sender's name, so it is filtered, stored and pushed like a
//! direct message. It is submitted under an id that is unique to the broadcast and the member, so the recipients of a
//! repeated batch deduplicate it. It is delivered with the sender's id, so that a retraction or a correction finds it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use vesta_engine::extension::Decision;
use vesta_engine::hooks::{Context, IqAnswer};
use vesta_engine::roster::Audience;
use vesta_engine::shard_request::{Encoded, ShardRequest, Text};
use vesta_engine::store::Change;
use vesta_engine::submission::{DELIVERED_ID_ATTRIBUTE, ID_PREFIX, Step, parse_refusal, to_text};
use vesta_engine::{DeliveryClass, StoreError};
use vesta_management::{CommandContext, Declarations, coded};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use crate::catalog::successor;
use crate::entity::{decode_stored, hash_name, stored_values};
use crate::groups::requests::NAMESPACE;
use crate::groups::stored::read_member_page;

/// The key of a [`Progress`]. The entity `GROUP@broadcast.HOST` stores it, and exists in the store only while a
/// broadcast is in progress.
const PROGRESS_KEY: &str = "broadcast";
/// The number of copies that are delivered at once.
const BATCH_SIZE: usize = 128;
/// A broadcast without progress for this long is resumed.
const RESUME_INTERVAL: Duration = Duration::from_secs(5);
/// After this many failed batches, an unreachable member no longer holds up the others.
const FAILURES_MAX: u64 = 30;

vesta_engine::encoded! {
    pub(super) in NAMESPACE;
    /// `last` is the last member of the last complete batch.
    Progress = "broadcast" {
        group: BareJid = "group", sender: BareJid = "sender", id: String = "id", last: String = "last", missed: u64 = "missed",
        failures: u64 = "failures", saved_at: u64 = "saved", message: String = Text,
    }
    HasMore = "more" {}
}

/// What became of one member's copy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Delivered,
    /// A filter or the member has refused the copy, or there is no route.
    Missed,
    /// The member's router has not answered.
    Unknown,
}

/// Delivers the next batch.
struct Resume;

impl ShardRequest for Resume {
    type Response = Option<HasMore>;

    fn to_iq(&self) -> (bool, Element) {
        let is_set = true;
        (is_set, Element::new(NAMESPACE, "resume"))
    }
}

pub(super) fn declare(it: &mut Declarations) {
    it.define_job("broadcast", RESUME_INTERVAL, resume_interrupted);
}

/// The job that completes the broadcasts which have stopped making progress.
async fn resume_interrupted(call: CommandContext, host: BareJid) -> coded::Result<()> {
    for service in call.services_of("broadcast", host.as_str())? {
        for (entity, value) in stored_values(call.database(), service.as_str(), PROGRESS_KEY).await? {
            let now = call.now().0;
            let progress = decode_stored::<Progress>(&value)?;
            let idle = Duration::from_millis(now.abs_diff(progress.saved_at));
            let mut should_resume = idle > RESUME_INTERVAL;
            while should_resume {
                // Each request delivers one batch, and its response says whether there are more.
                should_resume = call.request(&entity, Resume).await?.is_some();
            }
        }
    }
    Ok(())
}

/// Answers `Resume`: delivers one batch, and responds with `HasMore` unless the broadcast has ended.
pub(super) async fn resume(context: &mut Context<'_>) -> IqAnswer {
    let Some(mut progress) = Progress::load(context).await? else { return Ok(None) };
    let has_more = progress.advance(context).await?;
    Ok(has_more.then(|| HasMore {}.encode()))
}

/// Sends a message to a group, or without one, to everybody who is online.
pub(super) async fn start(
    context: &mut Context<'_>,
    group: Option<BareJid>,
    sender: BareJid,
    original: &Envelope,
) -> Result<(), StanzaError> {
    // A headline is not stored, so it reaches only those who are online. A `groupchat` message to a bare JID would
    // bounce, so it becomes a chat message.
    let kind = if group.is_none() {
        StanzaType::Message(MessageType::Headline)
    } else if original.kind == StanzaType::Message(MessageType::Groupchat) {
        StanzaType::Message(MessageType::Chat)
    } else {
        original.kind
    };
    let mut message = Envelope { kind, ..original.clone().with_from(sender.clone()) };
    // Requests for receipts and markers are removed, because each member would answer them.
    message
        .remove_children(|namespace, _| [ns::RECEIPTS, ns::MARKERS].contains(&namespace))
        .map_err(|_| Condition::BadRequest)?;
    let Some(group) = group else {
        let everybody = Audience { domain: Some(context.host.domain.clone()), ..Audience::default() };
        return Ok(context.fan_out_to_audience(Envelope { to: None, ..message }, &everybody).await?);
    };
    let id = context.stanza_key();
    // An address stores the progress of only one broadcast, so an earlier one must finish first.
    if let Some(mut earlier) = Progress::load(context).await? {
        let is_complete = earlier.run(context).await;
        let is_retransmission = earlier.id == id;
        if is_retransmission {
            return Ok(());
        } else if !is_complete {
            return Err(StanzaError::new(Condition::ResourceConstraint)
                .with_text("An earlier message to this group is still being delivered."));
        }
    }
    let mut progress = Progress {
        group,
        sender,
        id,
        last: String::new(),
        missed: 0,
        failures: 0,
        saved_at: 0,
        message: to_text(&message),
    };
    context.create_entity().await?;
    progress.save(context).await?;
    progress.run(context).await;
    Ok(())
}

impl Progress {
    async fn load(context: &Context<'_>) -> Result<Option<Self>, StoreError> {
        context.wait_for_fence().await?;
        context.store().data(&context.account.jid, PROGRESS_KEY).await?.map(|it| decode_stored(&it)).transpose()
    }

    async fn save(&mut self, context: &Context<'_>) -> Result<(), StoreError> {
        self.saved_at = context.now().0;
        context.write(vec![Change::DataPut { key: PROGRESS_KEY.into(), value: self.encode().to_bytes("") }]).await
    }

    /// Delivers all remaining batches. Returns `false` if that is left to the job.
    async fn run(&mut self, context: &mut Context<'_>) -> bool {
        loop {
            match self.advance(context).await {
                Ok(true) => {}
                Ok(false) => return true,
                Err(error) => {
                    tracing::warn!(to = %context.account.jid, %error, "a broadcast is interrupted; it resumes by itself");
                    return false;
                }
            }
        }
    }

    /// Delivers one batch, or ends the broadcast. Returns `true` after a batch, and `false` once the broadcast has
    /// ended.
    async fn advance(&mut self, context: &mut Context<'_>) -> Result<bool, StoreError> {
        let store = context.store();
        let members = read_member_page(store, &self.group, &successor(&self.last), BATCH_SIZE).await?;
        let has_sender = store.account_exists(&self.sender).await?;
        // The broadcast ends after the last member, or as soon as the sender's account is gone.
        let last_member = if has_sender { members.last_key_value() } else { None };
        let Some((last, _)) = last_member else {
            self.finish(context).await?;
            return Ok(false);
        };
        let message = Arc::new(
            Envelope::read_standalone(self.message.as_bytes()).map_err(|it| StoreError::Broken(it.to_string()))?,
        );
        let outcomes = join_all(Vec::from_iter(members.keys().map(|it| self.deliver(context, &message, it)))).await;
        if outcomes.contains(&Outcome::Unknown) && self.failures < FAILURES_MAX {
            self.failures += 1;
            self.save(context).await?;
            return Err(StoreError::Unavailable("a member's router has not answered".into()));
        }
        self.missed += outcomes.iter().filter(|it| **it != Outcome::Delivered).count() as u64;
        self.last = last.to_string();
        self.save(context).await?;
        Ok(true)
    }

    /// Removes the stored progress, and tells the sender if some members may lack the message.
    async fn finish(&self, context: &mut Context<'_>) -> Result<(), StoreError> {
        let has_group = context.store().account_exists(&self.group).await?;
        context.remove_entity().await?;
        if !has_group {
            self.tell_sender(
                context,
                "The group was renamed or deleted, so the message may not have reached all members.",
            );
        } else if self.missed > 0 {
            self.tell_sender(context, &format!("The message did not reach {} of the members.", self.missed));
        }
        Ok(())
    }

    /// Sends one member its copy. The sender needs none.
    async fn deliver(&self, context: &Context<'_>, message: &Arc<Envelope>, member: &Jid) -> Outcome {
        if member.as_str() == self.sender.as_str() {
            return Outcome::Delivered;
        }
        if !context.admits(member) || !context.admits_pair(&self.sender, member) {
            return Outcome::Missed;
        }
        let Decision::Pass(message) = context.filter_relayed_stanza(message.clone(), member) else {
            return Outcome::Missed;
        };
        let hash = hash_name(&format!("{} {member}", self.id));
        let submitted_id: Box<str> = [ID_PREFIX, &hash].concat().into();
        let delivered_id = message.id.clone().unwrap_or_else(|| submitted_id.clone());
        let copy = Envelope { id: Some(delivered_id.clone()), to: None, ..Arc::unwrap_or_clone(message) };
        if !context.routes.is_host(member.domain()) {
            context.send(DeliveryClass::Durable, copy, std::slice::from_ref(member));
            // Nothing confirms a copy to another domain, so it counts as delivered if there is a route.
            let has_route = context.domain_kind(member.domain()).is_some();
            return if has_route { Outcome::Delivered } else { Outcome::Missed };
        }
        let submitted = Envelope { id: Some(submitted_id), ..copy.with_to(member.clone()) };
        let request = Step::Deliver.request(&submitted).with(DELIVERED_ID_ATTRIBUTE, &*delivered_id);
        let Ok(response) = context.send_admin_iq(&member.to_bare(), request).await else { return Outcome::Unknown };
        let is_refused = response.is_some_and(|it| parse_refusal(&it).is_some());
        if is_refused { Outcome::Missed } else { Outcome::Delivered }
    }

    fn tell_sender(&self, context: &Context<'_>, text: &str) {
        let mut report = Envelope { flags: Flags::BODY, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
        report.append(&Element::new(ns::CLIENT, "body").with_text(text));
        context.send(
            DeliveryClass::Durable,
            report.with_from(context.account.jid.clone()),
            &[self.sender.clone().into()],
        );
    }
}
