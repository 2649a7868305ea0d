//! Server dialback (XEP-0220), which authenticates a domain through DNS. The initiating server sends a key in
//! `<db:result/>`. The receiving server connects to the claimed domain's authoritative server, and asks with
//! `<db:verify/>` whether the key is genuine. This file implements all three roles.
//!
//! A response is accepted only on the connection that this server opened for the request (T54).

use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, Secret, StanzaError, escape_into};

use super::tls::CertificateChain;
use super::xml::{CloseCause, XmlStream};
use super::{PeerContext, outgoing, parse_domain, queue_address};

pub(super) const NAMESPACE: &str = "jabber:server:dialback";
pub(super) const FEATURE_NAMESPACE: &str = "urn:xmpp:features:dialback";
/// A peer's error text is cut to this length.
const ERROR_CHARACTERS_MAX: usize = 300;

/// Whether a dialback key is valid, or why it could not be checked.
pub(super) type Verdict = Result<bool, StanzaError>;

/// Writes a dialback element with the prefix `db`, because many servers recognise no other form.
fn write_element(xml: &mut XmlStream, name: &str, (from, to): (&str, &str), id: Option<&str>, content: Content<'_>) {
    let kind = match content {
        Content::Key(_) => None,
        Content::Verdict(Ok(true)) => Some("valid"),
        Content::Verdict(Ok(false)) => Some("invalid"),
        Content::Verdict(Err(_)) => Some("error"),
    };
    xml.write(&format!("<db:{name}"));
    xml.write_attributes(&[("from", Some(from)), ("to", Some(to)), ("id", id), ("type", kind)]);
    xml.write(">");
    match content {
        Content::Key(key) => escape_into(&mut xml.output, key),
        Content::Verdict(Ok(_)) => {}
        Content::Verdict(Err(error)) => error.write(&mut xml.output),
    }
    xml.write(&format!("</db:{name}>"));
}

