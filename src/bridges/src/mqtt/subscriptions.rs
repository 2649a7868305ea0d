//! The bridge's subscriptions at the broker. They are requested one at a time, so that even a refusal by disconnect
//! stops only one.
//!
//! A broker may send one copy of a message for each matching subscription, or one for all. Subscription identifiers
//! tell the copies apart. If the broker has none, overlapping filters are merged into one subscription.
//!
//! The broker keeps the bridge's session between connections. The session's *backlog* is the messages that the broker
//! has queued for it. A *leftover* is a subscription in the session that no route needs any more. A `LinkId` is an
//! index into `routes`, and `at` is an index into `Subscriptions::all`.

use super::Version;
use super::broker::{Limits, Reason};
use super::filter::Filter;
use super::leftovers::Leftovers;
use super::packet::Message;
use super::route::{Route, Target};
use crate::link::LinkId;
use crate::status::{Part, Status};

/// After this many lost connections during its SUBSCRIBE, a subscription counts as refused.
const DISCONNECTS_MAX: u32 = 2;
/// The timer ticks before a refused subscription is requested again: after a SUBACK, and after a disconnect.
const RETRY_TICKS: u32 = 1;
const RETRY_TICKS_AFTER_DISCONNECT: u32 = 60;

#[derive(Clone, Copy, PartialEq)]
enum State {
    Wanted,
    Requested,
    Active,
    Refused { ticks_left: u32 },
}

struct Subscription {
    filter: Filter,
    id: u32,
    links: Vec<LinkId>,
    state: State,
    /// The number of connections that were lost during its SUBSCRIBE, since it was last granted.
    disconnects: u32,
    /// Whether every further matching message has a copy for this subscription. That is not yet so while the backlog
    /// has messages that were queued before the subscription was made.
    is_in_effect: bool,
    /// Whether an earlier connection to the same session has made this subscription, and has received its retained
    /// messages.
    is_renewal: bool,
}

impl Subscription {
    fn new(filter: Filter, links: Vec<LinkId>) -> Self {
        let id = filter.subscription_id();
        Self { filter, id, links, state: State::Wanted, disconnects: 0, is_in_effect: false, is_renewal: false }
    }

    fn requires_ack(&self, routes: &[Route]) -> bool {
        self.links.iter().any(|link| routes[*link].requires_ack)
    }

    /// The filters of its routes that a merge has replaced.
    fn replaced_filters<'a>(&self, routes: &'a [Route]) -> impl Iterator<Item = &'a Filter> {
        self.links.iter().filter_map(move |link| routes[*link].filter.as_ref()).filter(move |it| **it != self.filter)
    }

    /// Encodes SUBSCRIBE. The error says which of the broker's limits rules the subscription out.
    fn encode(&self, version: Version, limits: &Limits, routes: &[Route]) -> Result<Vec<u8>, String> {
        if self.filter.has_wildcard() && !limits.has_wildcards {
            return Err("it supports no wildcards; add a route for each topic".into());
        }
        if self.filter.is_shared() && !limits.has_shared_subscriptions {
            return Err("it supports no shared subscriptions; remove the prefix".into());
        }
        let is_acknowledged = limits.has_qos_1 && self.requires_ack(routes);
        let id = limits.has_subscription_ids.then_some(self.id);
        match version.encode_subscribe(&self.filter, is_acknowledged, id, self.is_renewal) {
            Ok(packet) if packet.len() > limits.packet_bytes_max => {
                Err("the filter exceeds its maximum packet size".into())
            }
            packet => packet.map_err(|error| error.to_string()),
        }
    }
}

#[derive(Default)]
pub(super) struct Subscriptions {
    all: Vec<Subscription>,
    /// Whether the broker supports subscription identifiers.
    has_ids: bool,
    pub(super) leftovers: Leftovers,
    /// Whether a QoS 1 message has arrived since the last idle tick, so that the broker may have queued more.
    may_have_backlog: bool,
    /// Whether a retained message has arrived since the last idle tick, so that more may follow.
    may_have_retained_backlog: bool,
}

impl Subscriptions {
    /// Adds the subscription of one route. It absorbs the subscriptions with the same filter, and with `may_merge` also
    /// those whose filters overlap.
    fn add(&mut self, routes: &[Route], link: LinkId, may_merge: bool) {
        let Some(mut filter) = routes[link].filter.clone() else { return };
        let mut links = vec![link];
        while let Some((at, merged)) = self.find_absorbable(&filter, may_merge) {
            links.extend(self.all.remove(at).links);
            filter = merged;
        }
        self.all.push(Subscription::new(filter, links));
    }

