//! The server's side of PLAIN (RFC 4616) and SCRAM (RFC 5802, 7677).
//!
//! ```text
//! PLAIN   client: authzid NUL authcid NUL password   → Ask(Password) → Success
//! SCRAM   client: gs2-header n=user,r=nonce          → Ask(Salt)     → Challenge: r=nonces,s=salt,i=iterations,h=offer
//!         client: c=binding,r=nonces,p=proof         → Ask(Proof)    → Success: v=signature
//! ```
//!
//! `h=` is XEP-0474: the hash of the offered lists of mechanisms and channel bindings. The proof covers it, so a client
//! detects whether the lists were tampered with in transit (threat T13).
//!
//! Nothing here depends on whether an account exists. The holder of the verifiers must answer for unknown accounts as
//! for known ones (threat T14). The steps are then identical byte for byte, except for the salt and proof.

use super::message::{
    BindingFlag, are_valid_extensions, downgrade_hash_input, is_nonce, take_attribute, unescape_name,
};
use super::{ChannelBindings, CredentialAnswer, CredentialQuery, Hash, Mechanism, SaslCondition, SaslFailure};
use super::{bearer, decode_base64, encode_base64};
use crate::{BareJid, Jid, JidError, Secret};

/// The properties of the stream that an exchange needs.
#[derive(Clone, Debug)]
pub struct Context {
    /// The virtual host: accounts are `localpart@host`.
    pub host: BareJid,
    /// The connection's channel binding data.
    pub bindings: ChannelBindings,
    /// The mechanisms offered. If a client reports no `-PLUS` although one was offered, the offer was downgraded
    /// (threat T13).
    pub offered: Vec<Mechanism>,
    /// The server's part of the nonce: printable ASCII without comma, at least 18 unpredictable characters.
    pub nonce: String,
}

/// The caller's next step in an exchange.
#[derive(Debug)]
pub enum Step {
    /// Send this challenge, then pass the client's response to [`Exchange::respond`].
    Challenge(Vec<u8>),
    /// Send this query to the node that holds the SCRAM verifiers, then call [`Exchange::handle_answer`].
    Ask(CredentialQuery),
    /// The client has authenticated as `account`.
    Success {
        /// The authenticated account.
        account: BareJid,
        /// Additional data with success (RFC 6120 §6.4.6): the server's signature; empty for PLAIN.
        data: Vec<u8>,
    },
    /// The exchange has failed. The client may start another.
    Failure(SaslFailure),
}

/// One authentication, from `<auth/>` to success or failure.
#[derive(Debug)]
pub struct Exchange {
    mechanism: Mechanism,
    context: Context,
    /// Offered mechanisms that [`Mechanism`] has no variant for.
    other_mechanisms: Vec<&'static str>,
    named_account: Option<BareJid>,
    has_refused_binding: bool,
    state: State,
}

#[derive(Debug)]
enum State {
    /// Waits for the client's first message.
    AwaitingClientFirst,
    /// PLAIN: waits for the result of the password check.
    CheckingPassword { account: BareJid },
    /// SCRAM: waits for the salt.
    AwaitingSalt(ClientFirst),
    /// SCRAM: waits for the client's final message.
    AwaitingClientFinal(Box<SentChallenge>),
    /// SCRAM: waits for the result of the proof check.
    CheckingProof { account: BareJid },
    /// Success or failure has been reported.
    Finished,
}

/// The parsed first message of the client.
#[derive(Debug)]
struct ClientFirst {
    account: BareJid,
    /// `gs2-header` and the channel binding data, which `c=` must repeat.
    channel_binding: Vec<u8>,
    /// The client's first message without its GS2 header (`client-first-message-bare`).
    client_first_bare: String,
    /// The client's part of the nonce.
    nonce: String,
}

/// The SCRAM messages so far, which the client's final message must match.
#[derive(Debug)]
struct SentChallenge {
    client_first: ClientFirst,
    /// The client's nonce followed by the server's.
    nonce: String,
    /// The challenge as it was sent (`server-first-message`).
    challenge: String,
}

impl Exchange {
    /// Starts an exchange. `mechanism` must be one that was offered.
    pub fn new(mechanism: Mechanism, context: Context) -> Self {
        Self {
            mechanism,
            context,
            other_mechanisms: Vec::new(),
            named_account: None,
            has_refused_binding: false,
            state: State::AwaitingClientFirst,
        }
    }

