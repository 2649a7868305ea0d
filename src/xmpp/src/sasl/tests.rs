//! Tests the SASL client against the server for every mechanism and channel binding, and each side against hostile
//! messages.

use proptest::prelude::*;

use super::client::{self, ClientError, Credentials, MechanismChoice, SelectionInput, select_mechanism};
use super::scram::{Keys, SaltedPassword};
use super::server::{self, Context, Step};
use super::*;

const SALT: &[u8] = b"sixteen bytes ok";
const ITERATIONS: u32 = 4096;

/// Answers a query like a credential store with the single account `juliet`, password "r0m30myr0m30".
pub(crate) fn stub_answer(question: &CredentialQuery) -> CredentialAnswer {
    let password = Secret::from("r0m30myr0m30");
    let denied = CredentialAnswer::Denied(SaslCondition::NotAuthorized);
    let known = question.account().as_str() == "juliet@im.example.com";
    match question {
        CredentialQuery::Salt { .. } => CredentialAnswer::Salt { salt: SALT.into(), iterations: ITERATIONS },
        CredentialQuery::Proof { hash, auth_message, proof, .. } => {
            let keys = Keys::derive(*hash, &password, SALT, ITERATIONS);
            match keys.verify_proof(*hash, auth_message, proof) {
                Some(server_signature) if known => CredentialAnswer::Accepted { server_signature },
                _ => denied,
            }
        }
        CredentialQuery::Password { password: given, .. } => {
            if known && given.matches(password.expose()) {
                CredentialAnswer::Accepted { server_signature: Vec::new() }
            } else {
                denied
            }
        }
    }
}

fn both_bindings() -> ChannelBindings {
    ChannelBindings { tls_exporter: Some(vec![7; 32]), tls_server_end_point: Some(vec![9; 32]) }
}

fn server_context(bindings: ChannelBindings) -> Context {
    Context {
        host: BareJid::parse("im.example.com").expect("a domain"),
        offered: Mechanism::ALL.iter().copied().filter(|it| !it.is_plus() || !bindings.is_empty()).collect(),
        bindings,
        nonce: "3rfcNHYJY1ZVvWVs7j".into(),
    }
}

fn juliet_credentials(password: &str) -> Credentials {
    Credentials { username: "juliet".into(), password: Secret::from(password) }
}

/// The context of a server that offers `mechanism` alone.
fn context_offering(mechanism: Mechanism, bindings: ChannelBindings) -> Context {
    Context { offered: vec![mechanism], ..server_context(bindings) }
}

/// The mechanism that a client with `client_bindings` chooses from this server's offer.
fn choose_mechanism(client_bindings: &ChannelBindings, server: &Context) -> MechanismChoice {
    let mechanisms: Vec<String> = server.offered.iter().map(|it| it.name().to_owned()).collect();
    let types: Vec<String> = server.bindings.types().map(|it| it.name().to_owned()).collect();
    let binding_types = (!types.is_empty()).then_some(&types[..]);
    select_mechanism(&SelectionInput {
        mechanisms: &mechanisms,
        binding_types,
        bindings: client_bindings,
        allowed: Mechanism::ALL,
    })
    .expect("usable")
}

/// Runs both sides to the end.
fn run_exchange(
    choice: &MechanismChoice,
    credentials: &Credentials,
    client_bindings: &ChannelBindings,
    context: Context,
) -> Outcome {
    run_with_cached_password(None, choice, credentials, client_bindings, context)
}

/// Runs both sides to the end, with a client that may have a cached salted password.
fn run_with_cached_password(
    salted: Option<SaltedPassword>,
    choice: &MechanismChoice,
    credentials: &Credentials,
    client_bindings: &ChannelBindings,
    context: Context,
) -> Outcome {
    let mut server = server::Exchange::new(choice.mechanism, context);
    let (client, response) =
        client::Exchange::start(choice, credentials, client_bindings, "fyko+d2lbbFgONRv9qkxdawL".into());
    let mut client = client.with_cached_password(salted);
    let mut step = server.respond(Some(&response));
    loop {
        step = match step {
            Step::Ask(question) => server.handle_answer(stub_answer(&question)),
            Step::Challenge(challenge) => {
                server.respond(Some(&client.handle_challenge(&challenge).expect("a valid challenge")))
            }
            Step::Success { account, data } => return Ok((account, client.verify_success(&data))),
            Step::Failure(failure) => return Err(failure),
        };
    }
}

