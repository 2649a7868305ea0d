//! Stream negotiation that is cheap for the load generator (RFC 6120 §4–7). The client library's own negotiation
//! derives SCRAM keys at each account's first login, and uses TLS whenever it is offered.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::timeout;
use vesta_client::Stream;
use vesta_xmpp::payload::bind::{BindResult, Request};
use vesta_xmpp::sasl::scram::{self, SaltedPassword};
use vesta_xmpp::sasl::{Hash, Mechanism, decode_base64, encode_base64};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, Envelope, FullJid, IqType, StanzaType, ns};

use crate::account::Account;
use crate::error::Error;
use crate::target::{Security, Target};

/// How long a login may take before it counts as failed.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Connects and logs in.
///
/// # Errors
/// The server is unreachable or refuses the login.
pub async fn log_in(
    target: &Target,
    account: &Account,
    mechanism: Mechanism,
    resource: &str,
) -> Result<(Stream, FullJid), Error> {
    let mut stream = connect_and_authenticate(target, account, mechanism).await?;
    let binding = bind(&mut stream, resource);
    let jid = timeout(LOGIN_TIMEOUT, binding).await.map_err(|_| Error::TimedOut("a login"))??;
    Ok((stream, jid))
}

/// Connects and authenticates, stopping before resource binding or resumption.
///
/// # Errors
/// As [`log_in`].
pub async fn connect_and_authenticate(
    target: &Target,
    account: &Account,
    mechanism: Mechanism,
) -> Result<Stream, Error> {
    let negotiation = async {
        let mut stream = connect(target).await?;
        authenticate(&mut stream, account, mechanism).await?;
        stream.restart();
        open_stream(&mut stream, target).await?;
        Ok(stream)
    };
    timeout(LOGIN_TIMEOUT, negotiation).await.map_err(|_| Error::TimedOut("a login"))?
}

/// Connects, and opens the stream up to the pre-authentication features.
///
/// # Errors
/// The server is unreachable, or does not offer the expected TLS.
pub async fn connect(target: &Target) -> Result<Stream, Error> {
    let mut stream = connect_with_starttls(target).await?;
    open_stream(&mut stream, target).await?;
    Ok(stream)
}

/// Connects, with STARTTLS if the target has it. No stream is open afterwards.
///
/// # Errors
/// As [`connect`].
pub async fn connect_with_starttls(target: &Target) -> Result<Stream, Error> {
    let mut stream = target.dial().await?;
    if target.security() == Security::Starttls {
        open_stream(&mut stream, target).await?;
        stream.send_raw(b"<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>").await?;
        let answer = stream.next().await?;
        if !matches!(&answer, Item::Element(element) if element.is(ns::TLS, "proceed")) {
            return Err(Error::unexpected("<proceed/> for STARTTLS", &answer));
        }
        target.start_tls(&mut stream).await?;
    }
    Ok(stream)
}

/// Authenticates. Returns the SCRAM keys, if any were derived or used.
///
/// # Errors
/// The server refuses the login, or fails to prove that it knows the account.
pub async fn authenticate(
    stream: &mut Stream,
    account: &Account,
    mechanism: Mechanism,
) -> Result<Option<SaltedPassword>, Error> {
    match mechanism {
        Mechanism::Plain => authenticate_plain(stream, account).await.map(|()| None),
        Mechanism::Scram { hash, .. } => authenticate_scram(stream, account, hash).await.map(Some),
    }
}

/// The opening stream header for the target's domain.
pub fn stream_header(target: &Target) -> String {
    format!(
        "<?xml version='1.0'?><stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' \
         version='1.0' to='{}'>",
        target.domain()
    )
}

/// Exchanges stream headers, and returns the server's features.
async fn open_stream(stream: &mut Stream, target: &Target) -> Result<Element, Error> {
    stream.send_raw(stream_header(target).as_bytes()).await?;
    match stream.next().await? {
        Item::Open(_) => {}
        other => return Err(Error::unexpected("a stream header", &other)),
    }
    match stream.next().await? {
        Item::Element(features) if features.is(ns::STREAM, "features") => Ok(features),
        other => Err(Error::unexpected("stream features", &other)),
    }
}

async fn authenticate_plain(stream: &mut Stream, account: &Account) -> Result<(), Error> {
    send_auth(stream, "PLAIN", &format!("\0{}\0{}", account.name, account.password)).await?;
    read_sasl_element(stream, "success").await.map(drop)
}

