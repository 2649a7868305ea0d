//! Login attempts and their results, exchanged between the node that runs SASL and the node that holds the credentials.

use super::fast::{HashedToken, Token};
use super::{CredentialAnswer, CredentialQuery, Hash, SaslCondition};
use crate::{BareJid, Element, Secret, ns};

/// The longest software or device name that is kept, in characters.
const AGENT_NAME_CHARS_MAX: usize = 100;
/// The number of hash bytes in a public id.
const PUBLIC_ID_BYTES: usize = 8;

/// An installation of a client (XEP-0388 §2.3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserAgent {
    /// The installation's stable id, which should be a UUID. It is never disclosed.
    pub id: String,
    /// The client's name.
    pub software: String,
    /// The device's name.
    pub device: String,
}

impl UserAgent {
    /// Parses `<user-agent/>`. `None` if it has no id.
    pub fn parse(element: &Element) -> Option<Self> {
        let id = element.attribute("id").filter(|id| !id.is_empty())?;
        Some(Self {
            id: id.to_owned(),
            software: agent_name(element, "software"),
            device: agent_name(element, "device"),
        })
    }

    /// Writes the `<user-agent/>`.
    pub fn to_element(&self) -> Element {
        let mut element = Element::new(ns::SASL2, "user-agent").with("id", &self.id);
        for (name, text) in [("software", &self.software), ("device", &self.device)] {
            if !text.is_empty() {
                element.push(Element::new(ns::SASL2, name).with_text(text));
            }
        }
        element
    }

    /// A hash of the installation's id that is safe to disclose. It differs between accounts.
    pub fn public_id(&self, account: &BareJid) -> String {
        let digest = Hash::Sha256.compute_digest(format!("{account}\0{}", self.id).as_bytes());
        hex::encode(&digest[..PUBLIC_ID_BYTES])
    }
}

/// The text of a child of `<user-agent/>`, shortened and without control characters. Empty if the child is missing.
fn agent_name(user_agent: &Element, child: &str) -> String {
    let text = user_agent.child(ns::SASL2, child).map(Element::text).unwrap_or_default();
    text.chars().filter(|character| !character.is_control()).take(AGENT_NAME_CHARS_MAX).collect()
}

/// The credential that a client presents.
#[derive(Clone, Debug)]
pub enum Credential {
    /// A password, salt request or proof from a PLAIN or SCRAM exchange.
    Question(CredentialQuery),
    /// An OAuth access token.
    Bearer(Secret),
    /// A client certificate or Kerberos ticket for the account, already verified by the node that runs SASL.
    Certificate,
    /// No credential: the account belongs to a new anonymous guest.
    Anonymous,
    /// The proof of a FAST token.
    Token(TokenProof),
    /// A stronger SCRAM verifier (XEP-0480), supplied by an authenticated stream.
    Upgrade {
        /// The upgrade that the server requested.
        task: Upgrade,
        /// The SaltedPassword that the client derived for the upgrade.
        salted_password: Secret,
    },
}

/// A login with a FAST token.
#[derive(Clone, Debug)]
pub struct TokenProof {
    /// The hashed-token mechanism in use.
    pub mechanism: HashedToken,
    /// The connection's channel binding data.
    pub binding: Vec<u8>,
    /// The client's proof.
    pub proof: Secret,
    /// The client's count of its uses of the token.
    pub count: Option<u64>,
    /// Whether the client asks to invalidate the token.
    pub invalidate: bool,
}

/// The parameters of a SCRAM verifier that an account lacks and the client should supply (XEP-0480).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The verifier's hash function.
    pub hash: Hash,
    /// The salt for deriving the verifier.
    pub salt: Vec<u8>,
    /// The iteration count.
    pub iterations: u32,
}

/// A login attempt.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The account, or the virtual host if only the credential identifies the user.
    pub account: BareJid,
    /// The credential that the client presented.
    pub credential: Credential,
    /// The client, if it has identified itself.
    pub agent: Option<UserAgent>,
    /// The mechanism that the client wants a new token for.
    pub token_request: Option<HashedToken>,
    /// The hash functions for which the client offers to supply a new SCRAM verifier (XEP-0480).
    pub upgrades: Vec<Hash>,
}

impl Attempt {
    /// Creates an attempt without a user agent, token request or upgrades.
    pub fn new(account: BareJid, credential: Credential) -> Self {
        Self { account, credential, agent: None, token_request: None, upgrades: Vec::new() }
    }
}

/// A successful login.
#[derive(Clone, Debug)]
pub struct Grant {
    /// The authenticated account.
    pub account: BareJid,
    /// The server's proof, for mechanisms that have one.
    pub signature: Vec<u8>,
    /// A new FAST token.
    pub token: Option<Token>,
    /// The verifiers that the client should supply.
    pub upgrades: Vec<Upgrade>,
}

impl Grant {
    /// Creates a successful login result without a new FAST token or SCRAM upgrades.
    pub fn new(account: BareJid, signature: Vec<u8>) -> Self {
        Self { account, signature, token: None, upgrades: Vec::new() }
    }
}

/// The answer to an [`Attempt`].
#[derive(Clone, Debug)]
pub enum Verdict {
    /// The answer to [`CredentialQuery::Salt`].
    Salt {
        /// The salt for deriving SaltedPassword.
        salt: Vec<u8>,
        /// The iteration count.
        iterations: u32,
    },
    /// The client is authenticated.
    Granted(Grant),
    /// The credential is rejected.
    Denied(SaslCondition),
    /// The credential belongs to the given account. The attempt must be repeated with that account.
    Redirect(BareJid),
}

impl Verdict {
    /// Converts `answer`, the reply to a [`CredentialQuery`] about `account`, into the result of a login attempt.
    pub fn from_answer(account: &BareJid, answer: CredentialAnswer) -> Self {
        match answer {
            CredentialAnswer::Salt { salt, iterations } => Verdict::Salt { salt, iterations },
            CredentialAnswer::Accepted { server_signature } => {
                Verdict::Granted(Grant::new(account.clone(), server_signature))
            }
            CredentialAnswer::Denied(condition) => Verdict::Denied(condition),
        }
    }
}

/// The name of the task that upgrades to a hash function (XEP-0480).
pub fn upgrade_task_name(hash: Hash) -> String {
    format!("UPGR-{}", super::Mechanism::Scram { hash, plus: false }.name())
}

/// The former name of [`upgrade_task_name`].
#[deprecated(note = "renamed to `upgrade_task_name`")]
pub use upgrade_task_name as upgrade_name;