type Outcome = Result<(BareJid, Result<(), ClientError>), SaslFailure>;

/// Feeds messages to a server, answers its credential queries, and returns its last step.
fn feed_server(mechanism: Mechanism, context: Context, messages: &[&[u8]]) -> Step {
    let mut server = server::Exchange::new(mechanism, context);
    let mut last = server.respond(Some(messages[0]));
    for message in &messages[1..] {
        if let Step::Ask(question) = &last {
            last = server.handle_answer(stub_answer(question));
        }
        if let Step::Challenge(_) = last {
            last = server.respond(Some(message));
        }
    }
    if let Step::Ask(question) = &last {
        last = server.handle_answer(stub_answer(question));
    }
    last
}

fn failure_condition(step: &Step) -> Option<SaslCondition> {
    match step {
        Step::Failure(failure) => Some(failure.condition),
        _ => None,
    }
}

const SHA256: Mechanism = Mechanism::Scram { hash: Hash::Sha256, plus: false };
const SHA256_PLUS: Mechanism = Mechanism::Scram { hash: Hash::Sha256, plus: true };

#[test]
fn each_mechanism_is_found_by_its_name() {
    for &mechanism in Mechanism::ALL {
        assert_eq!(Mechanism::from_name(mechanism.name()), Some(mechanism));
        assert_eq!(mechanism.is_plus(), mechanism.name().ends_with("-PLUS"));
        assert_eq!(Mechanism::ALL_SCRAM.contains(&mechanism), mechanism != Mechanism::Plain);
    }
}

#[test]
fn client_and_server_agree_for_every_mechanism_and_binding() {
    let ChannelBindings { tls_exporter, tls_server_end_point } = both_bindings();
    let exporter = ChannelBindings { tls_exporter, tls_server_end_point: None };
    let end_point = ChannelBindings { tls_exporter: None, tls_server_end_point };
    for &mechanism in Mechanism::ALL {
        for bindings in [both_bindings(), exporter.clone(), end_point.clone()] {
            let server = context_offering(mechanism, bindings.clone());
            let choice = choose_mechanism(&bindings, &server);
            let (account, authentic) =
                run_exchange(&choice, &juliet_credentials("r0m30myr0m30"), &bindings, server).expect("success");
            assert_eq!((account.as_str(), authentic), ("juliet@im.example.com", Ok(())), "{mechanism:?} {bindings:?}");
        }
    }
}

#[test]
fn scram_exchange_matches_rfc_6120_section_9_1() {
    let unbound = ChannelBindings::default();
    let choice = choose_mechanism(
        &unbound,
        &context_offering(Mechanism::Scram { hash: Hash::Sha1, plus: false }, unbound.clone()),
    );
    let nonce = "oMsTAAwAAAAMAAAANP0TAAAAAABPU0AA".to_owned();
    let (mut client, response) = client::Exchange::start(&choice, &juliet_credentials("r0m30myr0m30"), &unbound, nonce);
    assert_eq!(encode_base64(&response), "biwsbj1qdWxpZXQscj1vTXNUQUF3QUFBQU1BQUFBTlAwVEFBQUFBQUJQVTBBQQ==");
    let challenge = "r=oMsTAAwAAAAMAAAANP0TAAAAAABPU0AAe124695b-69a9-4de6-9c30-b51b3808c59e,\
                     s=NjhkYTM0MDgtNGY0Zi00NjdmLTkxMmUtNDlmNTNmNDNkMDMz,i=4096";
    assert_eq!(
        String::from_utf8(client.handle_challenge(challenge.as_bytes()).expect("a valid challenge")).as_deref(),
        Ok("c=biws,r=oMsTAAwAAAAMAAAANP0TAAAAAABPU0AAe124695b-69a9-4de6-9c30-b51b3808c59e,\
            p=UA57tM/SvpATBkH2FXs0WDXvJYw=")
    );
    assert_eq!(client.verify_success(b"v=pNNDFVEQxuXxCoSEiW8GEZ+1RSo="), Ok(()));
}

