//! The client's side of PLAIN (RFC 4616) and SCRAM (RFC 5802, 7677).

use super::message::{BindingFlag, are_valid_extensions, downgrade_hash_input, escape_name, is_nonce, take_attribute};
use super::scram::{self, SaltedPassword};
use super::{ChannelBindingType, ChannelBindings, Hash, Mechanism, decode_base64, encode_base64};
use crate::Secret;

/// The lowest iteration count that the client accepts. A legitimate server never uses fewer (RFC 7677 §4).
pub const ITERATIONS_MIN: u32 = 4096;

/// The highest iteration count that the client accepts. More would keep it busy for minutes.
pub const ITERATIONS_MAX: u32 = 10_000_000;

/// The server's offer and the client's constraints, from which a mechanism is chosen.
#[derive(Clone, Copy, Debug)]
pub struct SelectionInput<'a> {
    /// The names of the mechanisms offered.
    pub mechanisms: &'a [String],
    /// The channel binding types offered (XEP-0440), or `None` if the server does not advertise them.
    pub binding_types: Option<&'a [String]>,
    /// The channel binding data available on the client's side.
    pub bindings: &'a ChannelBindings,
    /// The mechanisms that may be chosen. Include PLAIN only over TLS.
    pub allowed: &'a [Mechanism],
}

/// The username and password to authenticate with.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The localpart of the account.
    pub username: String,
    /// The password, prepared by [`super::prepare_password`].
    pub password: Secret,
}

/// The reason why the client aborts authentication. The server is faulty or an impostor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// A message is malformed for the mechanism, or arrives out of order.
    #[error("the server's message is malformed: {0}")]
    Malformed(&'static str),
    /// An iteration count outside [`ITERATIONS_MIN`] to [`ITERATIONS_MAX`].
    #[error("the server asks for {0} iterations")]
    Iterations(u32),
    /// The server offered other mechanisms or channel bindings than the client received (XEP-0474), so the list was
    /// tampered with.
    #[error("the server's list of mechanisms or channel bindings was altered in transit")]
    Downgrade,
    /// The server's signature is wrong or missing, so the server has not proved that it holds the account's
    /// credentials.
    #[error("the server's authentication proof is missing or invalid")]
    NotAuthentic,
}

/// The chosen mechanism and its channel binding flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MechanismChoice {
    /// The mechanism for `<auth/>`.
    pub mechanism: Mechanism,
    binding_flag: BindingFlag,
    /// The server's offer, in the form that XEP-0474 hashes.
    server_offer: String,
}

/// Chooses the strongest offered mechanism, in the order of [`Mechanism::ALL`]. Returns `None` if none may be used.
///
/// The GS2 flag is `y` if the client supports channel binding but saw no `-PLUS` mechanism. A server that did offer one
/// then detects the downgrade attack (RFC 5802 §6, T13).
pub fn select_mechanism(input: &SelectionInput<'_>) -> Option<MechanismChoice> {
    let binding_type = select_binding_type(input);
    let mechanism = Mechanism::ALL.iter().copied().find(|mechanism| {
        let is_offered = input.mechanisms.iter().any(|name| name == mechanism.name());
        let lacks_binding = mechanism.is_plus() && binding_type.is_none();
        is_offered && input.allowed.contains(mechanism) && !lacks_binding
    })?;

    let is_plus_offered = input.mechanisms.iter().any(|name| name.ends_with("-PLUS"));
    let binding_flag = match binding_type {
        Some(kind) if mechanism.is_plus() => BindingFlag::Bound(kind),
        _ if !is_plus_offered && !input.bindings.is_empty() => BindingFlag::NotOffered,
        _ => BindingFlag::Unsupported,
    };
    let offered_types = input.binding_types.unwrap_or_default().iter().map(String::as_str);
    let server_offer = downgrade_hash_input(input.mechanisms.iter().map(String::as_str), offered_types);
    Some(MechanismChoice { mechanism, binding_flag, server_offer })
}

/// The strongest channel binding type that both sides support.
fn select_binding_type(input: &SelectionInput<'_>) -> Option<ChannelBindingType> {
    input.bindings.types().find(|kind| match input.binding_types {
        Some(offered) => offered.iter().any(|name| name == kind.name()),
        None => true,
    })
}

/// One authentication, from `<auth/>` to `<success/>`.
#[derive(Debug)]
pub struct Exchange {
    state: State,
    /// The salted password, derived in this exchange or an earlier one.
    salted_password: Option<SaltedPassword>,
}

