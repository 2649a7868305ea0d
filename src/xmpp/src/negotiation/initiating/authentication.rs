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
    /// The mechanism of the FAST token that the server may issue on success.
    token_request: Option<HashedToken>,
    /// The hash function of the current upgrade task.
    upgrade_hash: Option<Hash>,
}

/// The state of the mechanism in use.
#[derive(Debug)]
enum LoginKind {
    Password(Exchange),
    /// A FAST login, with the proof that the server must send.
    Token(Secret),
    Bearer,
    /// No server proof is expected: the mechanism has none, or it has already been verified.
    NoServerProof,
}

/// A chosen mechanism, ready for the client's first message.
struct MechanismStart {
    kind: LoginKind,
    name: &'static str,
    initial_response: Vec<u8>,
}

/// Decodes an element's base64 text. A missing element counts as empty data.
fn decode_sasl_data(element: Option<&Element>) -> Result<Vec<u8>, Failure> {
    let text = element.map(Element::text).unwrap_or_default();
    decode_base64(text.trim()).map_err(|_| Failure::Challenge(ClientError::Malformed("it is not base64")))
}

/// The names in the `<mechanism/>` children of `list`.
fn mechanism_names(list: Option<&Element>) -> Vec<String> {
    let Some(list) = list else { return Vec::new() };
    list.children().filter(|child| child.name() == "mechanism").map(Element::text).collect()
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
        let replay_counter = Element::new(ns::FAST, "fast").with("count", saved.count.to_string());
        Some((Box::new(login), element.with_child(replay_counter)))
    }

    /// Builds `<authenticate/>`, with inline requests to resume the earlier stream or else to bind a resource.
    fn sasl2_request(&self, mechanism: &str, response: &[u8]) -> Element {
        let mut request = Element::new(ns::SASL2, "authenticate")
            .with("mechanism", mechanism)
            .with_child(sasl2_element("initial-response", response));
        if let Some(agent) = &self.options.agent {
            request.push(agent.to_element());
        }
        if let Some(Resumption { previous, handled }) = self.resumption.clone() {
            request.push(Command::Resume { previous, handled }.to_element());
        }
        let tag = self.config.resource.as_ref().map(|tag| Element::new(ns::BIND2, "tag").with_text(tag));
        request.with_child(Element::new(ns::BIND2, "bind").with_children(tag))
    }

    /// Chooses a mechanism from the server's features and sends its first message, with SASL2 where possible.
    pub(super) fn authenticate(&mut self, features: &Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        // SASL2 needs a user agent and TLS. `channel_bindings` is `None` on a plaintext connection.
        let may_use_sasl2 = self.options.agent.is_some() && self.channel_bindings.is_some();
        let sasl2 = if may_use_sasl2 { features.child(ns::SASL2, "authentication") } else { None };
        let offered = mechanism_names(sasl2.or(features.child(ns::SASL, "mechanisms")));
        let MechanismStart { kind, name, initial_response } = self.start_mechanism(features, &offered, random)?;
        self.mechanism = name;

        let mut login = Box::new(Login { kind, is_sasl2: sasl2.is_some(), token_request: None, upgrade_hash: None });
        let Some(sasl2) = sasl2 else {
            let auth =
                Element::new(ns::SASL, "auth").with("mechanism", name).with_text(encode_base64(&initial_response));
            return Ok((State::Authenticating(login), vec![send_action(auth)]));
        };

        let mut request = self.sasl2_request(name, &initial_response);
        login.token_request = self.select_token_mechanism(sasl2);
        if let Some(mechanism) = login.token_request {
            request.push(Element::new(ns::FAST, "request-token").with("mechanism", mechanism.name()));
        }
        if matches!(login.kind, LoginKind::Password(_)) {
            request = request.with_children(supported_upgrades(sasl2));
        }
        Ok((State::Authenticating(login), vec![send_action(request)]))
    }

    /// The strongest FAST mechanism that the SASL2 feature offers and this connection supports.
    fn select_token_mechanism(&self, sasl2: &Element) -> Option<HashedToken> {
        let bindings = self.channel_bindings.as_ref()?;
        let inline = sasl2.child(ns::SASL2, "inline")?;
        let offered = mechanism_names(inline.child(ns::FAST, "fast"));
        HashedToken::ALL.into_iter().find(|mechanism| {
            let is_offered = offered.iter().any(|name| name == mechanism.name());
            is_offered && mechanism.binding(bindings).is_some()
        })
    }

    /// Chooses the credential to log in with: certificate, none (as a guest), bearer token or password, in this order.
    fn start_mechanism(
        &mut self,
        features: &Element,
        offered: &[String],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Result<MechanismStart, Failure> {
        let is_offered = |wanted: &str| offered.iter().any(|name| name == wanted);
        if self.options.certificate && is_offered("EXTERNAL") {
            let initial_response = self.config.account.as_str().into();
            return Ok(MechanismStart { kind: LoginKind::NoServerProof, name: "EXTERNAL", initial_response });
        }
        if self.options.anonymous {
            if !is_offered("ANONYMOUS") {
                return Err(no_usable_mechanism(offered));
            }
            return Ok(MechanismStart {
                kind: LoginKind::NoServerProof,
                name: "ANONYMOUS",
                initial_response: Vec::new(),
            });
        }
        if let Some(token) = self.options.bearer.clone() {
            let has_tls = self.channel_bindings.is_some();
            if !is_offered(bearer::NAME) || !has_tls {
                return Err(no_usable_mechanism(offered));
            }
            let account = &self.config.account;
            let authzid = if account.local().is_some() { Some(account.to_string()) } else { None };
            let initial_response = bearer::Request { authzid, token }.to_bytes();
            return Ok(MechanismStart { kind: LoginKind::Bearer, name: bearer::NAME, initial_response });
        }
        self.start_password_mechanism(features, offered, random)
    }

    /// Starts the strongest allowed SCRAM mechanism, or PLAIN.
    fn start_password_mechanism(
        &mut self,
        features: &Element,
        offered: &[String],
        random: &mut dyn FnMut(&mut [u8]),
    ) -> Result<MechanismStart, Failure> {
        let binding_types = offered_binding_types(features);
        let bindings = self.channel_bindings.clone().unwrap_or_default();
        let has_tls = self.channel_bindings.is_some();
        let mut allowed = self.config.mechanisms.clone();
        allowed.retain(|mechanism| has_tls || *mechanism != Mechanism::Plain);
        let selection = SelectionInput {
            mechanisms: offered,
            binding_types: binding_types.as_deref(),
            bindings: &bindings,
            allowed: &allowed,
        };
        let choice = select_mechanism(&selection).ok_or_else(|| no_usable_mechanism(offered))?;

        let credentials = Credentials {
            username: self.config.account.local().unwrap_or_default().to_owned(),
            password: self.password()?,
        };
        let (exchange, initial_response) = Exchange::start(&choice, &credentials, &bindings, random_token(random));
        let kind = LoginKind::Password(exchange.with_cached_password(self.salted_password.take()));
        Ok(MechanismStart { kind, name: choice.mechanism.name(), initial_response })
    }

    /// The configured password, prepared for SASL.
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
        let reply = match element.name() {
            "challenge" => answer_challenge(&mut login, element)?,
            "success" if login.is_sasl2 => return self.on_sasl2_success(*login, element),
            "success" => return self.on_sasl_success(*login, element),
            "continue" if login.is_sasl2 => self.begin_upgrade(&mut login, element)?,
            "task-data" if login.is_sasl2 => self.answer_upgrade_task(&login, element)?,
            "failure" => return self.on_failure(&login, element, random),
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

    /// Handles `<continue/>`: selects the first SCRAM upgrade task (XEP-0480) that the client supports.
    fn begin_upgrade(&mut self, login: &mut Login, element: &Element) -> Result<Action, Failure> {
        // Only a server that has proved its knowledge of the password gets a key derived from it. If `upgrade_hash` is
        // set, the server has done so before an earlier task.
        let may_upgrade = matches!(login.kind, LoginKind::Password(_)) || login.upgrade_hash.is_some();
        self.verify_server_proof(login, &decode_sasl_data(element.child(ns::SASL2, "additional-data"))?)?;
        let mut tasks = element.child(ns::SASL2, "tasks").into_iter().flat_map(Element::children);
        let hash = if may_upgrade { tasks.find_map(|task| upgrade_hash(&task.text())) } else { None };
        let hash = hash.ok_or(Failure::Protocol("the server asks for a SASL2 task that is not supported"))?;
        login.upgrade_hash = Some(hash);
        Ok(send_action(Element::new(ns::SASL2, "next").with("task", upgrade_task_name(hash))))
    }

    /// Handles `<task-data/>`: derives the salted password with the server's new parameters, and sends it.
    fn answer_upgrade_task(&self, login: &Login, element: &Element) -> Result<Action, Failure> {
        let salt = element.child(ns::SCRAM_UPGRADE, "salt");
        let iterations: Option<u32> = salt.and_then(|salt| salt.attribute("iterations")?.parse().ok());
        let (Some(hash), Some(iterations)) = (login.upgrade_hash, iterations) else {
            return Err(ClientError::Malformed("the data of an upgrade task").into());
        };
        if !(client::ITERATIONS_MIN..=client::ITERATIONS_MAX).contains(&iterations) {
            return Err(ClientError::Iterations(iterations).into());
        }
        let salted = scram::salted_password(hash, &self.password()?, &decode_sasl_data(salt)?, iterations);
        let hash_element = Element::new(ns::SCRAM_UPGRADE, "hash").with_text(encode_base64(salted.expose()));
        Ok(send_action(Element::new(ns::SASL2, "task-data").with_child(hash_element)))
    }

    /// Handles `<failure/>`. If the server refused a FAST token, drops the token and tries the other credentials.
    fn on_failure(&mut self, login: &Login, element: &Element, random: &mut dyn FnMut(&mut [u8])) -> StepResult {
        let mut failure = SaslFailure::from_element(element);
        failure.text = failure.text.or_else(|| element.child(ns::SASL2, "text").map(Element::text));
        // A temporary failure says nothing about the token, so the token is kept.
        let is_token_refused =
            matches!(login.kind, LoginKind::Token(_)) && failure.condition != SaslCondition::TemporaryAuthFailure;
        if !is_token_refused {
            return Err(failure.into());
        }
        self.options.token = None;
        let features = self.unauthenticated_features.take().ok_or_else(|| failure.clone())?;
        // If no other credential can be used, report the token's failure.
        self.authenticate(&features, random).map_err(|_| failure.into())
    }

    /// Handles the `<success/>` of RFC 6120, after which the stream restarts.
    fn on_sasl_success(&mut self, mut login: Login, success: &Element) -> StepResult {
        self.verify_server_proof(&mut login, &decode_sasl_data(Some(success))?)?;
        let (state, mut actions) = self.send_header(Phase::Authenticated)?;
        actions.insert(0, Action::Restart);
        Ok((state, actions))
    }

    /// Handles the `<success/>` of SASL2, and saves the FAST token in it.
    fn on_sasl2_success(&mut self, mut login: Login, success: &Element) -> StepResult {
        self.verify_server_proof(&mut login, &decode_sasl_data(success.child(ns::SASL2, "additional-data"))?)?;
        if let Some(token) = success.child(ns::FAST, "token").and_then(Token::parse)
            && let Some(mechanism) = login.token_request
        {
            self.options.token = Some(SavedToken { mechanism, token, count: 1 });
        }
        self.on_inline_results(success)
    }

    /// Handles the results of the inline requests to resume and to bind.
    fn on_inline_results(&mut self, success: &Element) -> StepResult {
        let notice = success.children().find_map(|child| ServerElement::read(child).ok().flatten());
        let is_bound = success.child(ns::BIND2, "bound").is_some();
        let refusal = match notice {
            Some(ServerElement::Resumed { handled }) => {
                let features = Element::new(ns::STREAM, "features");
                return Ok((State::Finished, vec![Action::Resumed { handled, features }]));
            }
            Some(ServerElement::Failed(failed)) => Some(failed),
            // The server has bound a resource without answering `<resume/>`, which counts as a refusal.
            _ if is_bound => Some(Failed { condition: None, handled: None }),
            // If the server ignored the inline `<resume/>` and bound nothing, resumption can still be tried after its
            // features arrive.
            _ => None,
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

/// Builds the `<response/>` to a `<challenge/>`.
fn answer_challenge(login: &mut Login, challenge: &Element) -> Result<Action, Failure> {
    let response = match &mut login.kind {
        LoginKind::Password(exchange) => exchange.handle_challenge(&decode_sasl_data(Some(challenge))?)?,
        // In OAUTHBEARER, a challenge reports an error, which the client must acknowledge (RFC 7628 §3.2.3).
        LoginKind::Bearer => bearer::ERROR_RESPONSE.to_vec(),
        _ => return Err(ClientError::Malformed("a challenge out of order").into()),
    };
    if login.is_sasl2 {
        Ok(send_action(sasl2_element("response", &response)))
    } else {
        Ok(Action::Send(sasl_element("response", &response)))
    }
}

fn no_usable_mechanism(offered: &[String]) -> Failure {
    Failure::NoMechanism(offered.join(" "))
}

/// The channel binding types in the server's features (XEP-0440), or `None` if it does not list them.
fn offered_binding_types(features: &Element) -> Option<Vec<String>> {
    let list = features.child(ns::SASL_CHANNEL_BINDING, "sasl-channel-binding")?;
    Some(list.children().filter_map(|binding| binding.attribute("type")).map(str::to_owned).collect())
}

/// The `<upgrade/>` elements of the SASL2 feature whose task the client can perform.
fn supported_upgrades(sasl2: &Element) -> Vec<Element> {
    let upgrades = sasl2.children().filter(|child| child.is(ns::SASL_UPGRADE, "upgrade"));
    upgrades.filter(|upgrade| upgrade_hash(&upgrade.text()).is_some()).cloned().collect()
}

/// The hash function of the upgrade task with this name, if the client supports it.
fn upgrade_hash(task: &str) -> Option<Hash> {
    [Hash::Sha512, Hash::Sha256].into_iter().find(|hash| upgrade_task_name(*hash) == task)
}
