//! Fuzzes the server and client sides of SASL. No exchange may succeed without the password.
//!
//! The input is the messages of one exchange, separated by the byte 0xFF.

#![no_main]

use libfuzzer_sys::fuzz_target;
use vesta_xmpp::sasl::server::{Context, Exchange, Step};
use vesta_xmpp::sasl::{Answer, ChannelBindings, Hash, Mechanism, Question, bearer, client, decode_base64};
use vesta_xmpp::{BareJid, Secret};

const NONCE: &str = "0123456789abcdefgh";

fn fuzz_server<'a>(mechanism: Mechanism, messages: impl Iterator<Item = &'a [u8]>) {
    let host = BareJid::parse("example.com").expect("a domain");
    let context = Context { host, bindings: ChannelBindings::default(), offered: vec![mechanism], nonce: NONCE.into() };
    let mut exchange = Exchange::new(mechanism, context);
    for message in messages {
        let step = match exchange.respond(Some(message)) {
            Step::Ask(Question::Salt { .. }) => {
                exchange.handle_answer(Answer::Salt { salt: vec![1; 16], iterations: 4_096 })
            }
            step => step,
        };
        match step {
            Step::Challenge(_) => {}
            Step::Success { .. } => panic!("no password was checked"),
            Step::Ask(_) | Step::Failure(_) => return,
        }
    }
}

fn fuzz_client(mechanism: Mechanism, challenge: &[u8], success: &[u8]) {
    let bindings = ChannelBindings::default();
    let mechanisms = [mechanism.name().to_owned()];
    let allowed = &[mechanism];
    let input = client::SelectionInput { mechanisms: &mechanisms, binding_types: None, bindings: &bindings, allowed };
    let choice = client::choose(&input).expect("offered");
    let credentials = client::Credentials { username: "u".into(), password: Secret::from("p") };
    let (mut exchange, _) = client::Exchange::start(&choice, &credentials, &bindings, NONCE.into());
    // Skip iteration counts of five or more digits, because the key derivation could take seconds.
    let is_slow = challenge.windows(7).any(|it| it.starts_with(b"i=") && it[2..].iter().all(u8::is_ascii_digit));
    assert!(is_slow || exchange.handle_challenge(challenge).and_then(|_| exchange.verify_success(success)).is_err());
}

fuzz_target!(|input: &[u8]| {
    let messages = || input.split(|byte| *byte == 0xFF);
    let scram = Mechanism::Scram { hash: Hash::Sha256, plus: false };
    fuzz_server(Mechanism::Plain, messages());
    fuzz_server(scram, messages());
    fuzz_client(scram, messages().next().unwrap_or_default(), messages().nth(1).unwrap_or_default());
    if let Ok(request) = bearer::Request::parse(input) {
        assert!(bearer::Request::parse(&request.to_bytes()).is_ok());
    }
    assert!(decode_base64(&String::from_utf8_lossy(input)).map_or(0, |bytes| bytes.len()) <= input.len());
});