#[derive(Debug)]
enum State {
    /// PLAIN: the only message has been sent.
    Plain,
    /// SCRAM: waits for the server's salt and iteration count.
    AwaitingServerFirst(SentClientFirst),
    /// SCRAM: waits for the server's signature.
    AwaitingServerFinal { hash: Hash, salted_password: Secret, auth_message: Vec<u8> },
    /// SCRAM: the server's signature arrived in a separate challenge and is valid.
    Verified,
    /// The exchange has failed.
    Failed,
}

/// The values that a SCRAM client keeps from its first message, to compute its proof.
#[derive(Debug)]
struct SentClientFirst {
    hash: Hash,
    /// The GS2 header and the channel binding data, which `c=` carries.
    channel_binding: Vec<u8>,
    /// The first message without its GS2 header (`client-first-message-bare`).
    client_first_bare: String,
    /// The client's part of the nonce.
    nonce: String,
    /// The offer that the client has received, in the form that XEP-0474 hashes.
    server_offer: String,
    password: Secret,
}

impl Exchange {
    /// Starts an exchange and returns the initial response. `nonce` has the same requirements as
    /// [`super::server::Context::nonce`].
    pub fn start(
        choice: &MechanismChoice,
        credentials: &Credentials,
        bindings: &ChannelBindings,
        nonce: String,
    ) -> (Self, Vec<u8>) {
        match choice.mechanism {
            Mechanism::Plain => {
                let response = [b"\0", credentials.username.as_bytes(), b"\0", credentials.password.expose()].concat();
                (Self { state: State::Plain, salted_password: None }, response)
            }
            Mechanism::Scram { hash, .. } => {
                let header = choice.binding_flag.gs2_header();
                let client_first_bare = format!("n={},r={nonce}", escape_name(&credentials.username));
                let response = format!("{header}{client_first_bare}").into_bytes();
                let binding_data = match choice.binding_flag {
                    BindingFlag::Bound(kind) => bindings.data(kind).unwrap_or_default(),
                    BindingFlag::NotOffered | BindingFlag::Unsupported => &[],
                };
                let state = State::AwaitingServerFirst(SentClientFirst {
                    hash,
                    channel_binding: [header.as_bytes(), binding_data].concat(),
                    client_first_bare,
                    nonce,
                    server_offer: choice.server_offer.clone(),
                    password: credentials.password.clone(),
                });
                (Self { state, salted_password: None }, response)
            }
        }
    }

    /// Reuses the salted password that an earlier exchange derived from the same password.
    #[must_use]
    pub fn with_cached_password(self, salted: Option<SaltedPassword>) -> Self {
        Self { salted_password: salted, ..self }
    }

    /// The salted password, for reuse in later exchanges.
    pub fn salted_password(&self) -> Option<&SaltedPassword> {
        self.salted_password.as_ref()
    }

    /// Takes a decoded challenge and returns the response. Runs PBKDF2, which takes milliseconds of CPU, unless the
    /// salted password is already known.
    ///
    /// # Errors
    /// The challenge is invalid (see [`ClientError`]). The caller must close the stream.
    pub fn handle_challenge(&mut self, challenge: &[u8]) -> Result<Vec<u8>, ClientError> {
        match std::mem::replace(&mut self.state, State::Failed) {
            State::AwaitingServerFirst(sent) => self.handle_server_first(sent, challenge),
            // Some servers send their signature as a last challenge, instead of inside `<success/>`.
            State::AwaitingServerFinal { hash, salted_password, auth_message } => {
                verify_server_final(hash, &salted_password, &auth_message, challenge)?;
                self.state = State::Verified;
                Ok(Vec::new())
            }
            State::Plain | State::Verified | State::Failed => Err(ClientError::Malformed("a challenge out of order")),
        }
    }

    /// Checks `server-first-message`, and returns `client-final-message` with the client's proof.
    fn handle_server_first(&mut self, sent: SentClientFirst, challenge: &[u8]) -> Result<Vec<u8>, ClientError> {
        let SentClientFirst { hash, channel_binding, client_first_bare, nonce, server_offer, password } = sent;
        let first = ServerFirst::parse(challenge, &nonce)?;
        if let Some(offer_hash) = first.offer_hash
            && offer_hash != encode_base64(&hash.compute_digest(server_offer.as_bytes()))
        {
            return Err(ClientError::Downgrade);
        }

        let salted = match self.salted_password.take() {
            Some(cached) if cached.is_for(hash, &first.salt, first.iterations) => cached,
            _ => SaltedPassword::derive(hash, &password, first.salt, first.iterations),
        };
        let without_proof = format!("c={},r={}", encode_base64(&channel_binding), first.nonce);
        let auth_message = format!("{client_first_bare},{},{without_proof}", first.message).into_bytes();
        let proof = encode_base64(&scram::client_proof(hash, &salted.password, &auth_message));

        self.state = State::AwaitingServerFinal { hash, salted_password: salted.password.clone(), auth_message };
        self.salted_password = Some(salted);
        Ok(format!("{without_proof},p={proof}").into_bytes())
    }