#[test]
fn wrong_password_and_unknown_account_get_the_same_failure() {
    // Threat T14: a failure must not reveal whether the account exists.
    for &mechanism in Mechanism::ALL {
        let wrong = juliet_credentials("wrong");
        let unknown = Credentials { username: "nobody".into(), ..juliet_credentials("r0m30myr0m30") };
        for credentials in [wrong, unknown] {
            let server = context_offering(mechanism, both_bindings());
            let failure =
                run_exchange(&choose_mechanism(&both_bindings(), &server), &credentials, &both_bindings(), server)
                    .expect_err("refused");
            assert_eq!(failure, SaslFailure::new(SaslCondition::NotAuthorized));
        }
    }
}

#[test]
fn scram_proof_with_wrong_channel_binding_is_refused() {
    // A man in the middle relays between two TLS connections, so each side sees different keying material.
    let client_bindings = ChannelBindings { tls_exporter: Some(vec![8; 32]), ..both_bindings() };
    let server = context_offering(SHA256_PLUS, both_bindings());
    let failure = run_exchange(
        &choose_mechanism(&client_bindings, &server),
        &juliet_credentials("r0m30myr0m30"),
        &client_bindings,
        server,
    );
    assert_eq!(failure, Err(SaslCondition::NotAuthorized.into()));
}

#[test]
fn server_refuses_downgrade_from_scram_plus() {
    // Threat T13: the list of mechanisms was tampered with in transit.
    let seen = choose_mechanism(&both_bindings(), &context_offering(SHA256, both_bindings()));
    let failure =
        run_exchange(&seen, &juliet_credentials("r0m30myr0m30"), &both_bindings(), server_context(both_bindings()));
    assert_eq!(failure.expect_err("refused").condition, SaslCondition::NotAuthorized);
}

#[test]
fn client_without_channel_binding_may_use_non_plus_scram() {
    let none = ChannelBindings::default();
    let server = server_context(both_bindings());
    assert!(
        run_exchange(&choose_mechanism(&none, &server), &juliet_credentials("r0m30myr0m30"), &none, server).is_ok()
    );
}

#[test]
fn client_detects_mechanism_or_channel_binding_downgrade() {
    // XEP-0474: the client sees fewer mechanisms, or fewer types of channel binding, than the server has offered.
    let end_point = ChannelBindings { tls_exporter: None, ..both_bindings() };
    for seen in [context_offering(SHA256_PLUS, both_bindings()), server_context(end_point)] {
        let choice = choose_mechanism(&both_bindings(), &seen);
        let mut server = server::Exchange::new(choice.mechanism, server_context(both_bindings()));
        let (mut client, response) =
            client::Exchange::start(&choice, &juliet_credentials("x"), &both_bindings(), "abc".into());
        let Step::Ask(question) = server.respond(Some(&response)) else { panic!("expected a question") };
        let Step::Challenge(challenge) = server.handle_answer(stub_answer(&question)) else {
            panic!("expected a challenge")
        };
        assert_eq!(client.handle_challenge(&challenge), Err(ClientError::Downgrade));
    }
}

#[test]
fn the_authorization_identity_must_be_the_account_itself() {
    // The authorization identity, in PLAIN or in SCRAM's `a=`, must name the authenticating account (threat T12).
    for (authzid, allowed) in [
        ("", true),
        ("juliet", true),
        ("Juliet", true),
        ("juliet@im.example.com", true),
        ("juliet@IM.example.com", true),
        ("romeo", false),
        ("romeo@im.example.com", false),
        ("juliet@example.com", false),
        ("juliet@im.example.com/balcony", true),
        ("romeo@im.example.com/juliet", false),
        ("im.example.com", false),
    ] {
        let plain = format!("{authzid}\0juliet\0r0m30myr0m30");
        let step = feed_server(Mechanism::Plain, server_context(both_bindings()), &[plain.as_bytes()]);
        let expected = (!allowed).then_some(SaslCondition::InvalidAuthzid);
        assert_eq!(failure_condition(&step), expected, "PLAIN {authzid:?}");

        let authzid = if authzid.is_empty() { String::new() } else { format!("a={authzid}") };
        let scram = format!("n,{authzid},n=juliet,r=abc");
        let step = feed_server(SHA256, server_context(both_bindings()), &[scram.as_bytes()]);
        assert_eq!(failure_condition(&step), expected, "SCRAM {authzid:?}");
    }
}

