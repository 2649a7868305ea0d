//! The client's authentication, in the SASL of RFC 6120 §6 and in SASL2 (XEP-0388) with Bind 2, FAST and upgrade tasks.

use super::{Action, Failure, Initiating, Phase, Resumption, State, StepResult, send_action};
use crate::negotiation::header::{random_token, sasl_element, sasl2_element};
use crate::sasl::client::{ClientError, Credentials, Exchange, SelectionInput, select_mechanism};
use crate::sasl::fast::{self, HashedToken, Token};
use crate::sasl::login::{UserAgent, upgrade_task_name};
use crate::sasl::{Hash, Mechanism, SaslCondition, SaslFailure, bearer, client, decode_base64, encode_base64, scram};
use crate::stream_management::{Command, Failed, ServerElement};
use crate::{Element, FullJid, Secret, ns};

/// Login options other than the password.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Identifies this client installation. If set, SASL2, Bind 2 and FAST are used where they are offered, and the
    /// configured resource is only a prefix of the bound one.
    pub agent: Option<UserAgent>,
    /// The FAST token to try first. It is sent without waiting for the server's features.
    pub token: Option<SavedToken>,
    /// An OAuth access token, to use instead of the password.
    pub bearer: Option<Secret>,
    /// Uses EXTERNAL where it is offered. Set this if the client presents a TLS certificate.
    pub certificate: bool,
    /// Logs in as a guest.
    pub anonymous: bool,
}

/// A FAST token as a client keeps it between logins.
#[derive(Clone, Debug)]
pub struct SavedToken {
    /// The mechanism that the token was issued for.
    pub mechanism: HashedToken,
    /// The token that the server issued.
    pub token: Token,
    /// The replay counter to send with the token's next use. It must grow with each attempt.
    pub count: u64,
}

/// An authentication in progress.
#[derive(Debug)]
pub(super) struct Login {
    kind: LoginKind,
    is_sasl2: bool,
    token_request: Option<HashedToken>,
    /// The hash function of the current upgrade task.
    upgrade_hash: Option<Hash>,
}

#[derive(Debug)]
enum LoginKind {
    Password(Exchange),
    /// A FAST login, with the proof that the server must send.
    Token(Secret),
    Bearer,
    /// No server proof is expected: the mechanism has none, or it has already been verified.
    NoServerProof,
}

fn decode_sasl_data(element: Option<&Element>) -> Result<Vec<u8>, Failure> {
    let text = element.map(Element::text).unwrap_or_default();
    decode_base64(text.trim()).map_err(|_| Failure::Challenge(ClientError::Malformed("it is not base64")))
}

fn mechanism_names(list: Option<&Element>) -> Vec<String> {
    list.into_iter().flat_map(Element::children).filter(|it| it.name() == "mechanism").map(Element::text).collect()
}

impl Initiating {
    /// Builds `<authenticate/>` with the saved FAST token, if this connection supports the token's channel binding.
    pub(super) fn build_token_login(&self) -> Option<(Box<Login>, Element)> {
        let (Some(_agent), Some(saved)) = (&self.options.agent, &self.options.token) else { return None };
        let binding = saved.mechanism.binding(self.channel_bindings.as_ref()?)?;
        let proof = fast::client_proof(&saved.token.secret, binding);
        let response = [self.config.account.local()?.as_bytes(), b"\0", proof.expose()].concat();
        let element = self.sasl2_request(saved.mechanism.name(), &response);
        let kind = LoginKind::Token(fast::server_proof(&saved.token.secret, binding));
        let login = Login { kind, is_sasl2: true, token_request: Some(saved.mechanism), upgrade_hash: None };
        Some((
            Box::new(login),
            element.with_child(Element::new(ns::FAST, "fast").with("count", saved.count.to_string())),
        ))
    }

    fn sasl2_request(&self, mechanism: &str, response: &[u8]) -> Element {
        let resume = self
            .resumption
            .clone()
            .map(|Resumption { previous, handled }| Command::Resume { previous, handled }.to_element());
        let tag = self.config.resource.as_ref().map(|tag| Element::new(ns::BIND2, "tag").with_text(tag));
        Element::new(ns::SASL2, "authenticate")
            .with("mechanism", mechanism)
            .with_child(sasl2_element("initial-response", response))
            .with_children(self.options.agent.as_ref().map(UserAgent::to_element))
            .with_children(resume)
            .with_child(Element::new(ns::BIND2, "bind").with_children(tag))
    }