/// Authenticates with SCRAM (RFC 5802 §5), without channel binding.
async fn authenticate_scram(stream: &mut Stream, account: &Account, hash: Hash) -> Result<SaltedPassword, Error> {
    let client_first = format!("n={},r={}", account.name, next_nonce());
    let mechanism = Mechanism::Scram { hash, plus: false };
    // `n,,` is the GS2 header of a client without channel binding.
    send_auth(stream, mechanism.name(), &format!("n,,{client_first}")).await?;
    let challenge = read_sasl_element(stream, "challenge").await?;
    let attribute = |name| challenge.split(',').find_map(|it| it.strip_prefix(name)).unwrap_or_default();
    let salt = decode_base64(attribute("s=")).unwrap_or_default();
    let iterations = attribute("i=").parse().unwrap_or_default();
    let salted = scram_keys(account, hash, salt, iterations)?;

    // `biws` is the GS2 header in Base64.
    let without_proof = format!("c=biws,r={}", attribute("r="));
    let auth_message = format!("{client_first},{challenge},{without_proof}");
    let proof = encode_base64(&scram::client_proof(hash, &salted.password, auth_message.as_bytes()));
    let response = encode_base64(format!("{without_proof},p={proof}").as_bytes());
    stream.send_raw(format!("<response xmlns='{}'>{response}</response>", ns::SASL).as_bytes()).await?;

    let server_final = read_sasl_element(stream, "success").await?;
    let signature = server_final.strip_prefix("v=").and_then(|text| decode_base64(text).ok()).unwrap_or_default();
    if !scram::verify_server_signature(hash, &salted.password, auth_message.as_bytes(), &signature) {
        return Err(Error::Unexpected { expected: "the server's signature", got: server_final });
    }
    Ok(salted)
}

/// The account's SCRAM keys. They are derived only if the account has none, because deriving them during a measurement
/// adds load on the generator.
fn scram_keys(account: &Account, hash: Hash, salt: Vec<u8>, iterations: u32) -> Result<SaltedPassword, Error> {
    match &account.salted_password {
        None => Ok(SaltedPassword::derive(hash, &account.password.as_str().into(), salt, iterations)),
        Some(known) if known.is_for(hash, &salt, iterations) => Ok(known.clone()),
        Some(_) => Err(Error::Usage(format!(
            "the keys of {} are for another server or mechanism: recreate the accounts file",
            account.name
        ))),
    }
}

/// Generates a SCRAM nonce. It only needs to be unique, because load test streams need no protection from attackers.
fn next_nonce() -> String {
    static NEXT_NONCE: AtomicU64 = AtomicU64::new(0);
    format!("loadtest{}x{}", std::process::id(), NEXT_NONCE.fetch_add(1, Ordering::Relaxed))
}

async fn send_auth(stream: &mut Stream, mechanism: &str, message: &str) -> Result<(), Error> {
    let message = encode_base64(message.as_bytes());
    let auth = format!("<auth xmlns='{}' mechanism='{mechanism}'>{message}</auth>", ns::SASL);
    Ok(stream.send_raw(auth.as_bytes()).await?)
}

/// The decoded text of the next SASL element, which must be named `name`.
async fn read_sasl_element(stream: &mut Stream, name: &'static str) -> Result<String, Error> {
    let item = stream.next().await?;
    match &item {
        Item::Element(element) if element.is(ns::SASL, name) => {
            let text = decode_base64(&element.text()).unwrap_or_default();
            Ok(String::from_utf8_lossy(&text).into_owned())
        }
        _ => Err(Error::unexpected(name, &item)),
    }
}

async fn bind(stream: &mut Stream, resource: &str) -> Result<FullJid, Error> {
    let request = Request { resource: Some(resource.to_owned()) };
    stream.send(&Envelope::iq(IqType::Set, "bind", Some(&request.to_element()))).await?;
    let item = stream.next().await?;
    let Item::Stanza(answer) = &item else { return Err(Error::unexpected("a bound resource", &item)) };
    if answer.kind != StanzaType::Iq(IqType::Result) {
        return Err(Error::unexpected("a bound resource", &item));
    }
    let payload = answer.payload_element().ok().flatten();
    let bound = payload.and_then(|payload| BindResult::parse(&payload).ok());
    bound.map(|bound| bound.jid).ok_or_else(|| Error::unexpected("a bound resource", &item))
}