    /// The account of the client's user name, even if the exchange has failed since.
    pub(crate) fn named_account(&self) -> Option<&BareJid> {
        self.named_account.as_ref()
    }

    /// Whether the exchange has failed because of the client's channel binding.
    pub(crate) fn has_refused_binding(&self) -> bool {
        self.has_refused_binding
    }

    /// Names the offered mechanisms that are not in [`Context::offered`]. The downgrade protection hash (XEP-0474)
    /// covers them too.
    #[must_use]
    pub fn with_other_mechanisms(self, other_mechanisms: Vec<&'static str>) -> Self {
        Self { other_mechanisms, ..self }
    }

    /// Takes a decoded client message. `None` is an `<auth/>` without initial response. It is answered with an empty
    /// challenge, because both mechanisms are client-first (RFC 4422 §5).
    pub fn respond(&mut self, message: Option<&[u8]>) -> Step {
        let state = std::mem::replace(&mut self.state, State::Finished);
        let outcome = match (state, message) {
            (State::AwaitingClientFirst, None) => {
                self.state = State::AwaitingClientFirst;
                Ok(Step::Challenge(Vec::new()))
            }
            (State::AwaitingClientFirst, Some(message)) => match self.mechanism {
                Mechanism::Plain => self.handle_plain(message),
                Mechanism::Scram { hash, plus } => self.handle_client_first(hash, plus, message),
            },
            (State::AwaitingClientFinal(sent_challenge), Some(message)) => {
                self.handle_client_final(*sent_challenge, message)
            }
            _ => Err(SaslCondition::MalformedRequest.into()),
        };
        outcome.unwrap_or_else(Step::Failure)
    }

    /// Continues the exchange with the answer to the credential query of [`Step::Ask`].
    pub fn handle_answer(&mut self, answer: CredentialAnswer) -> Step {
        match (std::mem::replace(&mut self.state, State::Finished), answer) {
            (_, CredentialAnswer::Denied(condition)) => Step::Failure(condition.into()),
            (State::CheckingPassword { account }, CredentialAnswer::Accepted { .. }) => {
                Step::Success { account, data: Vec::new() }
            }
            (State::AwaitingSalt(client_first), CredentialAnswer::Salt { salt, iterations }) => {
                self.send_server_first(client_first, &salt, iterations)
            }
            (State::CheckingProof { account }, CredentialAnswer::Accepted { server_signature }) => {
                Step::Success { account, data: format!("v={}", encode_base64(&server_signature)).into_bytes() }
            }
            // The answer does not match the pending credential query, which is a server bug.
            _ => Step::Failure(SaslCondition::TemporaryAuthFailure.into()),
        }
    }

    /// Builds SCRAM's challenge (`server-first-message`), and waits for the client's proof.
    fn send_server_first(&mut self, client_first: ClientFirst, salt: &[u8], iterations: u32) -> Step {
        let nonce = format!("{}{}", client_first.nonce, self.context.nonce);
        let challenge = format!("r={nonce},s={},i={iterations},h={}", encode_base64(salt), self.offer_hash());
        let step = Step::Challenge(challenge.clone().into_bytes());
        self.state = State::AwaitingClientFinal(Box::new(SentChallenge { client_first, nonce, challenge }));
        step
    }