    /// The position of the first subscription that `add` absorbs into `filter`, and the filter that covers both.
    fn find_absorbable(&self, filter: &Filter, may_merge: bool) -> Option<(usize, Filter)> {
        for (at, subscription) in self.all.iter().enumerate() {
            let is_mergeable = may_merge || subscription.filter == *filter;
            if is_mergeable && let Some(merged) = subscription.filter.merge(filter) {
                return Some((at, merged));
            }
        }
        None
    }

    /// Marks the subscriptions to be requested again. It builds them from the routes on the first connection, and
    /// whenever the broker's support for subscription identifiers has changed.
    pub(super) fn on_connect(&mut self, status: &Status, routes: &[Route], limits: &Limits, has_session: bool) {
        for subscription in &mut self.all {
            // After a crash, a broker may restore an older state of the session, so each connection subscribes again.
            if subscription.state == State::Active {
                subscription.state = State::Wanted;
                // If the connection ended while retained messages were arriving, the broker must send them again.
                // The same holds for the states of devices, which count as offline since then.
                let has_presence =
                    subscription.links.iter().any(|it| matches!(routes[*it].target, Target::Presence(_)));
                subscription.is_renewal = !self.may_have_retained_backlog && !has_presence;
                if !has_session {
                    let error = "the broker did not keep the session, so messages published during the outage are lost";
                    for link in &subscription.links {
                        status.record_error(Some(*link), error);
                    }
                }
            }
            subscription.is_in_effect &= has_session;
            subscription.is_renewal &= has_session;
        }
        if self.all.is_empty() || self.has_ids != limits.has_subscription_ids {
            *self = Self { has_ids: limits.has_subscription_ids, ..Self::default() };
            let may_merge = !limits.has_subscription_ids;
            for link in 0..routes.len() {
                self.add(routes, link, may_merge);
            }
        }
    }

    fn position(&self, state: State) -> Option<usize> {
        self.all.iter().position(|it| it.state == state)
    }

    /// Whether every subscription has been granted or refused.
    pub(super) fn is_settled(&self) -> bool {
        self.all.iter().all(|it| matches!(it.state, State::Active | State::Refused { .. }))
    }

    /// Returns the next SUBSCRIBE packet, unless one is unanswered.
    pub(super) fn next_request(
        &mut self,
        status: &Status,
        routes: &[Route],
        version: Version,
        limits: &Limits,
    ) -> Option<Vec<u8>> {
        while self.position(State::Requested).is_none() {
            let at = self.position(State::Wanted)?;
            match self.all[at].encode(version, limits, routes) {
                Ok(packet) => {
                    self.all[at].state = State::Requested;
                    return Some(packet);
                }
                Err(cause) => self.refuse(status, routes, at, &cause, RETRY_TICKS),
            }
        }
        None
    }

    /// Returns the next leftover filter to unsubscribe from. UNSUBSCRIBE may discard queued messages, so a filter stays
    /// while a route may depend on it.
    pub(super) fn next_leftover(&mut self) -> Option<&Filter> {
        self.leftovers.next_request(|filter| {
            let depends_on_filter = |subscription: &Subscription| {
                let overlaps = subscription.filter.merge(filter).is_some();
                subscription.filter == *filter || (overlaps && !subscription.is_in_effect)
            };
            !self.all.iter().any(depends_on_filter)
        })
    }

    /// Handles the refusal of the subscription at the position `at`, which is requested again after `ticks_left` ticks.
    fn refuse(&mut self, status: &Status, routes: &[Route], at: usize, cause: &str, ticks_left: u32) {
        // The broker may still allow the filters that were merged, so request them one by one.
        if self.all[at].replaced_filters(routes).next().is_some() {
            let merged = self.all.remove(at);
            for link in merged.links {
                let may_merge = false;
                self.add(routes, link, may_merge);
            }
            return;
        }
        self.all[at].state = State::Refused { ticks_left };
        self.all[at].is_in_effect = false;
        for link in &self.all[at].links {
            status.set_problem(
                Some(*link),
                Part::Remote,
                Some(format!("the broker refuses the subscription: {cause}")),
            );
        }
    }

    /// Handles SUBACK.
    pub(super) fn on_answer(&mut self, status: &Status, routes: &[Route], reason: &Reason) {
        let Some(at) = self.position(State::Requested) else { return };
        if reason.is_failure() {
            return self.refuse(status, routes, at, &reason.to_string(), RETRY_TICKS);
        }
        let subscription = &mut self.all[at];
        subscription.state = State::Active;
        subscription.disconnects = 0;
        // Without identifiers, copies cannot be told apart, so there is no need to wait for the end of the backlog.
        subscription.is_in_effect |= !self.may_have_backlog || !self.has_ids;
        let grants_only_qos_0 = reason.code == 0;
        for link in subscription.links.iter().copied() {
            status.set_problem(Some(link), Part::Remote, None);
            if grants_only_qos_0 && routes[link].requires_ack {
                status.record_error(Some(link), "the broker grants only QoS 0, so an outage loses messages");
            }
        }
        for filter in subscription.replaced_filters(routes) {
            self.leftovers.push(filter.clone());
        }
    }