#[test]
fn malformed_plain_messages_are_refused() {
    for (message, expected) in [
        (&b""[..], SaslCondition::MalformedRequest),
        (b"juliet", SaslCondition::MalformedRequest),
        (b"\0juliet", SaslCondition::MalformedRequest),
        (b"\0juliet\0a\0b", SaslCondition::MalformedRequest),
        (b"\0juliet\0\xFF", SaslCondition::MalformedRequest),
        (b"\0\0r0m30myr0m30", SaslCondition::NotAuthorized),
        (b"\0juliet\0", SaslCondition::NotAuthorized),
        (b"\0 juliet\0r0m30myr0m30", SaslCondition::NotAuthorized),
    ] {
        assert_eq!(
            failure_condition(&feed_server(Mechanism::Plain, server_context(both_bindings()), &[message])),
            Some(expected),
            "{message:?}"
        );
    }
}

#[test]
fn malformed_first_messages_of_scram_are_refused() {
    for message in [
        "",
        "n",
        "n,,",
        "n,,n=juliet",
        "n,,r=abc,n=juliet",
        "n,,n=,r=abc",
        "n,,n=ju=20liet,r=abc",
        "n,,n=juliet,r=",
        "n,,n=juliet,r=a c",
        "n,,m=x,n=juliet,r=abc",
        "n,,n=juliet,r=abc,x",
        "n,b=juliet,n=juliet,r=abc",
        "x,,n=juliet,r=abc",
        "p=tls-exporter,,n=juliet,r=abc",
        "p=tls-unique,,n=juliet,r=abc",
        "F,n,,n=juliet,r=abc",
    ] {
        let step = feed_server(SHA256, server_context(both_bindings()), &[message.as_bytes()]);
        assert_eq!(failure_condition(&step), Some(SaslCondition::MalformedRequest), "{message:?}");
    }
    for message in ["n,,n=juliet,r=abc", "y,,n=juliet,r=abc", "p=tls-unique,,n=juliet,r=abc", "p=,,n=juliet,r=abc"] {
        let step = feed_server(SHA256_PLUS, server_context(both_bindings()), &[message.as_bytes()]);
        assert_eq!(failure_condition(&step), Some(SaslCondition::MalformedRequest), "{message:?}");
    }
}

#[test]
fn malformed_final_messages_of_scram_are_refused() {
    let nonce = "abc3rfcNHYJY1ZVvWVs7j";
    let proof = encode_base64(&[1; 32]);
    for (message, expected) in [
        (format!("c=biws,r={nonce},p={proof}"), SaslCondition::NotAuthorized),
        (format!("c=eSws,r={nonce},p={proof}"), SaslCondition::NotAuthorized),
        (format!("c=biws,r=abc,p={proof}"), SaslCondition::NotAuthorized),
        (format!("c=biws,r={nonce},p=AAAA"), SaslCondition::MalformedRequest),
        (format!("c=biws,r={nonce},p=="), SaslCondition::MalformedRequest),
        (format!("c=biw,r={nonce},p={proof}"), SaslCondition::MalformedRequest),
        (format!("r={nonce},c=biws,p={proof}"), SaslCondition::MalformedRequest),
        (format!("c=biws,r={nonce}"), SaslCondition::MalformedRequest),
        (String::new(), SaslCondition::MalformedRequest),
    ] {
        let step = feed_server(SHA256, server_context(both_bindings()), &[b"n,,n=juliet,r=abc", message.as_bytes()]);
        assert_eq!(failure_condition(&step), Some(expected), "{message:?}");
    }
}

#[test]
fn scram_username_with_comma_and_equals_sign_is_unescaped() {
    let step = server::Exchange::new(SHA256, server_context(both_bindings())).respond(Some(b"n,,n=ju=2Cli=3Det,r=abc"));
    assert!(matches!(step, Step::Ask(question) if question.account().local() == Some("ju,li=et")));
}

