//! Servers for tests: one that follows a script, and one that lets a client log in.

use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio_rustls::TlsAcceptor;
use vesta_xmpp::negotiation::receiving::{Action, Event, Input, Offer, Output, Receiving};
use vesta_xmpp::sasl::login::{Credential, Verdict};
use vesta_xmpp::sasl::scram::{Keys, salted_password};
use vesta_xmpp::sasl::{ChannelBindings, CredentialAnswer, CredentialQuery, SaslCondition};
use vesta_xmpp::scan::{Limits, Scanner};
use vesta_xmpp::{Element, FullJid, Secret, ns};

use crate::stream::Transport;
use crate::{Client, Config, Established, Events, Keepalive, Stream, random};

pub const ACCOUNT: &str = "juliet@capulet.example";
pub const PASSWORD: &str = "r0m30myr0m30";

/// The client's configuration in tests: no keepalive and no reconnection.
pub fn config() -> Config {
    let config = Config::new(ACCOUNT, PASSWORD).expect("a bare JID");
    Config { keepalive: Keepalive::Off, reconnect: None, ..config }
}

/// A server whose reads and writes the test scripts.
pub struct ScriptedServer {
    pipe: Box<dyn Transport>,
    received: Vec<u8>,
}

impl ScriptedServer {
    /// Creates a client with an established session, and the scripted server at the other end.
    pub async fn with_client(config: Config) -> (Client, Events, ScriptedServer) {
        Self::with_features(config, Element::new(ns::STREAM, "features")).await
    }

    /// As [`ScriptedServer::with_client`], for a server that has offered these features.
    pub async fn with_features(config: Config, features: Element) -> (Client, Events, ScriptedServer) {
        let (client_end, server_end) = duplex(64 * 1024);
        let mut script = ScriptedServer::from_transport(Box::new(server_end));
        script
            .send("<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' version='1.0'>")
            .await;
        let established =
            Established { jid: FullJid::parse("juliet@capulet.example/balcony").expect("a JID"), features };
        let (client, events) = Client::from_stream(Stream::from_transport(client_end, &config), established, config);
        (client, events, script)
    }

    /// Creates a scripted server on an established stream.
    pub fn from_transport(pipe: Box<dyn Transport>) -> Self {
        Self { pipe, received: Vec::new() }
    }

    pub async fn send(&mut self, xml: &str) {
        self.pipe.write_all(xml.as_bytes()).await.expect("the client reads");
    }

    /// Reads and returns the client's output up to and including `end`.
    pub async fn read_until(&mut self, end: &str) -> String {
        loop {
            if let Some(at) = self.received.windows(end.len()).position(|window| window == end.as_bytes()) {
                let received: Vec<u8> = self.received.drain(..at + end.len()).collect();
                return String::from_utf8(received).expect("clients write UTF-8");
            }
            let read = self.pipe.read_buf(&mut self.received).await.expect("the pipe is readable");
            assert_ne!(read, 0, "the client closed after {:?}", String::from_utf8_lossy(&self.received));
        }
    }

    /// Reads the client's next stanza, which must be an empty element.
    pub async fn read_empty_element(&mut self) -> String {
        self.read_until("/>").await
    }

    /// Reads the client's remaining output until it closes the connection.
    pub async fn read_to_end(mut self) -> String {
        self.pipe.read_to_end(&mut self.received).await.expect("the pipe is readable");
        String::from_utf8(self.received).expect("clients write UTF-8")
    }
}

/// A certificate for a domain, and the key that belongs to it.
pub struct Identity {
    pub certificate: CertificateDer<'static>,
    key: KeyPair,
}

impl Identity {
    pub fn new(domain: &str) -> Self {
        Self::self_signed(&CertificateParams::new([domain.to_owned()]).expect("a domain"))
    }

    pub fn self_signed(parameters: &CertificateParams) -> Self {
        let key = KeyPair::generate().expect("a key");
        Self { certificate: parameters.self_signed(&key).expect("a certificate").der().clone(), key }
    }

    fn acceptor(&self) -> TlsAcceptor {
        let key = PrivateKeyDer::try_from(self.key.serialize_der()).expect("a key");
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("protocol versions")
            .with_no_client_auth()
            .with_single_cert(vec![self.certificate.clone()], key);
        let mut config = config.expect("the key is the certificate's");
        config.alpn_protocols = vec![b"xmpp-client".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }
}

/// A server that lets [`ACCOUNT`] log in.
pub struct LoginServer {
    pub identity: Option<Identity>,
    /// Plaintext that the server injects after `<proceed/>`.
    pub injected_plaintext: &'static str,
    /// The features offered after authentication in addition to resource binding.
    pub features: &'static str,
}

impl LoginServer {
    /// A plaintext server that offers stream management.
    pub const WITH_STREAM_MANAGEMENT: LoginServer =
        LoginServer { identity: None, injected_plaintext: "", features: "<sm xmlns='urn:xmpp:sm:3'/>" };

