//! SASL2 with a FAST token (XEP-0388, XEP-0484), for a session that resumes in one round trip.

use vesta_client::Stream;
use vesta_xmpp::sasl::fast::{HashedToken, Token, client_proof};
use vesta_xmpp::sasl::{ChannelBindingType, encode_base64};
use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_management::{Command, Failed, ServerElement};
use vesta_xmpp::{Element, ns};

use crate::account::Account;
use crate::error::Error;
use crate::login;
use crate::target::Target;

/// The token mechanism, which binds the proof to the TLS connection.
const MECHANISM: HashedToken = HashedToken(Some(ChannelBindingType::TlsExporter));

/// Builds `<authenticate/>` with the initial response `message`. `device` identifies the client that owns the token.
fn authenticate_element(mechanism: &str, message: &[u8], device: usize) -> Element {
    Element::new(ns::SASL2, "authenticate")
        .with("mechanism", mechanism)
        .with_child(Element::new(ns::SASL2, "initial-response").with_text(encode_base64(message)))
        .with_child(Element::new(ns::SASL2, "user-agent").with("id", format!("loadtest{device}")))
}

/// Returns the `<success/>` element. Skips the stream header and features that precede it after a pipelined request.
async fn wait_for_success(stream: &mut Stream) -> Result<Element, Error> {
    loop {
        match stream.next().await? {
            Item::Open(_) => {}
            Item::Element(element) if element.is(ns::STREAM, "features") => {}
            Item::Element(element) if element.is(ns::SASL2, "success") => return Ok(element),
            other => return Err(Error::unexpected("SASL2's success", &other)),
        }
    }
}

/// Gets a FAST token for one of the account's devices, on a separate connection.
///
/// # Errors
/// The server does not support FAST, or the connection does not use TLS.
pub async fn get_token(target: &Target, account: &Account, device: usize) -> Result<Token, Error> {
    let mut stream = login::connect(target).await?;
    let credentials = format!("\0{}\0{}", account.name, account.password);
    let token_request = Element::new(ns::FAST, "request-token").with("mechanism", MECHANISM.name());
    let request = authenticate_element("PLAIN", credentials.as_bytes(), device).with_child(token_request);
    stream.send_element(&request).await?;

    let success = wait_for_success(&mut stream).await?;
    let token = success.child(ns::FAST, "token").and_then(Token::parse);
    token.ok_or_else(|| Error::Usage(format!("the server issues no token for {}", MECHANISM.name())))
}

/// Connects and resumes. Returns the stream, with the server's count of handled stanzas or its refusal.
///
/// # Errors
/// The server can't be reached, or refuses the token.
pub async fn resume(
    target: &Target,
    account: &Account,
    (device, token): (usize, &Token),
    resume: Command,
) -> Result<(Stream, Result<u32, Failed>), Error> {
    let mut stream = login::connect_with_starttls(target).await?;
    let channel_binding = MECHANISM.binding(stream.channel_bindings()).unwrap_or_default();
    let proof = client_proof(&token.secret, channel_binding);
    let initial_response = [account.name.as_bytes(), b"\0", proof.expose()].concat();
    let request = authenticate_element(MECHANISM.name(), &initial_response, device)
        .with_child(Element::new(ns::FAST, "fast"))
        .with_child(resume.to_element());
    // Sending the stream header and the request together saves a round trip.
    let pipelined = [login::stream_header(target).as_bytes(), &request.to_bytes(ns::CLIENT)].concat();
    stream.send_raw(&pipelined).await?;

    let success = wait_for_success(&mut stream).await?;
    let answer = success.children().find_map(|child| ServerElement::read(child).ok().flatten());
    match answer {
        Some(ServerElement::Resumed { handled }) => Ok((stream, Ok(handled))),
        Some(ServerElement::Failed(failed)) => Ok((stream, Err(failed))),
        other => Err(Error::Unexpected { expected: "a resumed stream", got: format!("{other:?}") }),
    }
}