#[test]
fn auth_without_initial_response_gets_an_empty_challenge() {
    let mut server = server::Exchange::new(Mechanism::Plain, server_context(both_bindings()));
    assert!(matches!(server.respond(None), Step::Challenge(challenge) if challenge.is_empty()));
    assert!(matches!(server.respond(Some(b"\0juliet\0x")), Step::Ask(_)));
}

#[test]
fn finished_exchange_rejects_further_input() {
    let mut server = server::Exchange::new(Mechanism::Plain, server_context(both_bindings()));
    assert_eq!(failure_condition(&server.respond(Some(b"nonsense"))), Some(SaslCondition::MalformedRequest));
    assert_eq!(
        failure_condition(&server.respond(Some(b"\0juliet\0r0m30myr0m30"))),
        Some(SaslCondition::MalformedRequest)
    );
    let accepted = CredentialAnswer::Accepted { server_signature: Vec::new() };
    assert_eq!(failure_condition(&server.handle_answer(accepted)), Some(SaslCondition::TemporaryAuthFailure));
}

#[test]
fn client_chooses_the_strongest_usable_mechanism() {
    let all: Vec<String> = Mechanism::ALL.iter().map(|mechanism| mechanism.name().to_owned()).collect();
    let unbound = ChannelBindings::default();
    let bound = both_bindings();
    let unknown = ["X-OTHER".to_owned()];
    let end_point = ["tls-server-end-point".to_owned()];
    let other = ["tls-unique".to_owned()];
    let choose = |mechanisms: &[String], types: Option<&[String]>, bindings, allowed| {
        let choice = select_mechanism(&SelectionInput { mechanisms, binding_types: types, bindings, allowed })?;
        let (_, response) = client::Exchange::start(&choice, &juliet_credentials("x"), bindings, "abc".into());
        let header = String::from_utf8(response).expect("UTF-8").split(',').next().map(str::to_owned);
        Some((choice.mechanism.name(), header.unwrap_or_default()))
    };
    let all_sha_256 = [SHA256, SHA256_PLUS];
    let chosen = |name, header: &str| Some((name, header.to_owned()));

    assert_eq!(choose(&all, None, &bound, Mechanism::ALL), chosen("SCRAM-SHA-512-PLUS", "p=tls-exporter"));
    assert_eq!(
        choose(&all, Some(&end_point), &bound, Mechanism::ALL),
        chosen("SCRAM-SHA-512-PLUS", "p=tls-server-end-point")
    );
    // XEP-0440: having no binding type in common is not an attack.
    assert_eq!(choose(&all, Some(&other), &bound, Mechanism::ALL), chosen("SCRAM-SHA-512", "n"));
    assert_eq!(choose(&all, None, &unbound, Mechanism::ALL), chosen("SCRAM-SHA-512", "n"));
    // The client supports channel binding but saw no -PLUS mechanism, and tells the server so.
    assert_eq!(choose(&all[4..], None, &bound, Mechanism::ALL), chosen("SCRAM-SHA-256", "y"));
    assert_eq!(choose(&all[6..], None, &bound, Mechanism::ALL), chosen("PLAIN", "\0juliet\0x"));
    assert_eq!(choose(&all[6..], None, &bound, Mechanism::ALL_SCRAM), None);
    // The client may pin the mechanisms that it negotiated earlier.
    assert_eq!(choose(&all, None, &bound, &all_sha_256), chosen("SCRAM-SHA-256-PLUS", "p=tls-exporter"));
    assert_eq!(choose(&all[6..], None, &bound, &all_sha_256), None);
    assert_eq!(choose(&unknown, None, &bound, Mechanism::ALL), None);
}

/// RFC 5802 §5.1 lets a client cache the salted password.
#[test]
fn cached_salted_password_is_reused_only_with_the_same_salt() {
    let unbound = ChannelBindings::default();
    let server = || context_offering(SHA256, unbound.clone());
    let choice = choose_mechanism(&unbound, &server());
    // A cached salted password replaces the password, but is ignored if its salt differs.
    for (password, salt) in [("forgotten", SALT), ("r0m30myr0m30", &b"another salt"[..])] {
        let salted = SaltedPassword::derive(Hash::Sha256, &Secret::from("r0m30myr0m30"), salt.into(), ITERATIONS);
        let outcome =
            run_with_cached_password(Some(salted), &choice, &juliet_credentials(password), &unbound, server());
        assert_eq!(outcome.expect("success").1, Ok(()), "{password}");
    }
}

