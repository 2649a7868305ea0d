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

const MECHANISM: HashedToken = HashedToken(Some(ChannelBindingType::TlsExporter));

fn authenticate_element(mechanism: &str, message: &[u8], device: usize) -> Element {
    Element::new(ns::SASL2, "authenticate")
        .with("mechanism", mechanism)
        .with_child(Element::new(ns::SASL2, "initial-response").with_text(encode_base64(message)))
        .with_child(Element::new(ns::SASL2, "user-agent").with("id", format!("loadtest{device}")))
}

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
    let request = authenticate_element("PLAIN", format!("\0{}\0{}", account.name, account.password).as_bytes(), device);
    stream
        .send_element(&request.with_child(Element::new(ns::FAST, "request-token").with("mechanism", MECHANISM.name())))
        .await?;
    let token = wait_for_success(&mut stream).await?.child(ns::FAST, "token").and_then(Token::parse);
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
    let proof = client_proof(&token.secret, MECHANISM.binding(stream.channel_bindings()).unwrap_or_default());
    let request =
        authenticate_element(MECHANISM.name(), &[account.name.as_bytes(), b"\0", proof.expose()].concat(), device);
    let request = request.with_child(Element::new(ns::FAST, "fast")).with_child(resume.to_element());
    stream.send_raw(&[login::stream_header(target).as_bytes(), &request.to_bytes(ns::CLIENT)].concat()).await?;
    match wait_for_success(&mut stream).await?.children().find_map(|child| ServerElement::read(child).ok().flatten()) {
        Some(ServerElement::Resumed { handled }) => Ok((stream, Ok(handled))),
        Some(ServerElement::Failed(failed)) => Ok((stream, Err(failed))),
        other => Err(Error::Unexpected { expected: "a resumed stream", got: format!("{other:?}") }),
    }
}
