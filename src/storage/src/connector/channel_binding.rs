//! Logs in with SCRAM-SHA-256-PLUS for `channel_binding=require`. sqlx lacks that mechanism, so the tunnel logs in on
//! its behalf.

use std::io;

use aws_lc_rs::digest;
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::client::TlsStream;
use vesta_xmpp::Secret;
use vesta_xmpp::sasl::client::{Credentials, Exchange, SelectionInput, select_mechanism};
use vesta_xmpp::sasl::{ChannelBindings, Hash, Mechanism, encode_base64};
use x509_parser::signature_algorithm::SignatureAlgorithm;

use super::message::{self, AUTHENTICATION, ERROR_RESPONSE, Failure, PASSWORD};
use crate::fault::TLS_SETTINGS_UNUSABLE;

const MECHANISM: Mechanism = Mechanism::Scram { hash: Hash::Sha256, plus: true };
const NONCE_BYTES: usize = 18;
const NOT_OFFERED: &str = "the server does not ask for SCRAM-SHA-256-PLUS. Use scram-sha-256 in pg_hba.conf and connect \
    without a pooler, or replace the parameter with sslmode=verify-full";

/// The object identifiers of signature algorithms and hash functions.
mod oid {
    pub(super) const RSA_WITH_SHA1: &str = "1.2.840.113549.1.1.5";
    pub(super) const RSA_WITH_SHA256: &str = "1.2.840.113549.1.1.11";
    pub(super) const RSA_WITH_SHA384: &str = "1.2.840.113549.1.1.12";
    pub(super) const RSA_WITH_SHA512: &str = "1.2.840.113549.1.1.13";
    pub(super) const ECDSA_WITH_SHA1: &str = "1.2.840.10045.4.1";
    pub(super) const ECDSA_WITH_SHA256: &str = "1.2.840.10045.4.3.2";
    pub(super) const ECDSA_WITH_SHA384: &str = "1.2.840.10045.4.3.3";
    pub(super) const ECDSA_WITH_SHA512: &str = "1.2.840.10045.4.3.4";
    pub(super) const SHA1: &str = "1.3.14.3.2.26";
    pub(super) const SHA256: &str = "2.16.840.1.101.3.4.2.1";
    pub(super) const SHA384: &str = "2.16.840.1.101.3.4.2.2";
    pub(super) const SHA512: &str = "2.16.840.1.101.3.4.2.3";
}

/// The kinds of `Authentication` message.
#[derive(Clone, Copy)]
enum Step {
    CleartextPassword = 3,
    Sasl = 10,
    SaslContinue = 11,
    SaslFinal = 12,
}

/// Asks sqlx for the password, which it may have from the URL, `PGPASSWORD` or `.pgpass`.
pub(super) async fn request_password(client: &mut UnixStream) -> io::Result<Secret> {
    message::write(client, AUTHENTICATION, &(Step::CleartextPassword as u32).to_be_bytes()).await?;
    let (_kind, body) = message::read(client).await?;
    let text = String::from_utf8(body).map_err(io::Error::other)?;
    let password = text.trim_end_matches('\0');
    // PostgreSQL uses a password unchanged if SASLprep refuses it.
    Ok(Secret::new(stringprep::saslprep(password).unwrap_or(password.into()).as_bytes()))
}

