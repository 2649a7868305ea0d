//! Finds the blocks, rules and limits that apply to a message between two addresses now.

use schemars::JsonSchema;
use serde::Serialize;
use vesta_engine::extension::Obstacle;
use vesta_engine::{DomainKind, Store};
use vesta_modules::xep0045_muc::administration as rooms;
use vesta_modules::xep0357_push::count_enabled_devices;
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::{BareJid, Envelope, Jid};

use super::wording;
use crate::command_registry::Call;
use crate::error::{Notice, Result};
use crate::services::delivery_check::{AccountState, CheckDelivery, UnackedMessage};
use crate::services::routers::local::PeerReport;
use crate::services::routers::requests::Request;
use crate::services::routers::undelivered::Refusal;
use crate::types::Address;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    /// A message would not arrive.
    Blocking,
    /// A message may not arrive, or not yet.
    Warning,
    Info,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// A guard or rule, such as `module:blocking` or `rule:spam`, or a state, such as `recipient-offline`.
    cause: String,
    explanation: Notice,
}

impl Severity {
    fn of(self, cause: impl Into<String>, explanation: Notice) -> Finding {
        Finding { severity: self, cause: cause.into(), explanation }
    }
}

impl Finding {
    pub(super) fn incomplete_search() -> Self {
        let text =
            notice!("finding-search-incomplete", "The search has stopped before the oldest message. Give a time.");
        Severity::Warning.of("search-incomplete", text)
    }

    pub(super) fn silent_routers(count: usize) -> Self {
        let text = notice!(
            "finding-silent-routers",
            "Stopped messages may be missing here. Routers that did not answer: {count}.",
            count
        );
        Severity::Warning.of("router-silent", text)
    }

    pub(super) fn forgotten_refusals() -> Self {
        let text = notice!(
            "finding-forgotten-refusals",
            "Many of the sender's messages were stopped, and only the newest are remembered. Search the log."
        );
        Severity::Warning.of("stopped-messages-forgotten", text)
    }

    pub(super) fn mistyped_recipient(address: &str) -> Self {
        let text = notice!("finding-mistyped", "The sender has written to {address}, which does not exist.", address);
        Severity::Warning.of("mistyped-recipient", text)
    }

    pub(super) fn more_messages() -> Self {
        let text = notice!("finding-more-messages", "There are more messages than these. Give a time or an id.");
        Severity::Info.of("more-messages", text)
    }

    pub(super) fn no_message() -> Self {
        let text = notice!(
            "finding-no-message",
            "No such message is known. It was not archived, or has not reached the server. Search the log."
        );
        Severity::Warning.of("no-message", text)
    }
}

/// The findings in the order of a message's path, and the sender's messages that the recipient's sessions hold.
pub(super) async fn between(call: &Call, sender: &Jid, recipient: &Jid) -> Result<(Vec<Finding>, Vec<UnackedMessage>)> {
    let engine = call.router.engine().clone();
    let recipient_kind = engine.routes().kind(recipient.domain());
    let request = |is_inbound| CheckDelivery {
        sender: Address(sender.clone()),
        recipient: Address(recipient.clone()),
        is_to_room: recipient_kind == Some(DomainKind::Service),
        is_inbound,
    };
    let message = request(false).sample_message();
    let mut findings = Vec::from_iter(suspensions(call, [sender, recipient]));
    if let Some(inspector) = &engine.settings().inspector {
        findings.extend(inspector.obstacles(&message).iter().map(describe_obstacle));
    }

    if engine.routes().is_host(sender.domain()) && exists(call, sender, &mut findings).await? {
        let state = call.to_module_call().send_json(&sender.to_bare(), request(false)).await?;
        findings.extend(state.refusal.map(|refusal| {
            let rest = wording::reason(&refusal);
            blocked_by(
                &refusal,
                notice!("finding-sender-guard", "The sender's side stops messages. Cause: {rest}.", rest),
            )
        }));
    }
    let mut unacked = Vec::new();
    match recipient_kind {
        Some(DomainKind::Host) if exists(call, recipient, &mut findings).await? => {
            let state = call.to_module_call().send_json(&recipient.to_bare(), request(true)).await?;
            findings.extend(describe_recipient(&state));
            findings.extend(describe_push(call, &recipient.to_bare(), &state).await?);
            unacked = state.unacked;
        }
        Some(DomainKind::Service) if exists(call, recipient, &mut findings).await? => {
            findings.extend(describe_room(call, sender, &recipient.to_bare()).await?);
        }
        Some(DomainKind::Host | DomainKind::Service) => {}
        _ => findings.extend(describe_route(call, &message, recipient.domain()).await?),
    }
    if engine.routes().kind(sender.domain()).is_none() {
        findings.push(no_route(sender.domain()));
    }
    if findings.iter().all(|finding| finding.severity == Severity::Info) {
        let text = notice!("finding-no-obstacle", "No block, rule or limit applies between the two now.");
        findings.insert(0, Severity::Info.of("no-obstacle", text));
    }
    Ok((findings, unacked))
}

