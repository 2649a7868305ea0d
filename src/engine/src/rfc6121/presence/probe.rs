//! Answers presence probes from a contact's server (RFC 6121 §4.3.2).

use vesta_xmpp::{BareJid, Envelope, Flags, Jid, PresenceType, StanzaType};

use super::broadcast::{send_filtered, send_presence_to};
use crate::api::hooks::Context;
use crate::data::ports::Sessions;

/// Answers an authorized probe with the last presence of each available resource. Other senders learn nothing, not even
/// whether the account exists (T14, T31).
pub(crate) async fn answer(context: &mut Context<'_>, probe: &Envelope, sessions: &Sessions) {
    let Some(from) = &probe.from else { return };
    let account = context.account.jid.clone();
    let visible = match context.presence_is_visible_to(from).await {
        Ok(visible) => visible,
        Err(error) => {
            tracing::warn!(%account, %error, "cannot answer a presence probe; check the database");
            return;
        }
    };
    if !visible {
        answer_unauthorized(context, account, probe, from, sessions);
    } else if probe.flags.has(Flags::BULK) {
        answer_group_member(context, from, sessions);
    } else {
        answer_contact(context, account, probe, from, sessions);
    }
}

/// Answers a probe from a sender that may not see the account's presence.
fn answer_unauthorized(context: &Context<'_>, account: BareJid, probe: &Envelope, from: &Jid, sessions: &Sessions) {
    // `MAYBE_APPLIED` marks a retransmitted probe, which may be older than the sender's current subscription state.
    let may_be_stale = probe.flags.has(Flags::MAYBE_APPLIED);
    if !may_be_stale {
        let denial = Envelope::new(StanzaType::Presence(PresenceType::Unsubscribed));
        return send_filtered(context, denial.with_from(account).with_to(from.to_bare()));
    }
    // A retransmitted probe gets no denial, which would cancel a subscription request that its sender has made since.
    // It does get unavailable presence, because a router also probes in place of presence that it could not deliver,
    // such as the unavailable presence that ends a subscription.
    let has_directed_presence =
        sessions.iter().any(|session| session.directed.iter().any(|to| to.bare_str() == from.bare_str()));
    // Unavailable presence would cancel the directed presence that the sender has got. A probe to the members of shared
    // groups (`BULK`) is never answered with unavailable presence.
    if !has_directed_presence && !probe.flags.has(Flags::BULK) {
        let unavailable = Envelope::new(StanzaType::Presence(PresenceType::Unavailable));
        send_filtered(context, unavailable.with_from(account).with_to(from.clone()));
    }
}

/// Answers a probe that went to the members of shared groups, which the flag `BULK` marks. Unavailable resources send
/// no answer.
fn answer_group_member(context: &Context<'_>, from: &Jid, sessions: &Sessions) {
    for available in sessions.iter().filter_map(|session| session.available.as_ref()) {
        let stanza = Envelope { flags: available.stanza.flags | Flags::BULK, ..Envelope::clone(&available.stanza) };
        send_filtered(context, stanza.with_to(from.clone()));
    }
}

/// Answers with the presence of the probed resource, or of all resources if the probe went to the bare JID. Sends
/// unavailable presence if there is none.
fn answer_contact(context: &Context<'_>, account: BareJid, probe: &Envelope, from: &Jid, sessions: &Sessions) {
    let was_sent = match probe.to.as_ref().and_then(Jid::resource) {
        None => send_presence_to(context, from),
        Some(resource) => {
            let probed = sessions.iter().find(|session| session.jid.resource() == resource);
            let available = probed.and_then(|session| session.available.as_ref());
            if let Some(available) = available {
                send_filtered(context, (*available.stanza).clone().with_to(from.clone()));
            }
            available.is_some()
        }
    };
    if !was_sent {
        let unavailable = Envelope::new(StanzaType::Presence(PresenceType::Unavailable));
        let sender = probe.to.clone().unwrap_or_else(|| account.into());
        send_filtered(context, unavailable.with_from(sender).with_to(from.clone()));
    }
}
