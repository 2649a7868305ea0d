//! Keeps a stanza that is too large from ending its recipient's session (P7).

use std::sync::Arc;

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, IqType, StanzaError, StanzaType};

use super::bounce;
use crate::api::hooks::Context;

/// The maximum size of an IQ result's content. A list from a service can be larger than any stanza that the service
/// received.
const RESPONSE_BYTES_MAX: usize = 3 << 20;
/// The longest `id` that a stanza keeps when it loses its content.
const ID_BYTES_MAX: usize = 256;

/// A copy of a stanza with only its addresses, its type and an `id` of reasonable length.
pub(crate) fn without_content(stanza: &Envelope) -> Envelope {
    let id = stanza.id.clone().filter(|id| id.len() <= ID_BYTES_MAX);
    Envelope { from: stanza.from.clone(), to: stanza.to.clone(), id, ..Envelope::new(stanza.kind) }
}

/// Returns the stanza if it fits, or an error stanza in place of an oversized IQ result. Returns `None` if the stanza
/// is refused.
pub(crate) fn enforce_limit(context: &mut Context<'_>, stanza: Arc<Envelope>) -> Option<Arc<Envelope>> {
    let limits = context.limits();
    let Err(error) = limits.check_message_size(&stanza) else { return Some(stanza) };
    // Only an IQ result may exceed the limit, and only by its content. No request can have had a very long id, so no
    // client awaits a response with such an id.
    let attribute_bytes = stanza.content_size() - stanza.content.len();
    let has_plausible_id = attribute_bytes <= limits.stanza_bytes_max / 2;
    if stanza.kind != StanzaType::Iq(IqType::Result) || !has_plausible_id {
        bounce(context, &stanza, &error);
        return None;
    }
    let limit = RESPONSE_BYTES_MAX.max(limits.message_bytes_max());
    // A response to the host itself, such as a block list, reaches no session.
    if stanza.content.len() <= limit || context.account.jid.is_domain() {
        return Some(stanza);
    }
    Some(Arc::new(error_in_place_of(&stanza, limit)))
}

/// The error that the requester gets instead of an IQ result whose content has more than `limit` bytes.
fn error_in_place_of(stanza: &Envelope, limit: usize) -> Envelope {
    let mut content = Vec::new();
    StanzaError::new(Condition::PolicyViolation)
        .with_text(format!("The response has more than {limit} bytes."))
        .write(&mut content);
    let from = stanza.from.clone();
    let to = stanza.to.clone();
    let id = stanza.id.clone();
    Envelope { from, to, id, content: content.into(), ..Envelope::new(StanzaType::Iq(IqType::Error)) }
}

#[cfg(test)]
mod tests {
    use crate::testing::World;

    #[test]
    fn large_iq_result_is_delivered_and_oversized_one_becomes_an_error() {
        let world = World::new(Vec::new());
        world.add_remote_domain("capulet.example");
        let romeo = world.connect_available("romeo@example.net/orchard");
        let outcomes = [2 << 20, 4 << 20].map(|bytes| {
            let list = format!("<list xmlns='urn:example'>{}</list>", "x".repeat(bytes));
            world.remote_sends(&format!(
                "<iq from='capulet.example' to='romeo@example.net/orchard' type='result' id='1'>{list}</iq>"
            ));
            romeo.take_received().expect("a response").kind.attribute()
        });
        assert_eq!(outcomes, [Some("result"), Some("error")]);
    }
}