fn suspensions(call: &Call, addresses: [&Jid; 2]) -> Option<Finding> {
    let domain = addresses.iter().filter_map(|it| call.host_of(it.domain())).find(|host| call.is_suspended(host))?;
    let text = notice!("finding-domain-suspended", "The domain {domain} is suspended.", domain);
    Some(Severity::Blocking.of("domain-suspended", text))
}

/// Whether a local account or room exists. Adds a finding if it does not, or if it is locked.
async fn exists(call: &Call, address: &Jid, findings: &mut Vec<Finding>) -> Result<bool> {
    let address = address.to_bare();
    // A domain itself is no account, and has no guards of its own.
    if address.local().is_none() {
        return Ok(false);
    }
    let exists = call.store.account_exists(&address).await?;
    if !exists {
        let text = notice!("finding-no-such-address", "{address} does not exist. Check its spelling.", address);
        let is_account = call.router.engine().routes().is_host(address.domain());
        findings.push(Severity::Blocking.of(if is_account { "no-such-account" } else { "no-such-room" }, text));
    } else if call.store.is_locked(&address).await? {
        let text = notice!("finding-locked", "{address} is locked, and cannot log in.", address);
        findings.push(Severity::Warning.of("account-locked", text));
    }
    Ok(exists)
}

/// Says why a room would refuse the sender's message.
async fn describe_room(call: &Call, sender: &Jid, room: &BareJid) -> Result<Option<Finding>> {
    let call = call.to_module_call();
    // Other services, such as pubsub, have entities too.
    if rooms::check_room(&call, room).is_err() {
        return Ok(None);
    }
    if rooms::affiliations_of(&call, room).await?.get(sender.bare_str()) == Some(&Affiliation::Outcast) {
        let text = notice!("finding-banned", "The sender is banned from this room.");
        return Ok(Some(Severity::Blocking.of("room-ban", text)));
    }
    Ok(match rooms::role_of(&call, room, &sender.to_bare()).await? {
        Role::Visitor => {
            let text = notice!("finding-no-voice", "The sender is a visitor in this room, and may not write.");
            Some(Severity::Blocking.of("room-voice", text))
        }
        Role::None => {
            let text = notice!(
                "finding-not-in-room",
                "The sender is not in this room. Only occupants and subscribers may write."
            );
            Some(Severity::Warning.of("not-in-room", text))
        }
        _ => None,
    })
}

fn describe_obstacle(obstacle: &Obstacle) -> Finding {
    let cause = obstacle.cause.to_string();
    let rest = wording::cause(&cause);
    if obstacle.is_certain {
        Severity::Blocking.of(cause, notice!("finding-rule-certain", "Every message is stopped. Cause: {rest}.", rest))
    } else {
        let text =
            notice!("finding-rule-possible", "A message may be stopped, depending on its text. Cause: {rest}.", rest);
        Severity::Warning.of(cause, text)
    }
}