    /// Serves a login until the client binds, requests resumption or fails. Returns the connection with no unread
    /// input.
    pub async fn serve(&self, transport: impl Transport + 'static, direct_tls: bool) -> Box<dyn Transport> {
        let mut transport: Box<dyn Transport> = Box::new(transport);
        let mut machine = Receiving::new(Arc::new(self.feature_offer()));
        let mut outputs = Vec::new();
        if direct_tls {
            let bindings = self.accept_tls(&mut transport).await;
            outputs = machine.step(Input::Event(Event::TlsEstablished(bindings)), &mut random::fill);
        }
        let mut scanner = scanner();
        let mut unread = Vec::new();
        loop {
            let mut next = None;
            for output in outputs {
                let action = match output {
                    Output::Action(action) => action,
                    Output::Verify(attempt) => {
                        let Credential::Question(question) = &attempt.credential else {
                            panic!("only passwords are offered")
                        };
                        let account = machine.named_account().expect("the login names an account");
                        next = Some(Input::Verdict(Verdict::from_answer(account, answer_sasl(question))));
                        continue;
                    }
                    Output::Bind { .. } => unreachable!("Bind 2 is not offered"),
                };
                match action {
                    Action::Send(bytes) => {
                        transport.write_all(&bytes).await.expect("the client reads");
                        if bytes.starts_with(b"<proceed") {
                            transport.write_all(self.injected_plaintext.as_bytes()).await.expect("the client reads");
                        }
                        transport.flush().await.expect("the client reads");
                    }
                    Action::StartTls if !self.injected_plaintext.is_empty() => return transport,
                    Action::StartTls => {
                        scanner = self::scanner();
                        next = Some(Input::Event(Event::TlsEstablished(self.accept_tls(&mut transport).await)));
                    }
                    Action::Restart => scanner = self::scanner(),
                    Action::Bind { account, resource } => {
                        let resource = resource.unwrap_or_else(|| "given".into());
                        next =
                            Some(Input::Event(Event::Bound(Ok(account.with_resource(&resource).expect("a resource")))));
                    }
                    Action::Established(_) | Action::Resume { .. } | Action::Fail(_) | Action::Close => {
                        return transport;
                    }
                    Action::Register(_) | Action::Ask(_) => {
                        unreachable!("registration is not offered, and logins are verified")
                    }
                }
            }
            let input = match next {
                Some(input) => input,
                None => match next_item(&mut scanner, &mut unread, &mut transport).await {
                    Some(event) => Input::Event(event),
                    None => return transport,
                },
            };
            outputs = machine.step(input, &mut random::fill);
        }
    }

    fn feature_offer(&self) -> Offer {
        Offer {
            hosts: vec!["capulet.example".into()],
            starttls: self.identity.is_some(),
            require_tls: self.identity.is_some(),
            registration: false,
            stanza_bytes: (10_000, 262_144),
            idle_seconds: None,
            attempts_max: 2,
            features: self.features.into(),
        }
    }

    async fn accept_tls(&self, transport: &mut Box<dyn Transport>) -> ChannelBindings {
        let identity = self.identity.as_ref().expect("a server with TLS has a certificate");
        let plaintext = std::mem::replace(transport, Box::new(tokio::io::empty()));
        let Ok(secured) = identity.acceptor().accept(plaintext).await else { return ChannelBindings::default() };
        let exporter = secured.get_ref().1.export_keying_material(vec![0; 32], b"EXPORTER-Channel-Binding", Some(b""));
        *transport = Box::new(secured);
        ChannelBindings { tls_exporter: exporter.ok(), tls_server_end_point: None }
    }
}

fn scanner() -> Scanner {
    Scanner::new(Limits::AUTHENTICATED)
}

/// Reads the client's next item. Returns `None` if the client has disconnected.
async fn next_item(scanner: &mut Scanner, unread: &mut Vec<u8>, transport: &mut Box<dyn Transport>) -> Option<Event> {
    loop {
        let mut rest = &unread[..];
        let item = scanner.next(&mut rest).expect("clients write XMPP");
        let read = unread.len() - rest.len();
        unread.drain(..read);
        if let Some(item) = item {
            return Some(Event::Item(item));
        }
        if !matches!(transport.read_buf(unread).await, Ok(1..)) {
            return None;
        }
    }
}

const SALT: &[u8] = b"a salt of 16 byte";
const ITERATIONS: u32 = 4096;

fn answer_sasl(question: &CredentialQuery) -> CredentialAnswer {
    let keys =
        |hash| Keys::from_salted_password(hash, &salted_password(hash, &Secret::from(PASSWORD), SALT, ITERATIONS));
    match question {
        CredentialQuery::Salt { .. } => CredentialAnswer::Salt { salt: SALT.to_vec(), iterations: ITERATIONS },
        CredentialQuery::Proof { hash, auth_message, proof, .. } => {
            match keys(*hash).verify_proof(*hash, auth_message, proof) {
                Some(server_signature) => CredentialAnswer::Accepted { server_signature },
                None => CredentialAnswer::Denied(SaslCondition::NotAuthorized),
            }
        }
        CredentialQuery::Password { .. } => CredentialAnswer::Denied(SaslCondition::NotAuthorized),
    }
}
