//! Reads and writes `<scram-credentials/>` (XEP-0227 §4.2.1).

use vesta_engine::store::Verifier;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{Hash, Mechanism, decode_base64, encode_base64};
use vesta_xmpp::{Element, Secret};

use super::NS_VESTA;
use crate::xml::SkipReason;

pub(super) const NS_PIE_SCRAM: &str = "urn:xmpp:pie:0#scram";
/// The maximum SCRAM iteration count. With more, each wrong PLAIN password would keep a core busy for seconds.
pub(crate) const ITERATIONS_MAX: u32 = 1_000_000;

/// Builds a `<scram-credentials/>` element. With `encodes_twice`, values are base64-encoded twice, as ejabberd 23.01
/// expects.
pub(super) fn to_element(hash: Hash, verifier: &Verifier, encodes_twice: bool) -> Element {
    let encode = |bytes: &[u8]| {
        if encodes_twice { encode_base64(encode_base64(bytes).as_bytes()) } else { encode_base64(bytes) }
    };
    let field = |name, text: String| Element::new(NS_PIE_SCRAM, name).with_text(text);
    let alternative = |keys: &Keys| {
        let element = Element::new(NS_VESTA, "alternative").with("stored-key", encode_base64(keys.stored_key.expose()));
        element.with("server-key", encode_base64(keys.server_key.expose()))
    };
    Element::new(NS_PIE_SCRAM, "scram-credentials")
        .with("mechanism", Mechanism::Scram { hash, plus: false }.name())
        .with_child(field("iter-count", verifier.iterations.to_string()))
        .with_child(field("salt", encode(&verifier.salt)))
        .with_child(field("server-key", encode(verifier.server_key.expose())))
        .with_child(field("stored-key", encode(verifier.stored_key.expose())))
        .with_children(verifier.alternatives.iter().map(alternative))
}

/// Parses a `<scram-credentials/>` element, with the alternative keys that Vesta's export adds.
pub(super) fn from_element(element: &Element) -> Result<(Hash, Verifier), SkipReason> {
    let mechanism = element.attribute("mechanism").unwrap_or_default();
    let Some(Mechanism::Scram { hash, .. }) = Mechanism::from_name(mechanism) else {
        return Err(format!("the mechanism {mechanism:?} is not supported"));
    };
    let field = |name: &str| element.child(NS_PIE_SCRAM, name).map(Element::text).unwrap_or_default();
    let iterations = field("iter-count");
    let salt = field("salt");
    let stored = field("stored-key");
    let server = field("server-key");
    let mut verifier = parse_verifier(hash, &iterations, [&salt, &stored, &server])?;
    for keys in element.children().filter(|child| child.is(NS_VESTA, "alternative")) {
        let stored = keys.attribute("stored-key").unwrap_or_default();
        let server = keys.attribute("server-key").unwrap_or_default();
        let Verifier { stored_key, server_key, .. } = parse_verifier(hash, &iterations, [&salt, stored, server])?;
        verifier.alternatives.push(Keys { stored_key, server_key });
    }
    Ok((hash, verifier))
}

/// Parses a verifier from the salt, StoredKey and ServerKey in base64. ejabberd 23.01 encodes all three twice, which is
/// detected from the key length.
pub(crate) fn parse_verifier(hash: Hash, iterations: &str, encoded: [&str; 3]) -> Result<Verifier, SkipReason> {
    let decode = |text: &str| decode_base64(&text.split_whitespace().collect::<String>()).unwrap_or_default();
    let mut fields = encoded.map(decode);
    let [_, stored_key, _] = &fields;
    let is_encoded_twice = stored_key.len() != hash.output_len();
    if is_encoded_twice {
        fields = fields.map(|bytes| decode(&String::from_utf8_lossy(&bytes)));
    }
    let [salt, stored_key, server_key] = fields;
    let iterations = iterations.trim().parse().ok().filter(|count| (1..=ITERATIONS_MAX).contains(count));
    let iterations = iterations.ok_or("the SCRAM iteration count is not between 1 and 1,000,000")?;
    if salt.is_empty() || stored_key.len() != hash.output_len() || server_key.len() != hash.output_len() {
        return Err("the SCRAM salt or keys are missing, not base64, or of the wrong length".into());
    }
    Ok(Verifier {
        salt,
        iterations,
        stored_key: Secret::new(stored_key),
        server_key: Secret::new(server_key),
        alternatives: Vec::new(),
    })
}
