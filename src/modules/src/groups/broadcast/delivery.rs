//! Delivers a broadcast in batches, and stores its progress, so that a job can complete it after a failover or a
//! restart.
//!
//! Each copy is [submitted](vesta_engine::submission) in the sender's name, so it is filtered, stored and pushed like a
//! direct message. It is submitted under an id that is unique to the broadcast and the member, so the recipients of a
//! repeated batch deduplicate it. It is delivered with the sender's id, so that a retraction or a correction finds it.
//!
//! A retraction goes to the members, then to the other local users who have a [copy](super::copies), and then to the
//! remote [former members](former_members).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use vesta_engine::extension::Decision;
use vesta_engine::hooks::{Context, IqAnswer};
use vesta_engine::roster::Audience;
use vesta_engine::shard_request::{Encoded, ShardRequest, Text};
use vesta_engine::store::Change;
use vesta_engine::submission::{DELIVERED_ID_ATTRIBUTE, Step, parse_refusal, to_text};
use vesta_engine::{DeliveryClass, StoreError, retraction};
use vesta_management::{CommandContext, Declarations, coded};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::copies::{Copies, Original, retarget, submitted_id};
use crate::entity::{decode_stored, stored_values};
use crate::groups::former_members;
use crate::groups::membership::{is_member, members_after};
use crate::groups::requests::NAMESPACE;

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
    /// `last` is the last member of the last complete batch. `position` is that of a retraction's next page of the
    /// sender's correspondents.
    Progress = "broadcast" {
        group: BareJid = "group", sender: BareJid = "sender", id: String = "id", last: String = "last", missed: u64 = "missed",
        failures: u64 = "failures", saved_at: u64 = "saved", position: Option<u64> = "position", message: String = Text,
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
    it.define_due_job("broadcast", RESUME_INTERVAL, services_with_broadcasts, resume_interrupted);
}

async fn services_with_broadcasts(call: CommandContext) -> coded::Result<BTreeSet<String>> {
    Ok(call.database().domains_with_value(PROGRESS_KEY).await?)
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
        position: None,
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
        let message = Arc::new(
            Envelope::read_standalone(self.message.as_bytes()).map_err(|it| StoreError::Broken(it.to_string()))?,
        );
        // The broadcast ends as soon as the sender's account is gone.
        if !store.account_exists(&self.sender).await? {
            self.finish(context).await?;
            return Ok(false);
        }
        let target = retraction::parse(&message).map(|(_, target)| target);
        let is_retraction = target.is_some();
        let original = match target {
            Some(target) => Original::find(store, &self.sender, &context.account.jid, target).await?,
            None => None,
        };

        let members = members_after(store, &self.group, &self.last, BATCH_SIZE).await?;
        if let Some(last) = members.last() {
            let deliveries = members.iter().map(|it| self.deliver_to_member(context, &message, original.as_ref(), it));
            let outcomes = try_join_all(Vec::from_iter(deliveries)).await?;
            self.record_batch(context, &outcomes).await?;
            self.last = last.to_string();
        } else if let Some(original) = &original
            && let Some((users, next)) = store.correspondents(&self.sender, self.position.unwrap_or(0)).await?
        {
            let mut outcomes = Vec::new();
            for batch in users.chunks(BATCH_SIZE) {
                let deliveries = batch.iter().map(|it| self.retract_at_former_member(context, &message, original, it));
                outcomes.extend(try_join_all(Vec::from_iter(deliveries)).await?.into_iter().flatten());
            }
            self.record_batch(context, &outcomes).await?;
            self.position = Some(next);
        } else {
            if let Some(original) = &original {
                self.retract_at_remote_former_members(context, &message, original).await?;
            }
            self.finish(context).await?;
            if is_retraction && original.is_none() {
                let text =
                    "The retracted message is not in your archive, so former members of the group may still have it.";
                self.tell_sender(context, text);
            }
            return Ok(false);
        }
        self.save(context).await?;
        Ok(true)
    }

    /// Counts the users that a batch has missed. Fails if the batch must be repeated.
    async fn record_batch(&mut self, context: &Context<'_>, outcomes: &[Outcome]) -> Result<(), StoreError> {
        if outcomes.contains(&Outcome::Unknown) && self.failures < FAILURES_MAX {
            self.failures += 1;
            self.save(context).await?;
            return Err(StoreError::Unavailable("a member's router has not answered".into()));
        }
        self.missed += outcomes.iter().filter(|it| **it != Outcome::Delivered).count() as u64;
        Ok(())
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

    /// Sends one member the message. The sender needs none. `original` is the broadcast that the message retracts.
    async fn deliver_to_member(
        &self,
        context: &Context<'_>,
        message: &Arc<Envelope>,
        original: Option<&Original>,
        member: &Jid,
    ) -> Result<Outcome, StoreError> {
        if member.as_str() == self.sender.as_str() {
            return Ok(Outcome::Delivered);
        }
        if let Some(original) = original
            && context.routes.is_host(member.domain())
            && let Copies::WithOwnIds(ids) = original.copies_of(context.store(), member).await?
        {
            return self.retract_each(context, message, &ids, member).await;
        }
        Ok(self.deliver(context, message, &self.id, member).await)
    }

    /// Sends a retraction to a correspondent of the sender. `None` if that user is a member or has no copy.
    async fn retract_at_former_member(
        &self,
        context: &Context<'_>,
        retraction: &Arc<Envelope>,
        original: &Original,
        user: &BareJid,
    ) -> Result<Option<Outcome>, StoreError> {
        let store = context.store();
        if !context.routes.is_host(user.domain()) || is_member(store, &self.group, user).await? {
            return Ok(None);
        }
        let user = Jid::from(user.clone());
        Ok(match original.copies_of(store, &user).await? {
            Copies::None => None,
            Copies::WithSendersId => Some(self.deliver(context, retraction, &self.id, &user).await),
            Copies::WithOwnIds(ids) => Some(self.retract_each(context, retraction, &ids, &user).await?),
        })
    }

    /// Sends a retraction to the members of other domains who have left the group since the broadcast.
    async fn retract_at_remote_former_members(
        &mut self,
        context: &Context<'_>,
        retraction: &Arc<Envelope>,
        original: &Original,
    ) -> Result<(), StoreError> {
        let mut outcomes = Vec::new();
        for member in former_members::left_since(context.store(), &self.group, original.earliest_delivery()).await? {
            outcomes.push(self.deliver(context, retraction, &self.id, &member).await);
        }
        self.record_batch(context, &outcomes).await
    }

    /// Sends a user one retraction for each of these ids, until one is not delivered.
    async fn retract_each(
        &self,
        context: &Context<'_>,
        retraction: &Envelope,
        ids: &[String],
        user: &Jid,
    ) -> Result<Outcome, StoreError> {
        for id in ids {
            let key = format!("{} {id}", self.id);
            let outcome = self.deliver(context, &retarget(retraction, id)?, &key, user).await;
            if outcome != Outcome::Delivered {
                return Ok(outcome);
            }
        }
        Ok(Outcome::Delivered)
    }

    /// Sends one copy. The recipient deduplicates the copies with the same `key`.
    async fn deliver(&self, context: &Context<'_>, message: &Arc<Envelope>, key: &str, member: &Jid) -> Outcome {
        if !context.admits(member) || !context.admits_pair(&self.sender, member) {
            return Outcome::Missed;
        }
        let Decision::Pass(message) = context.filter_relayed_stanza(message.clone(), member) else {
            return Outcome::Missed;
        };
        let submitted_id: Box<str> = submitted_id(key, member).into();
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