#[test]
fn client_refuses_an_invalid_scram_challenge() {
    for (challenge, expected) in [
        ("r=abcdef,s=c2FsdA==,i=4095", ClientError::Iterations(4095)),
        ("r=abcdef,s=c2FsdA==,i=4000000000", ClientError::Iterations(4_000_000_000)),
        ("r=abc,s=c2FsdA==,i=4096", ClientError::Malformed("the server's nonce does not extend the client's nonce")),
        ("r=xyzdef,s=c2FsdA==,i=4096", ClientError::Malformed("the server's nonce does not extend the client's nonce")),
        (
            "m=x,r=abcdef,s=c2FsdA==,i=4096",
            ClientError::Malformed("the server's nonce does not extend the client's nonce"),
        ),
        ("r=abcdef,s=,i=4096", ClientError::Malformed("the salt")),
        ("r=abcdef,s=c2FsdA==,i=-1", ClientError::Malformed("the iteration count")),
    ] {
        let unbound = ChannelBindings::default();
        let (mut client, _) = client::Exchange::start(
            &choose_mechanism(&unbound, &context_offering(SHA256, both_bindings())),
            &juliet_credentials("x"),
            &unbound,
            "abc".into(),
        );
        assert_eq!(client.handle_challenge(challenge.as_bytes()), Err(expected), "{challenge:?}");
    }
}

#[test]
fn client_rejects_success_without_a_valid_server_signature() {
    let unbound = ChannelBindings::default();
    let start = || {
        client::Exchange::start(
            &choose_mechanism(&unbound, &context_offering(SHA256, both_bindings())),
            &juliet_credentials("x"),
            &unbound,
            "abc".into(),
        )
        .0
    };
    assert_eq!(start().verify_success(b""), Err(ClientError::NotAuthentic));
    assert_eq!(start().verify_success(b"v=AAAA"), Err(ClientError::NotAuthentic));
    for data in ["", "v=", "v=AAAA", "e=other-error"] {
        let mut client = start();
        client.handle_challenge(b"r=abcdef,s=c2FsdA==,i=4096").expect("a valid challenge");
        assert_eq!(client.verify_success(data.as_bytes()), Err(ClientError::NotAuthentic), "{data:?}");
    }
}

proptest! {
    #[test]
    fn random_input_never_panics_or_authenticates(messages in prop::collection::vec(arbitrary_message(), 1..4), at in 0..Mechanism::ALL.len()) {
        let mechanism = Mechanism::ALL[at];
        let messages: Vec<&[u8]> = messages.iter().map(Vec::as_slice).collect();
        let step = feed_server(mechanism, server_context(both_bindings()), &messages);
        let succeeded = matches!(step, Step::Success { .. });
        prop_assert!(!succeeded);
        let choice = choose_mechanism(&both_bindings(), &context_offering(mechanism, both_bindings()));
        let (mut client, _) = client::Exchange::start(&choice, &juliet_credentials("x"), &both_bindings(), "abc".into());
        let refused = client.handle_challenge(messages[0]).is_err() || mechanism != Mechanism::Plain;
        prop_assert!(refused);
        if mechanism != Mechanism::Plain {
            prop_assert!(client.verify_success(messages[0]).is_err());
        }
    }
}

/// Generates bytes that sometimes resemble a SASL message.
fn arbitrary_message() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop::sample::select(vec![
        "n,",
        "y,",
        "p=tls-exporter,",
        ",",
        "a=juliet",
        "n=juliet,",
        "r=abc",
        "r=abc3rfcNHYJY1ZVvWVs7j,",
        "m=x,",
        "c=biws,",
        "p=AAAA",
        "s=c2FsdA==,",
        "i=1",
        "v=AAAA",
        "=",
        "=2C",
        "\0",
        "juliet",
        "é",
        "\u{202E}",
    ]);
    let pieces = prop::collection::vec(piece, 0..8).prop_map(|pieces| pieces.concat().into_bytes());
    prop_oneof![4 => pieces, 1 => prop::collection::vec(any::<u8>(), 0..40)]
}