    /// Reads the only message of PLAIN, and asks whether its password is correct.
    fn handle_plain(&mut self, message: &[u8]) -> Result<Step, SaslFailure> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let mut fields = message.split('\0');
        let (Some(authzid), Some(authcid), Some(password), None) =
            (fields.next(), fields.next(), fields.next(), fields.next())
        else {
            return Err(malformed("the message does not have three fields"));
        };
        let authzid = if authzid.is_empty() { None } else { Some(authzid) };
        let account = self.resolve_account(authcid, authzid)?;
        let password = bearer::prepare_password_or_jwt(&Secret::from(password)).ok_or(SaslCondition::NotAuthorized)?;
        self.state = State::CheckingPassword { account: account.clone() };
        Ok(Step::Ask(CredentialQuery::Password { account, password }))
    }

    /// Checks the account and the channel binding of SCRAM's first message, and asks for the account's salt.
    fn handle_client_first(&mut self, hash: Hash, plus: bool, message: &[u8]) -> Result<Step, SaslFailure> {
        let fields = ClientFirstFields::parse(message)?;
        let account = self.resolve_account(&fields.username, fields.authzid.as_deref())?;
        let channel_binding = match self.binding_data(fields.binding_flag, plus) {
            Ok(data) => [fields.gs2_header.as_bytes(), data].concat(),
            Err(failure) => {
                self.has_refused_binding = true;
                return Err(failure);
            }
        };
        let question = CredentialQuery::Salt { account: account.clone(), hash };
        self.state = State::AwaitingSalt(ClientFirst {
            account,
            channel_binding,
            client_first_bare: fields.client_first_bare.into(),
            nonce: fields.nonce.into(),
        });
        Ok(Step::Ask(question))
    }

    /// Checks that SCRAM's final message matches the earlier ones, and asks whether its proof is valid.
    fn handle_client_final(&mut self, sent_challenge: SentChallenge, message: &[u8]) -> Result<Step, SaslFailure> {
        let Mechanism::Scram { hash, .. } = self.mechanism else { return Err(SaslCondition::MalformedRequest.into()) };
        let SentChallenge { client_first, nonce, challenge } = sent_challenge;
        let fields = ClientFinalFields::parse(message)?;
        // This detects a man in the middle who relays messages between two TLS connections (RFC 5802 §6).
        self.has_refused_binding = fields.channel_binding != client_first.channel_binding;
        if self.has_refused_binding || fields.nonce != nonce {
            return Err(SaslCondition::NotAuthorized.into());
        }
        if fields.proof.len() != hash.output_len() {
            return Err(malformed("the proof has a wrong length"));
        }
        let auth_message =
            format!("{},{challenge},{}", client_first.client_first_bare, fields.without_proof).into_bytes();
        let account = client_first.account;
        self.state = State::CheckingProof { account: account.clone() };
        Ok(Step::Ask(CredentialQuery::Proof { account, hash, auth_message, proof: Secret::new(fields.proof) }))
    }

    /// XEP-0474: the hash of this stream's offer, for the client to compare.
    fn offer_hash(&self) -> String {
        let Mechanism::Scram { hash, .. } = self.mechanism else { return String::new() };
        let mechanisms = self.context.offered.iter().map(|it| it.name()).chain(self.other_mechanisms.iter().copied());
        let binding_types = self.context.bindings.types().map(|it| it.name());
        encode_base64(&hash.compute_digest(downgrade_hash_input(mechanisms, binding_types).as_bytes()))
    }

    /// The channel binding data that the client's flag selects (RFC 5802 §6).
    fn binding_data(&self, flag: &str, plus: bool) -> Result<&[u8], SaslFailure> {
        let flag = BindingFlag::parse(flag).ok_or(malformed("the channel binding's type is not known"))?;
        let is_plus_offered = self.context.offered.iter().any(|mechanism| mechanism.is_plus());
        match flag {
            BindingFlag::Bound(kind) if plus => {
                self.context.bindings.data(kind).ok_or(malformed("the channel binding's type is not offered"))
            }
            // The client supports channel binding but saw no `-PLUS` mechanism, so the offer was altered in transit.
            BindingFlag::NotOffered if !plus && is_plus_offered => Err(SaslFailure {
                condition: SaslCondition::NotAuthorized,
                text: Some("channel binding is offered, but the offer did not reach the client".into()),
            }),
            BindingFlag::NotOffered | BindingFlag::Unsupported if !plus => Ok(&[]),
            _ => Err(malformed("the mechanism and the channel binding do not match")),
        }
    }

    /// Resolves a username to its account. `authzid`, if given, must name the same account (threat T12, RFC
    /// 6120 §6.3.8).
    ///
    /// Old libraries send the bare JID as the username, or the full JID as `authzid`. Both name the account without
    /// ambiguity.
    fn resolve_account(&mut self, authcid: &str, authzid: Option<&str>) -> Result<BareJid, SaslFailure> {
        let domain = self.context.host.domain();
        let account = if authcid.contains('@') {
            BareJid::parse(authcid).ok().filter(|account| account.domain() == domain)
        } else {
            account_jid(authcid, domain).ok()
        };
        let account = account.ok_or(SaslCondition::NotAuthorized)?;
        self.named_account = Some(account.clone());
        let is_own_account = match authzid {
            None => true,
            Some(authzid) if authzid.contains('@') => Jid::parse(authzid).is_ok_and(|jid| jid.to_bare() == account),
            Some(authzid) => account_jid(authzid, domain).is_ok_and(|jid| jid == account),
        };
        if is_own_account { Ok(account) } else { Err(SaslCondition::InvalidAuthzid.into()) }
    }
}

