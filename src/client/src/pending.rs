//! Matches responses to outstanding IQ requests.

use std::collections::HashMap;

use tokio::sync::oneshot;
use vesta_xmpp::payload::archive::ArchiveResult;
use vesta_xmpp::{Envelope, FullJid, Jid};

use crate::Error;

/// The maximum number of requests that may wait for a response at once.
pub const PENDING_REQUESTS_MAX: usize = 1024;

/// Outstanding IQ requests by id. Only a response from the request's recipient is accepted (threat T23).
#[derive(Default)]
pub(crate) struct PendingRequests {
    requests: HashMap<Box<str>, Request>,
}

struct Request {
    to: Option<Jid>,
    /// The archive results received before the response, at most `results_max`.
    results: Vec<ArchiveResult>,
    results_max: usize,
    response_sender: ResponseSender,
}

/// A response with its archive results.
#[derive(Debug)]
pub(crate) struct IqResponse {
    /// The IQ response.
    pub iq: Envelope,
    /// The archive results that preceded the response.
    pub results: Vec<ArchiveResult>,
}

/// The channel that delivers a response to the waiting caller.
pub(crate) type ResponseSender = oneshot::Sender<Result<IqResponse, Error>>;

impl PendingRequests {
    /// Registers a request. If too many are outstanding, sends the caller an error and returns `false`.
    pub(crate) fn add(&mut self, iq: &Envelope, results_max: usize, response_sender: ResponseSender) -> bool {
        if self.requests.len() >= PENDING_REQUESTS_MAX {
            self.remove_cancelled();
        }
        if self.requests.len() >= PENDING_REQUESTS_MAX {
            let _ = response_sender.send(Err(Error::TooManyRequests));
            return false;
        }
        let request = Request { to: iq.to.clone(), results: Vec::new(), results_max, response_sender };
        self.requests.insert(iq.id.clone().unwrap_or_default(), request);
        true
    }

    /// Passes a response to the waiting caller. Drops a response that is unsolicited or from the wrong sender.
    pub(crate) fn resolve(&mut self, answer: Envelope, own_jid: &FullJid) {
        let Some(id) = answer.id.clone() else { return };
        let from = answer.from.as_ref();
        let expected =
            self.requests.get(&id).is_some_and(|request| is_from_recipient(request.to.as_ref(), from, own_jid));
        if !expected {
            tracing::debug!(id = &*id, "dropping an unsolicited IQ response");
            return;
        }
        if let Some(request) = self.requests.remove(&id) {
            // The caller may have stopped waiting.
            let _ = request.response_sender.send(Ok(IqResponse { iq: answer, results: request.results }));
        }
    }

    /// Adds an archive result to its request. Returns `false` if it is unsolicited, from the wrong sender, or over the
    /// request's limit.
    pub(crate) fn collect_archive_result(
        &mut self,
        from: Option<&Jid>,
        result: ArchiveResult,
        own_jid: &FullJid,
    ) -> bool {
        let request = result.query_id.as_deref().and_then(|id| self.requests.get_mut(id));
        let Some(request) = request.filter(|request| is_from_recipient(request.to.as_ref(), from, own_jid)) else {
            return false;
        };
        let has_capacity = request.results.len() < request.results_max;
        if has_capacity {
            request.results.push(result);
        }
        has_capacity
    }

    /// Whether any caller is still waiting for a response.
    pub(crate) fn has_waiters(&mut self) -> bool {
        self.remove_cancelled();
        !self.requests.is_empty()
    }

    fn remove_cancelled(&mut self) {
        self.requests.retain(|_, request| !request.response_sender.is_closed());
    }
}

/// Whether a response comes from the request's recipient. A request without `to` goes to the client's own account (RFC
/// 6120 §10.3.3). The server may answer that from the bare JID, the full JID or its domain, or without `from`.
fn is_from_recipient(to: Option<&Jid>, from: Option<&Jid>, own_jid: &FullJid) -> bool {
    let to_account = to.is_none_or(|to| to.as_str() == own_jid.bare_str());
    match from {
        None => to_account,
        Some(from) if to_account => {
            from == &**own_jid
                || from.as_str() == own_jid.bare_str()
                || (from.is_domain() && from.domain() == own_jid.domain())
        }
        Some(from) => Some(from) == to,
    }
}

/// The former name of [`PENDING_REQUESTS_MAX`].
#[deprecated(note = "renamed to `PENDING_REQUESTS_MAX`")]
pub const PENDING_MAX: usize = PENDING_REQUESTS_MAX;

#[cfg(test)]
mod tests {
    use vesta_xmpp::IqType;

    use super::*;

    fn own_jid() -> FullJid {
        FullJid::parse("juliet@capulet.example/balcony").expect("a JID")
    }

    fn answer(from: Option<&str>) -> Envelope {
        let mut answer = Envelope::iq(IqType::Result, "1", None);
        answer.from = from.map(|from| Jid::parse(from).expect("a JID"));
        answer
    }

    /// Whether a response from `from` is accepted for a request to `to` (threat T23).
    fn is_response_accepted(to: Option<&str>, from: Option<&str>) -> bool {
        let (reply, mut received) = oneshot::channel();
        let mut pending = PendingRequests::default();
        let mut request = Envelope::iq(IqType::Get, "1", None);
        request.to = to.map(|to| Jid::parse(to).expect("a JID"));
        assert!(pending.add(&request, 0, reply));
        pending.resolve(answer(from), &own_jid());
        received.try_recv().is_ok()
    }

    #[test]
    fn iq_response_is_accepted_only_from_the_request_recipient() {
        let cases = [
            (None, None, true),
            (None, Some("juliet@capulet.example"), true),
            (None, Some("juliet@capulet.example/balcony"), true),
            (None, Some("capulet.example"), true),
            (None, Some("romeo@montague.example"), false),
            (None, Some("juliet@capulet.example/chamber"), false),
            (Some("juliet@capulet.example"), None, true),
            (Some("capulet.example"), Some("capulet.example"), true),
            (Some("capulet.example"), None, false),
            (Some("romeo@montague.example/garden"), Some("romeo@montague.example/garden"), true),
            (Some("romeo@montague.example/garden"), Some("romeo@montague.example"), false),
            (Some("romeo@montague.example"), Some("mercutio@montague.example"), false),
            (Some("romeo@montague.example"), None, false),
        ];
        for (to, from, expected) in cases {
            assert_eq!(is_response_accepted(to, from), expected, "asked {to:?}, answered by {from:?}");
        }
    }

    #[test]
    fn cancelled_requests_free_their_pending_slots() {
        let mut pending = PendingRequests::default();
        for number in 0..PENDING_REQUESTS_MAX {
            let request = Envelope::iq(IqType::Get, &number.to_string(), None);
            assert!(pending.add(&request, 0, oneshot::channel().0));
        }
        let (reply, _received) = oneshot::channel();
        assert!(pending.add(&Envelope::iq(IqType::Get, "new", None), 0, reply));
        assert!(pending.has_waiters());
    }
}