    pub(super) fn authenticate(&mut self, features: &Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        let may_use_sasl2 = self.options.agent.is_some() && self.channel_bindings.is_some();
        let sasl2 = if may_use_sasl2 { features.child(ns::SASL2, "authentication") } else { None };
        let (kind, mechanism, response) =
            self.start_mechanism(features, &mechanism_names(sasl2.or(features.child(ns::SASL, "mechanisms"))), random)?;
        self.mechanism = mechanism;
        let mut login = Box::new(Login { kind, is_sasl2: sasl2.is_some(), token_request: None, upgrade_hash: None });
        let Some(sasl2) = sasl2 else {
            let auth = Element::new(ns::SASL, "auth").with("mechanism", mechanism).with_text(encode_base64(&response));
            return Ok((State::Authenticating(login), vec![send_action(auth)]));
        };
        let offered =
            mechanism_names(sasl2.child(ns::SASL2, "inline").and_then(|inline| inline.child(ns::FAST, "fast")));
        let is_usable = |it: &HashedToken| {
            self.channel_bindings.iter().any(|tls| it.binding(tls).is_some())
                && offered.iter().any(|name| name == it.name())
        };
        login.token_request = HashedToken::ALL.into_iter().find(is_usable);
        let request =
            login.token_request.map(|it| Element::new(ns::FAST, "request-token").with("mechanism", it.name()));
        let upgrades =
            sasl2.children().filter(|it| it.is(ns::SASL_UPGRADE, "upgrade") && upgrade_hash(&it.text()).is_some());
        let upgrades =
            if matches!(login.kind, LoginKind::Password(_)) { upgrades.cloned().collect() } else { Vec::new() };
        let element = self.sasl2_request(mechanism, &response).with_children(request).with_children(upgrades);
        Ok((State::Authenticating(login), vec![send_action(element)]))
    }