    /// Takes the decoded additional data of `<success/>`.
    ///
    /// # Errors
    /// [`ClientError::NotAuthentic`] if the signature is wrong or the success is premature. Unexpected data is also an
    /// error. Close the stream.
    pub fn verify_success(&mut self, data: &[u8]) -> Result<(), ClientError> {
        match std::mem::replace(&mut self.state, State::Failed) {
            State::Plain | State::Verified if data.is_empty() => Ok(()),
            State::AwaitingServerFinal { hash, salted_password, auth_message } => {
                verify_server_final(hash, &salted_password, &auth_message, data)
            }
            State::Plain | State::Verified => Err(ClientError::Malformed("unexpected additional data in <success/>")),
            State::AwaitingServerFirst(_) | State::Failed => Err(ClientError::NotAuthentic),
        }
    }
}

/// The parsed `server-first-message`.
struct ServerFirst<'m> {
    message: &'m str,
    nonce: &'m str,
    salt: Vec<u8>,
    iterations: u32,
    /// The hash of the server's offer (XEP-0474). Older servers send none.
    offer_hash: Option<&'m str>,
}

impl<'m> ServerFirst<'m> {
    fn parse(message: &'m [u8], client_nonce: &str) -> Result<Self, ClientError> {
        let message = std::str::from_utf8(message).map_err(|_| ClientError::Malformed("not UTF-8"))?;
        let mut rest = message;
        let nonce = take_attribute(&mut rest, 'r')
            .filter(|nonce| is_nonce(nonce) && nonce.len() > client_nonce.len() && nonce.starts_with(client_nonce))
            .ok_or(ClientError::Malformed("the server's nonce does not extend the client's nonce"))?;
        let salt = take_attribute(&mut rest, 's')
            .and_then(|salt| decode_base64(salt).ok())
            .filter(|salt| !salt.is_empty())
            .ok_or(ClientError::Malformed("the salt"))?;
        let iterations: u32 = take_attribute(&mut rest, 'i')
            .and_then(|count| count.parse().ok())
            .ok_or(ClientError::Malformed("the iteration count"))?;
        if !are_valid_extensions(rest) {
            return Err(ClientError::Malformed("an extension"));
        }
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ClientError::Iterations(iterations));
        }
        let offer_hash = rest.split(',').find_map(|attribute| attribute.strip_prefix("h="));
        Ok(Self { message, nonce, salt, iterations, offer_hash })
    }
}

/// Checks `server-final-message`.
fn verify_server_final(
    hash: Hash,
    salted_password: &Secret,
    auth_message: &[u8],
    message: &[u8],
) -> Result<(), ClientError> {
    let mut rest = std::str::from_utf8(message).map_err(|_| ClientError::NotAuthentic)?;
    let signature = take_attribute(&mut rest, 'v').and_then(|text| decode_base64(text).ok());
    match signature {
        Some(signature) if scram::verify_server_signature(hash, salted_password, auth_message, &signature) => Ok(()),
        _ => Err(ClientError::NotAuthentic),
    }
}

/// The former name of [`SelectionInput`].
#[deprecated(note = "renamed to `SelectionInput`")]
pub type Terms<'a> = SelectionInput<'a>;

/// The former name of [`MechanismChoice`].
#[deprecated(note = "renamed to `MechanismChoice`")]
pub type Choice = MechanismChoice;

/// The former name of [`select_mechanism`].
#[deprecated(note = "renamed to `select_mechanism`")]
pub use select_mechanism as choose;

#[allow(clippy::missing_errors_doc)]
impl Exchange {
    /// The former name of [`Self::salted_password`].
    #[deprecated(note = "renamed to `salted_password`")]
    pub fn salted(&self) -> Option<&SaltedPassword> {
        self.salted_password()
    }

    /// The former name of [`Self::handle_challenge`].
    #[deprecated(note = "renamed to `handle_challenge`")]
    pub fn challenge(&mut self, challenge: &[u8]) -> Result<Vec<u8>, ClientError> {
        self.handle_challenge(challenge)
    }

    /// The former name of [`Self::verify_success`].
    #[deprecated(note = "renamed to `verify_success`")]
    pub fn success(&mut self, data: &[u8]) -> Result<(), ClientError> {
        self.verify_success(data)
    }
}
