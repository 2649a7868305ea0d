//! Encodes the internal `interest` signal, which tells a contact's shard the PEP nodes whose last items a session
//! wants.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use vesta_xmpp::Element;

use crate::entity::parse_stored_xml;

pub(super) fn encode<'a>(nodes: impl IntoIterator<Item = &'a String>) -> Bytes {
    Element::new("", "nodes")
        .with_children(nodes.into_iter().map(|node| Element::new("", "node").with("name", node)))
        .to_bytes("")
}

type NodeNames = Arc<[String]>;

/// Decodes the node lists in `interest` signals, and caches the latest, because a session that logs in sends the same
/// list to all its contacts.
#[derive(Default)]
pub(super) struct Decoder(Mutex<Option<Decoded>>);

/// The body of a signal, with the node names in it.
struct Decoded {
    body: Vec<u8>,
    names: NodeNames,
}

impl Decoder {
    pub(super) fn decode(&self, body: &Bytes) -> Option<NodeNames> {
        let latest = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = latest().as_ref().filter(|cached| cached.body == *body) {
            return Some(cached.names.clone());
        }
        let nodes = parse_stored_xml(body).ok()?;
        let names: NodeNames = nodes.children().filter_map(|node| node.attribute("name")).map(String::from).collect();
        *latest() = Some(Decoded { body: body.to_vec(), names: names.clone() });
        Some(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_body_decodes_to_its_own_nodes() {
        let decoder = Decoder::default();
        for name in ["a", "a", "b&'", "a"] {
            let names = [name.to_owned()];
            assert_eq!(decoder.decode(&encode(&names)).as_deref(), Some(&names[..]));
        }
    }
}