    /// Chooses a mechanism. Returns its state, its name and its initial response.
    fn start_mechanism(
        &mut self,
        features: &Element,
        offered: &[String],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Result<(LoginKind, &'static str, Vec<u8>), Failure> {
        let offers = |name| offered.iter().any(|it| it == name);
        let no_mechanism = || Failure::NoMechanism(offered.join(" "));
        if self.options.certificate && offers("EXTERNAL") {
            return Ok((LoginKind::NoServerProof, "EXTERNAL", self.config.account.as_str().into()));
        }
        if self.options.anonymous {
            if !offers("ANONYMOUS") {
                return Err(no_mechanism());
            }
            return Ok((LoginKind::NoServerProof, "ANONYMOUS", Vec::new()));
        }
        if let Some(token) = self.options.bearer.clone() {
            let request = bearer::Request {
                authzid: self.config.account.local().map(|_| self.config.account.to_string()),
                token,
            };
            let has_tls = self.channel_bindings.is_some();
            if !offers(bearer::NAME) || !has_tls {
                return Err(no_mechanism());
            }
            return Ok((LoginKind::Bearer, bearer::NAME, request.to_bytes()));
        }
        let binding_types: Option<Vec<String>> = features
            .child(ns::SASL_CHANNEL_BINDING, "sasl-channel-binding")
            .map(|list| list.children().filter_map(|it| it.attribute("type")).map(str::to_owned).collect());
        let bindings = self.channel_bindings.clone().unwrap_or_default();
        let mut allowed = self.config.mechanisms.clone();
        allowed.retain(|mechanism| self.channel_bindings.is_some() || *mechanism != Mechanism::Plain);
        let selection = SelectionInput {
            mechanisms: offered,
            binding_types: binding_types.as_deref(),
            bindings: &bindings,
            allowed: &allowed,
        };
        let choice = select_mechanism(&selection).ok_or_else(no_mechanism)?;
        let credentials = Credentials {
            username: self.config.account.local().unwrap_or_default().to_owned(),
            password: self.password()?,
        };
        let (exchange, response) = Exchange::start(&choice, &credentials, &bindings, random_token(random));
        Ok((
            LoginKind::Password(exchange.with_cached_password(self.salted_password.take())),
            choice.mechanism.name(),
            response,
        ))
    }

    fn password(&self) -> Result<Secret, Failure> {
        bearer::prepare_password_or_jwt(&self.config.password).ok_or(Failure::Password)
    }

    /// Handles the server's next element.
    pub(super) fn continue_login(
        &mut self,
        mut login: Box<Login>,
        element: &Element,
        random: &mut dyn FnMut(&mut [u8]),
    ) -> StepResult {
        let namespace = if login.is_sasl2 { ns::SASL2 } else { ns::SASL };
        if element.namespace() != namespace {
            return Err(Failure::Protocol("an element out of order"));
        }
        let reply = match (element.name(), login.is_sasl2) {
            ("challenge", is_sasl2) => {
                let response = match &mut login.kind {
                    LoginKind::Password(exchange) => exchange.handle_challenge(&decode_sasl_data(Some(element))?)?,
                    LoginKind::Bearer => bearer::ERROR_RESPONSE.to_vec(),
                    _ => return Err(ClientError::Malformed("a challenge out of order").into()),
                };
                if is_sasl2 {
                    send_action(sasl2_element("response", &response))
                } else {
                    Action::Send(sasl_element("response", &response))
                }
            }
            ("success", false) => {
                self.verify_server_proof(&mut login, &decode_sasl_data(Some(element))?)?;
                let (state, mut actions) = self.send_header(Phase::Authenticated)?;
                actions.insert(0, Action::Restart);
                return Ok((state, actions));
            }
            ("success", true) => return self.on_sasl2_success(*login, element),
            ("continue", true) => self.begin_upgrade(&mut login, element)?,
            ("task-data", true) => self.answer_upgrade_task(&login, element)?,
            ("failure", _) => return self.on_failure(&login, element, random),
            _ => return Err(Failure::Protocol("an unknown SASL element")),
        };
        Ok((State::Authenticating(login), vec![reply]))
    }

    /// Checks the server's proof, for mechanisms that have one.
    fn verify_server_proof(&mut self, login: &mut Login, data: &[u8]) -> Result<(), Failure> {
        match std::mem::replace(&mut login.kind, LoginKind::NoServerProof) {
            LoginKind::Password(mut exchange) => {
                exchange.verify_success(data)?;
                self.salted_password = exchange.salted_password().cloned();
            }
            LoginKind::Token(expected) if !expected.matches(data) => return Err(Failure::ServerNotAuthentic),
            _ => {}
        }
        Ok(())
    }

    fn begin_upgrade(&mut self, login: &mut Login, element: &Element) -> Result<Action, Failure> {
        // Only a server that has proved its knowledge of the password gets a key derived from it.
        let may_upgrade = matches!(login.kind, LoginKind::Password(_)) || login.upgrade_hash.is_some();
        self.verify_server_proof(login, &decode_sasl_data(element.child(ns::SASL2, "additional-data"))?)?;
        let mut tasks = element.child(ns::SASL2, "tasks").into_iter().flat_map(Element::children);
        let hash = if may_upgrade { tasks.find_map(|task| upgrade_hash(&task.text())) } else { None };
        let hash = hash.ok_or(Failure::Protocol("the server asks for a SASL2 task that is not supported"))?;
        login.upgrade_hash = Some(hash);
        Ok(send_action(Element::new(ns::SASL2, "next").with("task", upgrade_task_name(hash))))
    }

    fn answer_upgrade_task(&self, login: &Login, element: &Element) -> Result<Action, Failure> {
        let salt = element.child(ns::SCRAM_UPGRADE, "salt");
        let iterations = salt.and_then(|salt| salt.attribute("iterations")?.parse().ok());
        let (hash, iterations) =
            login.upgrade_hash.zip(iterations).ok_or(ClientError::Malformed("the data of an upgrade task"))?;
        if !(client::ITERATIONS_MIN..=client::ITERATIONS_MAX).contains(&iterations) {
            return Err(ClientError::Iterations(iterations).into());
        }
        let salted = scram::salted_password(hash, &self.password()?, &decode_sasl_data(salt)?, iterations);
        let hash = Element::new(ns::SCRAM_UPGRADE, "hash").with_text(encode_base64(salted.expose()));
        Ok(send_action(Element::new(ns::SASL2, "task-data").with_child(hash)))
    }

    /// Handles `<failure/>`. If the server refused a FAST token, drops the token and tries the other credentials.
    fn on_failure(&mut self, login: &Login, element: &Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        let mut failure = SaslFailure::from_element(element);
        failure.text = failure.text.or_else(|| element.child(ns::SASL2, "text").map(Element::text));
        let is_token_refused =
            matches!(login.kind, LoginKind::Token(_)) && failure.condition != SaslCondition::TemporaryAuthFailure;
        if !is_token_refused {
            return Err(failure.into());
        }
        self.options.token = None;
        let features = self.unauthenticated_features.take().ok_or_else(|| failure.clone())?;
        self.authenticate(&features, random).map_err(|_| failure.into())
    }

    fn on_sasl2_success(&mut self, mut login: Login, success: &Element) -> StepResult {
        self.verify_server_proof(&mut login, &decode_sasl_data(success.child(ns::SASL2, "additional-data"))?)?;
        if let Some((token, mechanism)) =
            success.child(ns::FAST, "token").and_then(Token::parse).zip(login.token_request)
        {
            self.options.token = Some(SavedToken { mechanism, token, count: 1 });
        }
        let notice = success.children().find_map(|child| ServerElement::read(child).ok().flatten());
        let is_bound = success.child(ns::BIND2, "bound").is_some();
        let refusal = match notice {
            Some(ServerElement::Resumed { handled }) => {
                return Ok((
                    State::Finished,
                    vec![Action::Resumed { handled, features: Element::new(ns::STREAM, "features") }],
                ));
            }
            Some(ServerElement::Failed(failed)) => Some(failed),
            // If the server ignored the inline `<resume/>` and bound nothing, resumption can still be tried after its
            // features arrive.
            _ => is_bound.then_some(Failed { condition: None, handled: None }),
        };
        let mut actions = Vec::new();
        // A refusal is reported only if the client has asked to resume.
        if let Some(refusal) = refusal
            && self.resumption.take().is_some()
        {
            actions.push(Action::NotResumed(refusal));
        }
        if !is_bound {
            return Ok((State::AwaitingFeatures(Phase::Authenticated), actions));
        }
        let jid = success.child(ns::SASL2, "authorization-identifier").and_then(|it| FullJid::parse(&it.text()).ok());
        Ok((State::Bound(jid.ok_or(Failure::Protocol("the bound address is malformed"))?), actions))
    }
}

fn upgrade_hash(task: &str) -> Option<Hash> {
    [Hash::Sha512, Hash::Sha256].into_iter().find(|hash| upgrade_task_name(*hash) == task)
}