/// Returns once the server has proved that it knows the password and is the other end of this TLS connection.
pub(super) async fn authenticate(server: &mut TlsStream<TcpStream>, password: Secret) -> Result<(), Failure> {
    let offer = read_step(server, Step::Sasl).await?;
    let mechanisms = Vec::from_iter(String::from_utf8_lossy(&offer).split('\0').map(str::to_owned));
    let bindings = bindings_of(server)?;
    let input =
        SelectionInput { mechanisms: &mechanisms, binding_types: None, bindings: &bindings, allowed: &[MECHANISM] };
    let choice = select_mechanism(&input).ok_or_else(|| refusal(NOT_OFFERED))?;

    let mut nonce = [0; NONCE_BYTES];
    aws_lc_rs::rand::fill(&mut nonce).map_err(|_| io::Error::other("the random source has failed"))?;
    // The server takes the user's name from the start-up message.
    let credentials = Credentials { username: String::new(), password };
    let (mut exchange, client_first) = Exchange::start(&choice, &credentials, &bindings, encode_base64(&nonce));
    // `SASLInitialResponse` holds the name of the mechanism, a NUL, and the first message with its length.
    let length = (client_first.len() as u32).to_be_bytes();
    let initial_response = [MECHANISM.name().as_bytes(), b"\0", &length, &client_first].concat();
    message::write(server, PASSWORD, &initial_response).await?;

    let challenge = read_step(server, Step::SaslContinue).await?;
    // Deriving the key from the password takes thousands of hash iterations, which must not block a worker.
    let hashing = tokio::task::spawn_blocking(move || (exchange.handle_challenge(&challenge), exchange));
    let (proof, mut exchange) = hashing.await.map_err(io::Error::other)?;
    message::write(server, PASSWORD, &proof.map_err(refusal)?).await?;
    let server_proof = read_step(server, Step::SaslFinal).await?;
    exchange.verify_success(&server_proof).map_err(refusal)
}

/// The channel binding of this connection, which is a hash of the server's certificate.
fn bindings_of(server: &TlsStream<TcpStream>) -> Result<ChannelBindings, Failure> {
    let (_socket, tls) = server.get_ref();
    let hash = tls.peer_certificates().and_then(|chain| certificate_hash(chain.first()?));
    let hash = hash.ok_or_else(|| refusal("the server's certificate is not signed with RSA or ECDSA and SHA-2"))?;
    Ok(ChannelBindings { tls_exporter: None, tls_server_end_point: Some(hash) })
}

/// Reads the data of the expected step. Any other step, such as an early success, is refused.
async fn read_step(server: &mut TlsStream<TcpStream>, step: Step) -> Result<Vec<u8>, Failure> {
    let (kind, body) = message::read(server).await?;
    match (kind, body.strip_prefix(&(step as u32).to_be_bytes())) {
        (AUTHENTICATION, Some(data)) => Ok(data.to_vec()),
        (ERROR_RESPONSE, _) => Err(Failure(body)),
        _ => Err(refusal(NOT_OFFERED)),
    }
}

fn refusal(reason: impl std::fmt::Display) -> Failure {
    Failure::new(TLS_SETTINGS_UNUSABLE, &format!("channel_binding=require is set, but {reason}"))
}

/// The binding `tls-server-end-point` (RFC 5929 §4.1), which uses the hash function of the certificate's signature.
fn certificate_hash(der: &[u8]) -> Option<Vec<u8>> {
    let (_rest, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let signature = certificate.signature_algorithm;
    let id = match SignatureAlgorithm::try_from(&signature) {
        // RSA-PSS has one identifier for all hash functions, and names the hash function in its parameters.
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => parameters.hash_algorithm_oid().to_id_string(),
        _ => signature.algorithm.to_id_string(),
    };
    // The RFC prescribes SHA-256 for a certificate that is signed with SHA-1.
    let algorithm = match id.as_str() {
        oid::RSA_WITH_SHA1 | oid::ECDSA_WITH_SHA1 | oid::SHA1 => &digest::SHA256,
        oid::RSA_WITH_SHA256 | oid::ECDSA_WITH_SHA256 | oid::SHA256 => &digest::SHA256,
        oid::RSA_WITH_SHA384 | oid::ECDSA_WITH_SHA384 | oid::SHA384 => &digest::SHA384,
        oid::RSA_WITH_SHA512 | oid::ECDSA_WITH_SHA512 | oid::SHA512 => &digest::SHA512,
        _ => return None,
    };
    Some(digest::digest(algorithm, der).as_ref().to_vec())
}