    /// Handles a lost connection. A broker may refuse a SUBSCRIBE by disconnecting, so the unanswered one counts as
    /// refused after `DISCONNECTS_MAX` such losses. `suspicion` is the connection's error, or `None` if the cause is
    /// known to be an outage.
    pub(super) fn on_disconnect(&mut self, status: &Status, routes: &[Route], suspicion: Option<&str>) {
        self.leftovers.on_disconnect();
        let Some(at) = self.position(State::Requested) else { return };
        self.all[at].state = State::Wanted;
        if suspicion.is_some() {
            self.all[at].disconnects += 1;
        }
        if let Some(cause) = suspicion
            && self.all[at].disconnects >= DISCONNECTS_MAX
        {
            self.refuse(status, routes, at, cause, RETRY_TICKS_AFTER_DISCONNECT);
        }
    }

    pub(super) fn on_tick(&mut self) {
        for subscription in &mut self.all {
            if let State::Refused { ticks_left } = subscription.state {
                subscription.state =
                    if ticks_left > 1 { State::Refused { ticks_left: ticks_left - 1 } } else { State::Wanted };
            }
        }
    }

    /// Handles a timer tick at which all messages are acknowledged. Two such ticks without a message between them end
    /// the backlog.
    pub(super) fn on_idle_tick(&mut self) {
        for subscription in self.all.iter_mut().filter(|it| it.state == State::Active) {
            subscription.is_in_effect |= !self.may_have_backlog;
        }
        self.may_have_backlog = false;
        self.may_have_retained_backlog = false;
    }

    /// Learns from a message which subscriptions the session has.
    pub(super) fn on_message(&mut self, routes: &[Route], message: &Message) {
        if message.retain {
            self.may_have_retained_backlog = true;
            return;
        }
        self.may_have_backlog |= message.id.is_some();
        // The filters of the leftovers that may have caused this message.
        let mut suspects = Vec::new();
        for id in &message.subscription_ids {
            match self.all.iter_mut().find(|it| it.id == *id) {
                // A copy for the subscription shows that the backlog has ended. A QoS 0 message does not show that for
                // a QoS 1 subscription, because it can overtake the backlog.
                Some(it) => it.is_in_effect |= message.id.is_some() || !it.requires_ack(routes),
                None => suspects.extend(self.leftovers.examine(&message.topic, Some(*id))),
            }
        }
        if message.subscription_ids.is_empty() && (self.has_ids || self.is_stale(message)) {
            suspects = self.leftovers.examine(&message.topic, None);
        }
        for filter in suspects {
            self.leftovers.push(filter);
        }
    }

    /// The routes that match the message. The flag is `true` if the route must relay this copy, and `false` if the
    /// route gets another copy, through its own subscription.
    pub(super) fn routes_for(&self, routes: &[Route], message: &Message) -> Vec<(LinkId, bool)> {
        let is_named = |it: &Subscription| message.subscription_ids.contains(&it.id);
        let names_current_subscription = self.all.iter().any(is_named);
        let mut links = Vec::new();
        for subscription in &self.all {
            // MQTT 3.1.1 repeats the retained messages after each SUBSCRIBE, and they would overwrite newer items.
            let is_repetition = message.retain && subscription.is_renewal && !self.has_ids;
            if is_repetition {
                continue;
            }
            // A copy for a filter of an earlier configuration is the only one until the current filter is in effect.
            let is_active = subscription.is_in_effect || (message.id.is_none() && subscription.state == State::Active);
            let is_only_copy = !names_current_subscription && !is_active;
            let is_theirs = message.subscription_ids.is_empty() || is_named(subscription) || is_only_copy;
            let matching = subscription.links.iter().filter(|link| routes[**link].subscribes_to(&message.topic));
            if is_theirs || is_active {
                links.extend(matching.map(|link| (*link, is_theirs)));
            }
        }
        links
    }

    /// Whether the message comes from a subscription that an earlier configuration has left in the session.
    pub(super) fn is_stale(&self, message: &Message) -> bool {
        let ids = &message.subscription_ids;
        !self.all.iter().any(|it| it.filter.matches(&message.topic) && (ids.is_empty() || ids.contains(&it.id)))
    }
}
