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
            (State::AwaitingSalt(first), CredentialAnswer::Salt { salt, iterations }) => {
                let nonce = format!("{}{}", first.nonce, self.context.nonce);
                let challenge = format!("r={nonce},s={},i={iterations},h={}", encode_base64(&salt), self.offer_hash());
                let step = Step::Challenge(challenge.clone().into_bytes());
                self.state =
                    State::AwaitingClientFinal(Box::new(SentChallenge { client_first: first, nonce, challenge }));
                step
            }
            (State::CheckingProof { account }, CredentialAnswer::Accepted { server_signature }) => {
                Step::Success { account, data: format!("v={}", encode_base64(&server_signature)).into_bytes() }
            }
            // The answer does not match the pending credential query, which is a server bug.
            _ => Step::Failure(SaslCondition::TemporaryAuthFailure.into()),
        }
    }

    fn handle_plain(&mut self, message: &[u8]) -> Result<Step, SaslFailure> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let mut fields = message.split('\0');
        let (Some(authzid), Some(authcid), Some(password), None) =
            (fields.next(), fields.next(), fields.next(), fields.next())
        else {
            return Err(malformed("the message does not have three fields"));
        };
        let account = self.resolve_account(authcid, Some(authzid).filter(|authzid| !authzid.is_empty()))?;
        let password = bearer::prepare_password_or_jwt(&Secret::from(password)).ok_or(SaslCondition::NotAuthorized)?;
        self.state = State::CheckingPassword { account: account.clone() };
        Ok(Step::Ask(CredentialQuery::Password { account, password }))
    }

    fn handle_client_first(&mut self, hash: Hash, plus: bool, message: &[u8]) -> Result<Step, SaslFailure> {
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let mut fields = message.splitn(3, ',');
        let (Some(flag), Some(authzid), Some(client_first_bare)) = (fields.next(), fields.next(), fields.next()) else {
            return Err(malformed("the GS2 header is not complete"));
        };
        let authzid = match authzid {
            "" => None,
            field => Some(field.strip_prefix("a=").and_then(unescape_name).ok_or(malformed("a= is malformed"))?),
        };
        let header = &message[..message.len() - client_first_bare.len()];
        if client_first_bare.starts_with("m=") {
            return Err(malformed("a mandatory extension is not supported"));
        }
        let mut rest = client_first_bare;
        let name = take_attribute(&mut rest, 'n').and_then(unescape_name).ok_or(malformed("n= is malformed"))?;
        let nonce =
            take_attribute(&mut rest, 'r').filter(|nonce| is_nonce(nonce)).ok_or(malformed("r= is malformed"))?;
        if !are_valid_extensions(rest) {
            return Err(malformed("an extension is malformed"));
        }
        let account = self.resolve_account(&name, authzid.as_deref())?;
        let channel_binding = self.binding_data(flag, plus).map(|data| [header.as_bytes(), data].concat());
        self.has_refused_binding = channel_binding.is_err();
        let channel_binding = channel_binding?;
        let question = CredentialQuery::Salt { account: account.clone(), hash };
        self.state = State::AwaitingSalt(ClientFirst {
            account,
            channel_binding,
            client_first_bare: client_first_bare.into(),
            nonce: nonce.into(),
        });
        Ok(Step::Ask(question))
    }

    fn handle_client_final(&mut self, sent_challenge: SentChallenge, message: &[u8]) -> Result<Step, SaslFailure> {
        let Mechanism::Scram { hash, .. } = self.mechanism else { return Err(SaslCondition::MalformedRequest.into()) };
        let message = std::str::from_utf8(message).map_err(|_| malformed("the message is not UTF-8"))?;
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or(malformed("p= is missing"))?;
        let mut rest = without_proof;
        let binding = take_attribute(&mut rest, 'c').ok_or(malformed("c= is missing"))?;
        let nonce = take_attribute(&mut rest, 'r').ok_or(malformed("r= is missing"))?;
        if !are_valid_extensions(rest) {
            return Err(malformed("an extension is malformed"));
        }
        // A single `=` means empty data in a SASL element, but here it is invalid base64.
        let decode =
            |text: &str| decode_base64(text).ok().filter(|data| !data.is_empty()).ok_or(malformed("not base64"));
        let proof = decode(proof)?;
        // This detects a man in the middle who relays messages between two TLS connections (RFC 5802 §6).
        self.has_refused_binding = decode(binding)? != sent_challenge.client_first.channel_binding;
        if self.has_refused_binding || nonce != sent_challenge.nonce {
            return Err(SaslCondition::NotAuthorized.into());
        }
        if proof.len() != hash.output_len() {
            return Err(malformed("the proof has a wrong length"));
        }
        let auth_message =
            format!("{},{},{without_proof}", sent_challenge.client_first.client_first_bare, sent_challenge.challenge)
                .into_bytes();
        let account = sent_challenge.client_first.account;
        self.state = State::CheckingProof { account: account.clone() };
        Ok(Step::Ask(CredentialQuery::Proof { account, hash, auth_message, proof: Secret::new(proof) }))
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
        match (BindingFlag::parse(flag).ok_or(malformed("the channel binding's type is not known"))?, plus) {
            (BindingFlag::Bound(kind), true) => {
                self.context.bindings.data(kind).ok_or(malformed("the channel binding's type is not offered"))
            }
            (BindingFlag::NotOffered, false) if self.context.offered.iter().any(|it| it.is_plus()) => {
                Err(SaslFailure {
                    condition: SaslCondition::NotAuthorized,
                    text: Some("channel binding is offered, but the offer did not reach the client".into()),
                })
            }
            (BindingFlag::NotOffered | BindingFlag::Unsupported, false) => Ok(&[]),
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
