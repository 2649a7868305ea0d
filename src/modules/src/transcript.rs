//! Helpers for the modules' tests.

use vesta_engine::Timestamp;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::Envelope;

/// The XML of an IQ error. `attributes` holds `from` and `id`, `payload` is the echoed request, and `kind` and
/// `condition` describe the error.
pub(crate) fn iq_error(attributes: &str, payload: &str, kind: &str, condition: &str) -> String {
    format!(
        "<iq type='error' {attributes}>{payload}<error type='{kind}'>\
         <{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"
    )
}

/// Creates a test world with all modules. `config` is the TOML content of the table `[modules]`.
pub(crate) fn world(config: &str) -> World {
    World::new(crate::enabled_modules(&toml::from_str(config).expect("the test's configuration"), Timestamp::default()))
}

pub(crate) fn to_xml(stanza: &Envelope) -> String {
    let mut xml = Vec::new();
    stanza.write(&mut xml, None);
    String::from_utf8(xml).expect("UTF-8").replace('"', "'")
}

/// The XML of everything that the actor has received.
pub(crate) fn take_received_xml(actor: &Actor<'_>) -> Vec<String> {
    std::iter::from_fn(|| actor.take_received()).map(|stanza| to_xml(&stanza)).collect()
}

/// Whether `text` contains each word of `pattern`, and none of those that start with `!`.
fn matches_pattern(text: &str, pattern: &str) -> bool {
    pattern.split(' ').all(|word| match word.strip_prefix('!') {
        Some(forbidden) => !text.contains(forbidden),
        None => text.contains(word),
    })
}

/// Asserts that the actor has received one stanza per pattern, and returns the last.
#[track_caller]
pub(crate) fn assert_receives(actor: &Actor<'_>, patterns: &[&str]) -> String {
    let mut stanzas = take_received_xml(actor);
    let all_match = stanzas.iter().zip(patterns).all(|(stanza, pattern)| matches_pattern(stanza, pattern));
    assert!(stanzas.len() == patterns.len() && all_match, "expected {patterns:?}, got {stanzas:#?}");
    stanzas.pop().unwrap_or_default()
}

/// Sends an IQ, to the actor's own account if `to` is empty.
pub(crate) fn send_iq(actor: &Actor<'_>, kind: &str, to: &str, payload: &str) {
    let to = if to.is_empty() { String::new() } else { format!(" to='{to}'") };
    actor.sends(&format!("<iq type='{kind}' id='q'{to}>{payload}</iq>"));
}

/// Builds a submitted data form from space-separated `name=value` pairs.
pub(crate) fn form_xml(prefix: &str, pairs: &str) -> String {
    let field = |(name, value)| format!("<field var='{prefix}{name}'><value>{value}</value></field>");
    let fields: String = pairs.split_whitespace().filter_map(|pair| pair.split_once('=')).map(field).collect();
    format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>")
}

/// The text between `start` and the next `end`.
#[track_caller]
pub(crate) fn text_between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    text.split_once(start)
        .and_then(|(_, rest)| rest.split(end).next())
        .unwrap_or_else(|| panic!("no {start} in {text}"))
}

/// Sends an IQ, and asserts that the actor receives only a response that matches `pattern`.
#[track_caller]
pub(crate) fn assert_iq_response(actor: &Actor<'_>, kind: &str, to: &str, payload: &str, pattern: &str) -> String {
    send_iq(actor, kind, to, payload);
    assert_receives(actor, &[pattern])
}

/// Brings these users of example.com online, each with the resource `pc`.
pub(crate) fn online_users<'w, const N: usize>(world: &'w World, names: [&str; N]) -> [Actor<'w>; N] {
    names.map(|name| world.connect_available(&format!("{name}@example.com/pc")))
}

pub(crate) fn send_chat(actor: &Actor<'_>, to: &str) {
    actor.sends(&format!("<message type='chat' to='{to}'><body>words</body></message>"));
}

/// Sends a request to an address at a service, as a connection manager would, and returns the response's XML.
pub(crate) fn call_service(world: &World, entity: &str, payload: &str) -> String {
    to_xml(&world.register(entity, "example.com", &format!("<iq type='set' id='call'>{payload}</iq>")))
}
