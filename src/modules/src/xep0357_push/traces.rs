//! Remembers the traces of an account's newest messages, for notifications that are sent later: after the rate limit,
//! or when a client has not acknowledged a message.

use std::collections::VecDeque;

use vesta_engine::Account;
use vesta_telemetry::{Trace, current_trace};
use vesta_xmpp::Envelope;

use super::summary::ID_BYTES_MAX;

const TRACES_MAX: usize = 32;

/// The traces with their messages' ids, newest first. They exist only in the account's cache.
#[derive(Default)]
struct Traces(VecDeque<(String, Trace)>);

/// Records the current trace as the message's, if a provider would get its header.
pub(super) fn record(account: &mut Account, message: &Envelope) {
    let trace = current_trace();
    if trace.to_parent().is_none() {
        return;
    }
    let Some(id) = message.id.as_deref().filter(|id| id.len() <= ID_BYTES_MAX) else { return };
    let Traces(mut traces) = account.take_cached().unwrap_or_default();
    traces.truncate(TRACES_MAX - 1);
    traces.push_front((id.to_owned(), trace));
    let bytes = traces.iter().map(|(id, _)| size_of::<(String, Trace)>() + id.len()).sum();
    account.cache_sized(Traces(traces), bytes);
}

/// The trace that a notification of this message continues: the current one, or else the recorded one.
pub(super) fn of_message(account: &Account, id: Option<&str>) -> Trace {
    let current = current_trace();
    if current.is_some() {
        return current;
    }
    let mut recorded = account.cached::<Traces>().into_iter().flat_map(|traces| &traces.0);
    recorded.find(|(recorded_id, _)| Some(recorded_id.as_str()) == id).map_or(current, |(_, trace)| *trace)
}