#[derive(Clone, Copy)]
enum Content<'a> {
    Key(&'a str),
    Verdict(&'a Verdict),
}

/// Answers a request with a dialback error, which concerns only its pair of domains.
pub(super) fn write_refusal(xml: &mut XmlStream, request: &Element, error: StanzaError) {
    let from = request.attribute("to").unwrap_or_default();
    let to = request.attribute("from").unwrap_or_default();
    write_element(xml, request.name(), (from, to), request.attribute("id"), Content::Verdict(&Err(error)));
}

/// The stream error for a refused request, if the stream has no other use.
pub(super) fn stream_error_for(refusal: StanzaError) -> CloseCause {
    let condition = match refusal.condition {
        Condition::ItemNotFound => StreamCondition::HostUnknown,
        Condition::NotAuthorized => StreamCondition::NotAuthorized,
        _ => StreamCondition::InvalidFrom,
    };
    CloseCause::refused(condition, refusal.text.unwrap_or_default())
}

/// Reads the peer's dialback error. Only an unknown domain is permanent.
fn read_error(answer: &Element) -> CloseCause {
    let error = StanzaError::from_element(answer.children().find(|it| it.name() == "error").unwrap_or(answer));
    let text = String::from_iter(
        error.text.unwrap_or_default().chars().filter(|it| !it.is_control()).take(ERROR_CHARACTERS_MAX),
    );
    let cause = format!("the peer has sent <{}/> {text}", error.condition.name()).into();
    if error.condition == Condition::ItemNotFound { CloseCause::NoServer(cause) } else { CloseCause::Lost(cause) }
}

/// Sends a request, and returns whether the peer's answer says "valid". Any other elements are skipped.
async fn send_request(
    xml: &mut XmlStream,
    name: &str,
    (local, remote): (&str, &str),
    id: Option<&str>,
    key: &str,
) -> Result<bool, CloseCause> {
    write_element(xml, name, (local, remote), id, Content::Key(key));
    loop {
        let answer = xml.read_element().await?;
        let has_expected_domains = parse_domain(answer.attribute("from")).as_deref() == Some(remote)
            && parse_domain(answer.attribute("to")).as_deref() == Some(local);
        let has_expected_id = id.is_none_or(|id| answer.attribute("id") == Some(id));
        if answer.is(NAMESPACE, name) && has_expected_domains && has_expected_id {
            match answer.attribute("type") {
                Some("error") => return Err(read_error(&answer)),
                Some(kind) => return Ok(kind == "valid"),
                // An element without a type is a request of the peer's own.
                None => {}
            }
        }
    }
}

/// Authenticates the local domain by dialback on an outgoing stream.
pub(super) async fn prove_domain(xml: &mut XmlStream, local: &str, remote: &str, key: &str) -> Result<(), CloseCause> {
    if send_request(xml, "result", (local, remote), None, key).await? {
        Ok(())
    } else {
        Err(CloseCause::Lost(
            format!("the peer has refused dialback; check the certificate and the DNS records of {local}").into(),
        ))
    }
}

/// A dialback request from the peer: `result` asks to be authenticated, and `verify` asks this server to check one of
/// its own keys.
pub(super) struct Request {
    pub(super) local_domain: String,
    pub(super) remote_domain: String,
    /// The stream id that a `verify` asks about.
    stream_id_to_verify: Option<String>,
    key: String,
    /// Whether the peer's certificate already authenticates the domain (XEP-0344).
    pub(super) has_valid_certificate: bool,
}

impl Request {
    /// Reads a request and checks it against the federation policy. `chain` is the peer's certificate chain. The error
    /// is the dialback error to answer with.
    pub(super) fn parse(
        context: &PeerContext,
        element: &Element,
        chain: &CertificateChain,
    ) -> Result<Self, StanzaError> {
        let domains = &context.config.domain_policy;
        let local_domain =
            parse_domain(element.attribute("to")).filter(|it| domains.is_local(it)).ok_or_else(|| {
                StanzaError::new(Condition::ItemNotFound).with_text("this server does not host the domain")
            })?;
        let remote = parse_domain(element.attribute("from")).filter(|it| domains.is_remote(it)).ok_or_else(|| {
            StanzaError::new(Condition::NotAllowed).with_text("this server does not federate with your domain")
        })?;
        let stream_id_to_verify =
            (element.name() == "verify").then(|| element.attribute("id").unwrap_or_default().to_owned());
        let verification = context.config.trust_store.verify(chain, &remote);
        let is_authentication = stream_id_to_verify.is_none();
        if let Err(cause) = &verification
            && is_authentication
            && !domains.allows_dialback(&remote)
        {
            tracing::info!(
                domain = remote,
                cause = cause.english(),
                "refused a server without a valid certificate; federation.dialback can allow it"
            );
            let text = format!("your certificate is not valid for {remote}: {cause}");
            return Err(StanzaError::new(Condition::NotAuthorized).with_text(text));
        }
        Ok(Self {
            local_domain,
            remote_domain: remote,
            stream_id_to_verify,
            key: element.text().trim().to_owned(),
            has_valid_certificate: verification.is_ok(),
        })
    }

    pub(super) fn is_authentication(&self) -> bool {
        self.stream_id_to_verify.is_none()
    }

    /// Returns the request and whether its dialback key is valid. `stream_id` identifies the requesting stream, and
    /// `quota_key` is the address whose quota the check uses.
    pub(super) async fn verify_key(
        self,
        context: PeerContext,
        stream_id: String,
        quota_key: Option<std::net::IpAddr>,
    ) -> (Self, Verdict) {
        let check = async {
            match &self.stream_id_to_verify {
                Some(id) => self.is_own_key(&context, id).await,
                None if self.has_valid_certificate => Ok(true),
                None => self.ask_authoritative_server(&context, &stream_id, quota_key).await,
            }
        };
        let verdict = context.negotiate(check).await.map_err(|error| {
            tracing::info!(domain = self.remote_domain, %error, "cannot verify a dialback key");
            if !self.is_authentication() {
                return StanzaError::new(Condition::InternalServerError);
            }
            let text = format!("cannot verify the key with {}; check its DNS records and its port", self.remote_domain);
            StanzaError::new(Condition::RemoteServerNotFound).with_text(text)
        });
        (self, verdict)
    }

    /// Checks a `verify`: whether the key is the one that this server derives for the stream `stream_id`.
    async fn is_own_key(&self, context: &PeerContext, stream_id: &str) -> Result<bool, CloseCause> {
        let queue_jid = queue_address(&self.local_domain, &self.remote_domain)?;
        let expected = context.fetch_expected_auth_key(&queue_jid, stream_id).await?;
        Ok(!expected.is_empty() && Secret::from(expected.as_str()).matches(self.key.as_bytes()))
    }

    /// Checks a `result`: asks the remote domain's own server, on a new connection, whether it has issued the key.
    async fn ask_authoritative_server(
        &self,
        context: &PeerContext,
        stream_id: &str,
        quota_key: Option<std::net::IpAddr>,
    ) -> Result<bool, CloseCause> {
        let _permit = context.shared.admission.budgets.dialbacks.take(quota_key, 1).await;
        let local = self.local_domain.as_str();
        let remote = self.remote_domain.as_str();
        let mut unused_steps = Vec::new();
        let mut xml = outgoing::open_encrypted_stream(context, local, remote, &mut unused_steps).await?.xml;
        let is_valid = send_request(&mut xml, "verify", (local, remote), Some(stream_id), &self.key).await?;
        xml.close(&CloseCause::Closed).await;
        Ok(is_valid)
    }

    pub(super) fn write_answer(&self, xml: &mut XmlStream, verdict: &Verdict) {
        let name = if self.is_authentication() { "result" } else { "verify" };
        write_element(
            xml,
            name,
            (&self.local_domain, &self.remote_domain),
            self.stream_id_to_verify.as_deref(),
            Content::Verdict(verdict),
        );
    }
}
