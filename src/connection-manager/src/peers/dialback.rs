//! Server dialback (XEP-0220). A response is accepted only on the connection that this server opened for the request (T54).

use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Element, Secret, escape_into};

use super::tls::CertificateChain;
use super::xml::{CloseCause, XmlStream};
use super::{PeerContext, outgoing, parse_domain, queue_address};

pub(super) const NAMESPACE: &str = "jabber:server:dialback";

/// Writes a dialback element with the prefix `db`, because many servers recognise no other form.
fn write_element(
    xml: &mut XmlStream,
    name: &str,
    (from, to): (&str, &str),
    id: Option<&str>,
    validity: Option<bool>,
    key: &str,
) {
    xml.write(&format!("<db:{name}"));
    let result_type = validity.map(|is_valid| if is_valid { "valid" } else { "invalid" });
    xml.write_attributes(&[("from", Some(from)), ("to", Some(to)), ("id", id), ("type", result_type)]);
    xml.write(">");
    escape_into(&mut xml.output, key);
    xml.write(&format!("</db:{name}>"));
}

/// Sends a request, and returns whether the peer's answer says "valid".
async fn send_request(
    xml: &mut XmlStream,
    name: &str,
    (local, remote): (&str, &str),
    id: Option<&str>,
    key: &str,
) -> Result<bool, CloseCause> {
    write_element(xml, name, (local, remote), id, None, key);
    loop {
        let answer = xml.read_element().await?;
        let has_expected_domains = parse_domain(answer.attribute("from")).as_deref() == Some(remote)
            && parse_domain(answer.attribute("to")).as_deref() == Some(local);
        if answer.is(NAMESPACE, name) && has_expected_domains && id.is_none_or(|id| answer.attribute("id") == Some(id))
        {
            return Ok(answer.attribute("type") == Some("valid"));
        }
    }
}

/// Authenticates the local domain by dialback on an outgoing stream.
pub(super) async fn prove_domain(xml: &mut XmlStream, local: &str, remote: &str, key: &str) -> Result<(), CloseCause> {
    match send_request(xml, "result", (local, remote), None, key).await? {
        true => Ok(()),
        false => Err(CloseCause::Lost(format!(
            "the peer has refused dialback; check the certificate and the DNS records of {local}"
        ))),
    }
}

/// A dialback request from the peer: `result` asks to be authenticated, and `verify` asks this server to check one of its own keys.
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
    pub(super) fn parse(
        context: &PeerContext,
        element: &Element,
        chain: &CertificateChain,
    ) -> Result<Self, CloseCause> {
        let domains = &context.config.domain_policy;
        let local_domain = parse_domain(element.attribute("to"))
            .filter(|it| domains.is_local(it))
            .ok_or(StreamCondition::HostUnknown)?;
        let remote = parse_domain(element.attribute("from"))
            .filter(|it| domains.is_remote(it))
            .ok_or(StreamCondition::InvalidFrom)?;
        let stream_id_to_verify = match (element.name(), element.attribute("type")) {
            ("result", None) => None,
            ("verify", None) => Some(element.attribute("id").unwrap_or_default().to_owned()),
            _ => {
                return Err(CloseCause::refused(
                    StreamCondition::UnsupportedStanzaType,
                    "received an unsolicited dialback response",
                ));
            }
        };
        let verification = context.config.trust_store.verify(chain, &remote);
        if let Some(cause) =
            verification.as_ref().err().filter(|_| stream_id_to_verify.is_none() && !domains.allows_dialback(&remote))
        {
            tracing::info!(
                domain = remote,
                cause,
                "refused a server without a valid certificate; federation.dialback can allow it"
            );
            return Err(CloseCause::refused(
                StreamCondition::NotAuthorized,
                format!("your certificate is not valid for {remote}: {cause}"),
            ));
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

    /// Returns the request and whether its dialback key is valid. `stream_id` identifies the requesting stream, and `quota_key` is the
    /// address whose quota the check uses.
    pub(super) async fn verify_key(
        self,
        context: PeerContext,
        stream_id: String,
        quota_key: Option<std::net::IpAddr>,
    ) -> (Self, bool) {
        let check = async {
            match &self.stream_id_to_verify {
                Some(id) => {
                    let expected = context
                        .fetch_expected_auth_key(&queue_address(&self.local_domain, &self.remote_domain)?, id)
                        .await?;
                    Ok(!expected.is_empty() && Secret::from(expected.as_str()).matches(self.key.as_bytes()))
                }
                None if self.has_valid_certificate => Ok(true),
                None => {
                    let _permit = context.shared.admission.budgets.dialbacks.take(quota_key, 1).await;
                    let mut xml = outgoing::open_encrypted_stream(
                        &context,
                        &self.local_domain,
                        &self.remote_domain,
                        &mut Vec::new(),
                    )
                    .await?
                    .xml;
                    let is_valid = send_request(
                        &mut xml,
                        "verify",
                        (&self.local_domain, &self.remote_domain),
                        Some(&stream_id),
                        &self.key,
                    )
                    .await?;
                    xml.close(&CloseCause::Closed).await;
                    Ok(is_valid)
                }
            }
        };
        let failed =
            |error: &CloseCause| tracing::info!(domain = self.remote_domain, %error, "cannot verify a dialback key");
        let is_valid = context.negotiate(check).await.inspect_err(failed).unwrap_or(false);
        (self, is_valid)
    }

    pub(super) fn write_answer(&self, xml: &mut XmlStream, is_valid: bool) {
        let name = if self.is_authentication() { "result" } else { "verify" };
        write_element(
            xml,
            name,
            (&self.local_domain, &self.remote_domain),
            self.stream_id_to_verify.as_deref(),
            Some(is_valid),
            "",
        );
    }
}