/// The fields of `client-first-message`: `flag,[a=authzid],n=username,r=nonce`.
struct ClientFirstFields<'m> {
    /// The flag and the authorization identity as they were sent, each with its comma.
    gs2_header: &'m str,
    binding_flag: &'m str,
    authzid: Option<String>,
    /// The message after the GS2 header.
    client_first_bare: &'m str,
    username: String,
    nonce: &'m str,
}

impl<'m> ClientFirstFields<'m> {
    fn parse(message: &'m [u8]) -> Result<Self, SaslFailure> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let mut fields = message.splitn(3, ',');
        let (Some(binding_flag), Some(authzid), Some(client_first_bare)) =
            (fields.next(), fields.next(), fields.next())
        else {
            return Err(malformed("the GS2 header is not complete"));
        };
        let authzid = match authzid {
            "" => None,
            field => Some(field.strip_prefix("a=").and_then(unescape_name).ok_or(malformed("a= is malformed"))?),
        };
        let gs2_header = &message[..message.len() - client_first_bare.len()];

        if client_first_bare.starts_with("m=") {
            return Err(malformed("a mandatory extension is not supported"));
        }
        let mut rest = client_first_bare;
        let username = take_attribute(&mut rest, 'n').and_then(unescape_name).ok_or(malformed("n= is malformed"))?;
        let nonce =
            take_attribute(&mut rest, 'r').filter(|nonce| is_nonce(nonce)).ok_or(malformed("r= is malformed"))?;
        if !are_valid_extensions(rest) {
            return Err(malformed("an extension is malformed"));
        }
        Ok(Self { gs2_header, binding_flag, authzid, client_first_bare, username, nonce })
    }
}

/// The fields of `client-final-message`: `c=channel binding,r=nonce,p=proof`.
struct ClientFinalFields<'m> {
    /// The message before `,p=`, which the proof signs.
    without_proof: &'m str,
    channel_binding: Vec<u8>,
    nonce: &'m str,
    proof: Vec<u8>,
}

impl<'m> ClientFinalFields<'m> {
    fn parse(message: &'m [u8]) -> Result<Self, SaslFailure> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let (without_proof, encoded_proof) = message.rsplit_once(",p=").ok_or(malformed("p= is missing"))?;
        let mut rest = without_proof;
        let encoded_binding = take_attribute(&mut rest, 'c').ok_or(malformed("c= is missing"))?;
        let nonce = take_attribute(&mut rest, 'r').ok_or(malformed("r= is missing"))?;
        if !are_valid_extensions(rest) {
            return Err(malformed("an extension is malformed"));
        }
        let proof = decode_attribute(encoded_proof)?;
        let channel_binding = decode_attribute(encoded_binding)?;
        Ok(Self { without_proof, channel_binding, nonce, proof })
    }
}

/// Decodes the base64 value of a SCRAM attribute. A single `=` means empty data in a SASL element, but is invalid here.
fn decode_attribute(text: &str) -> Result<Vec<u8>, SaslFailure> {
    match decode_base64(text) {
        Ok(data) if !data.is_empty() => Ok(data),
        _ => Err(malformed("not base64")),
    }
}

/// The account of a user name. A name such as `ann lee` is escaped (XEP-0106), unless it looks like an address.
pub(crate) fn account_jid(local: &str, domain: &str) -> Result<BareJid, JidError> {
    let parse = |local: &str| Jid::from_parts(Some(local), domain, None).map(|jid| jid.to_bare());
    match parse(local) {
        Err(_) if !local.contains(['@', '/']) => parse(&crate::jid::escape_local(local)),
        parsed => parsed,
    }
}

fn malformed(text: &str) -> SaslFailure {
    SaslFailure { condition: SaslCondition::MalformedRequest, text: Some(text.into()) }
}

#[allow(clippy::missing_errors_doc)]
impl Exchange {
    /// The former name of [`Self::handle_answer`].
    #[deprecated(note = "renamed to `handle_answer`")]
    pub fn answer(&mut self, answer: CredentialAnswer) -> Step {
        self.handle_answer(answer)
    }
}