fn blocked_by(refusal: &Refusal, explanation: Notice) -> Finding {
    Severity::Blocking.of(refusal.cause.clone().unwrap_or_default(), explanation)
}

fn describe_recipient(state: &AccountState) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(refusal) = &state.refusal {
        let rest = wording::reason(refusal);
        let text = notice!("finding-recipient-guard", "The recipient's side stops messages. Cause: {rest}.", rest);
        findings.push(blocked_by(refusal, text));
    }
    if state.receiving_sessions > 0 {
        findings.push(Severity::Info.of("recipient-online", notice!("finding-online", "The recipient is online.")));
        return findings;
    }
    if state.detached_sessions > 0 {
        let text = notice!(
            "finding-detached",
            "The recipient's client has lost its connection. Messages wait until it resumes its session."
        );
        findings.push(Severity::Info.of("recipient-detached", text));
        return findings;
    }
    findings.push(if state.sessions > 0 {
        let text = notice!(
            "finding-unavailable",
            "The recipient is connected, but has sent no presence or has a negative priority. Messages wait."
        );
        Severity::Warning.of("recipient-unavailable", text)
    } else {
        Severity::Info.of("recipient-offline", notice!("finding-offline", "The recipient is offline."))
    });
    findings.extend(describe_offline_storage(state));
    findings
}

/// Says whether a message would wake one of the recipient's devices.
async fn describe_push(call: &Call, recipient: &BareJid, state: &AccountState) -> Result<Option<Finding>> {
    let count = if state.has_push_module { count_enabled_devices(&*call.store, recipient).await? } else { 0 };
    if count > 0 {
        let text = notice!(
            "finding-push-devices",
            "Devices with push notifications: {count}. Their app server or provider may still refuse a notification.",
            count
        );
        return Ok(Some(Severity::Info.of("push-enabled", text)));
    }
    let text = notice!("finding-no-push", "None of the recipient's devices gets push notifications.");
    Ok((state.receiving_sessions == 0).then(|| Severity::Info.of("no-push-device", text)))
}

fn describe_offline_storage(state: &AccountState) -> Option<Finding> {
    let Some(limit) = state.offline_messages_max else {
        let text = notice!(
            "finding-offline-disabled",
            "The module offline is disabled, so no message waits for the recipient."
        );
        return Some(Severity::Warning.of("offline-storage-disabled", text));
    };
    if state.offline_messages < limit {
        return None;
    }
    let text = notice!(
        "finding-offline-full",
        "The recipient's offline storage is at its limit of {limit} messages. Each sender can add only a few more.",
        limit
    );
    Some(Severity::Warning.of("offline-storage-full", text))
}

fn no_route(domain: &str) -> Finding {
    let text =
        notice!("finding-no-route", "{domain} is not served here, and federation with it is off or denied.", domain);
    Severity::Blocking.of("no-route", text)
}

/// Describes what keeps `message` from reaching another server or a component.
async fn describe_route(call: &Call, message: &Envelope, domain: &str) -> Result<Option<Finding>> {
    let Some(queue) = call.router.engine().recipient(message) else { return Ok(Some(no_route(domain))) };
    let reports = call.query_all_routers::<Vec<PeerReport>>(Request::Peers { dial: None }).await?;
    let mut peers = reports.into_iter().flatten().map(|report| report.into_peer_and_steps().0);
    let failing = peers.find(|it| it.peer == domain && it.local.as_deref() == queue.local() && it.status == "failing");
    Ok(failing.map(|peer| {
        let text = if peer.description.to_string().is_empty() {
            notice!("finding-peer-disconnected", "{domain} is not connected.", domain)
        } else {
            notice!(
                "finding-peer-failing",
                "{domain} cannot be reached. Last attempt: {rest}",
                domain,
                rest = peer.description
            )
        };
        Severity::Warning.of("peer-failing", text)
    }))
}
