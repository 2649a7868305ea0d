//! The steps of SASL2 between authentication and `<success/>`: upgrade tasks (XEP-0480), then resumption (XEP-0198 §9)
//! or else Bind 2 (XEP-0386).
//!
//! An *upgrade task* has the client supply a SCRAM verifier for a hash function that its account lacks. The *driver* is
//! the caller that owns the socket, and that stores verifiers, resumes streams and binds resources.

use super::authentication::sasl_data;
use super::{Action, FailureCause, Output, Receiving, Resumed, State, not_authorized, send};
use crate::jid::prepare_resource;
use crate::negotiation::header::{random_token, sasl2_element};
use crate::sasl::fast::HashedToken;
use crate::sasl::login::{Attempt, Credential, Grant, UserAgent, Verdict, upgrade_task_name};
use crate::sasl::{Hash, SaslCondition, encode_base64};
use crate::scan::Item;
use crate::stanza_error::Condition;
use crate::stream_management::{self, Command, Refusal};
use crate::{Element, FullJid, Secret, StanzaError, ns};

/// The hash functions for which a SCRAM upgrade task (XEP-0480) can add a verifier to an account.
pub(super) const UPGRADE_HASHES: [Hash; 2] = [Hash::Sha512, Hash::Sha256];
/// The maximum number of characters of a client's Bind 2 tag that are used in its resource.
const BIND_TAG_CHARS_MAX: usize = 64;

/// The requests that `<authenticate/>` carries in addition to the credentials.
#[derive(Debug)]
pub(super) struct InlineRequests {
    pub(super) user_agent: Option<UserAgent>,
    /// The mechanism for which the client wants a new FAST token.
    pub(super) token_request: Option<HashedToken>,
    /// The replay counter of the FAST token in use.
    pub(super) token_count: Option<u64>,
    pub(super) invalidates_token: bool,
    /// The hash functions for which the client offers to run an upgrade task.
    pub(super) upgrade_hashes: Vec<Hash>,
    resume_request: Option<Element>,
    bind_request: Option<Element>,
}

impl InlineRequests {
    /// Reads the children of `<authenticate/>`. A token request is ignored unless it names one of `token_mechanisms`.
    pub(super) fn parse(element: &Element, token_mechanisms: &[HashedToken]) -> Self {
        let fast_attribute = |child, name| element.child(ns::FAST, child)?.attribute(name);
        let requested_token = fast_attribute("request-token", "mechanism").and_then(HashedToken::from_name);
        Self {
            user_agent: element.child(ns::SASL2, "user-agent").and_then(UserAgent::parse),
            token_request: requested_token.filter(|mechanism| token_mechanisms.contains(mechanism)),
            token_count: fast_attribute("fast", "count").and_then(|count| count.parse().ok()),
            invalidates_token: matches!(fast_attribute("fast", "invalidate"), Some("true" | "1")),
            upgrade_hashes: UPGRADE_HASHES.into_iter().filter(|&hash| offers_upgrade(element, hash)).collect(),
            resume_request: element.child(ns::STREAM_MANAGEMENT, "resume").cloned(),
            bind_request: element.child(ns::BIND2, "bind").cloned(),
        }
    }
}

/// Whether the client's `<authenticate/>` offers the upgrade task for `hash`.
fn offers_upgrade(authenticate: &Element, hash: Hash) -> bool {
    let mut upgrades = authenticate.children().filter(|child| child.is(ns::SASL_UPGRADE, "upgrade"));
    upgrades.any(|upgrade| upgrade.text() == upgrade_task_name(hash))
}

/// An authenticated SASL2 login that has not been answered yet.
#[derive(Debug)]
pub(super) struct PendingSuccess {
    requests: InlineRequests,
    grant: Grant,
    /// The mechanism's additional data, until it has been sent.
    additional_data: Vec<u8>,
    /// The children of `<success/>` so far.
    inline_results: Vec<Element>,
    stage: Stage,
}

/// The client element or driver result that a SASL2 login is waiting for.
#[derive(Debug)]
enum Stage {
    /// The client's `<next/>`, which accepts the offered task.
    TaskSelection,
    /// The client's `<task-data/>`, with the new salted password.
    TaskData,
    /// The driver's confirmation that it has stored the new verifier.
    Upgrade,
    /// The driver's result of resuming the stream with this id.
    Resumption { previous_id: String },
    /// The driver's result of binding a resource.
    Binding,
}

impl PendingSuccess {
    pub(super) fn new(requests: InlineRequests, grant: Grant, additional_data: Vec<u8>) -> Self {
        Self { requests, grant, additional_data, inline_results: Vec::new(), stage: Stage::TaskSelection }
    }

    fn take_additional_data(&mut self) -> Option<Element> {
        if self.additional_data.is_empty() {
            return None;
        }
        let data = std::mem::take(&mut self.additional_data);
        Some(sasl2_element("additional-data", &data))
    }

    fn into_success_xml(mut self, identifier: &str) -> Vec<u8> {
        let mut out = Vec::with_capacity(1024);
        Element::new(ns::SASL2, "success")
            .with_children(self.take_additional_data())
            .with_child(Element::new(ns::SASL2, "authorization-identifier").with_text(identifier))
            .with_children(self.inline_results)
            .with_children(self.grant.token.map(|token| token.to_element()))
            .write(&mut out, ns::CLIENT);
        out
    }
}

impl Receiving {
    /// Emits `output`, and waits in `stage` for its answer.
    fn enter_stage(&mut self, mut inline: Box<PendingSuccess>, stage: Stage, output: Output) -> Vec<Output> {
        inline.stage = stage;
        self.state = State::ProcessingInlineRequests(inline);
        vec![output]
    }

    fn fail_sasl2(&mut self, condition: SaslCondition) -> Vec<Output> {
        let is_sasl2 = true;
        self.fail_authentication(is_sasl2, condition.into())
    }

    /// Offers the next upgrade task. If none is left, continues with resumption and binding.
    pub(super) fn start_next_task(&mut self, mut inline: Box<PendingSuccess>) -> Vec<Output> {
        let Some(task) = inline.grant.upgrades.first() else { return self.resume_inline(inline) };
        let task = Element::new(ns::SASL2, "task").with_text(upgrade_task_name(task.hash));
        let element = Element::new(ns::SASL2, "continue").with_children(inline.take_additional_data());
        let element = element.with_child(Element::new(ns::SASL2, "tasks").with_child(task));
        self.enter_stage(inline, Stage::TaskSelection, send(element.to_bytes(ns::CLIENT)))
    }

    /// Handles the client's element during an upgrade task.
    pub(super) fn continue_task(&mut self, inline: Box<PendingSuccess>, item: &Item) -> Vec<Output> {
        let (Item::Element(element), Some(task)) = (item, inline.grant.upgrades.first().cloned()) else {
            return not_authorized();
        };
        if element.namespace() != ns::SASL2 {
            return not_authorized();
        }
        match (&inline.stage, element.name()) {
            (_, "abort") => self.fail_sasl2(SaslCondition::Aborted),
            (Stage::TaskSelection, "next") if element.attribute("task") == Some(&upgrade_task_name(task.hash)) => {
                let salt = Element::new(ns::SCRAM_UPGRADE, "salt").with("iterations", task.iterations.to_string());
                let data = Element::new(ns::SASL2, "task-data").with_child(salt.with_text(encode_base64(&task.salt)));
                self.enter_stage(inline, Stage::TaskData, send(data.to_bytes(ns::CLIENT)))
            }
            (Stage::TaskData, "task-data") => match element.child(ns::SCRAM_UPGRADE, "hash").map(sasl_data) {
                Some(Ok(Some(hash))) if hash.len() == task.hash.output_len() => {
                    let credential = Credential::Upgrade { task, salted_password: Secret::new(hash) };
                    let attempt = Attempt::new(inline.grant.account.clone(), credential);
                    self.enter_stage(inline, Stage::Upgrade, Output::Verify(Box::new(attempt)))
                }
                _ => self.fail_sasl2(SaslCondition::MalformedRequest),
            },
            _ => self.fail_sasl2(SaslCondition::MalformedRequest),
        }
    }

    /// Continues with the next task if the driver has stored the new verifier.
    pub(super) fn on_upgrade_verdict(&mut self, mut inline: Box<PendingSuccess>, verdict: &Verdict) -> Vec<Output> {
        match (verdict, &inline.stage) {
            (Verdict::Granted(_), Stage::Upgrade) => {
                inline.grant.upgrades.remove(0);
                self.start_next_task(inline)
            }
            _ => self.fail_sasl2(SaslCondition::TemporaryAuthFailure),
        }
    }

    /// Asks the driver to resume a stream if the client has sent a valid `<resume/>`. Otherwise continues with binding.
    fn resume_inline(&mut self, mut inline: Box<PendingSuccess>) -> Vec<Output> {
        match inline.requests.resume_request.take().map(|resume| Command::read(&resume)) {
            Some(Ok(Some(Command::Resume { previous, handled }))) => {
                let resume =
                    Action::Resume { account: inline.grant.account.clone(), previous: previous.clone(), handled };
                return self.enter_stage(inline, Stage::Resumption { previous_id: previous }, resume.into());
            }
            Some(_) => inline.inline_results.push(stream_management::failed_element(Condition::BadRequest, None)),
            None => {}
        }
        self.bind_inline(inline)
    }

    /// Sends `<success/>` if the stream was resumed, or falls back to binding.
    pub(super) fn on_inline_resume_result(
        &mut self,
        mut inline: Box<PendingSuccess>,
        outcome: Result<Resumed, Refusal>,
    ) -> Vec<Output> {
        let Stage::Resumption { previous_id } = &inline.stage else { return not_authorized() };
        match outcome {
            // A resumed stream gets no features (XEP-0198 §9.2).
            Ok(Resumed { jid, handled }) => {
                inline.inline_results.push(stream_management::resumed_element(previous_id, handled));
                vec![send(inline.into_success_xml(jid.as_str())), Action::Established(jid).into()]
            }
            Err(Refusal::Failed { condition, handled }) => {
                inline.inline_results.push(stream_management::failed_element(condition, handled));
                self.bind_inline(inline)
            }
            // The client has acked more stanzas than were sent, which is a stream error in XEP-0198.
            Err(Refusal::TooMany(error)) => vec![Action::Fail(error.into()).into()],
        }
    }

    /// Asks the driver to bind a resource if the client has sent a Bind 2 request.
    fn bind_inline(&mut self, mut inline: Box<PendingSuccess>) -> Vec<Output> {
        let Some(bind) = inline.requests.bind_request.take() else { return self.succeed_without_binding(*inline) };
        let resource = self.choose_resource(&bind);
        let requests = bind.children().filter(|child| child.namespace() != ns::BIND2).cloned().collect();
        let output = Output::Bind { account: inline.grant.account.clone(), resource, requests };
        self.enter_stage(inline, Stage::Binding, output)
    }

    /// The resource for a Bind 2 request: `tag.suffix`, or only the suffix if the client's tag is missing or invalid.
    fn choose_resource(&self, bind: &Element) -> String {
        // A device always gets the same resource, so its new session replaces its old one.
        let suffix = self.device.as_ref().unwrap_or(&self.resource_suffix);
        let full_tag = bind.child(ns::BIND2, "tag").map(Element::text).unwrap_or_default();
        let tag: String = full_tag.chars().take(BIND_TAG_CHARS_MAX).collect();
        if tag.is_empty() {
            return suffix.clone();
        }
        let tagged = format!("{tag}.{suffix}");
        match prepare_resource(&tagged) {
            Ok(resource) => resource.into_owned(),
            Err(_) => suffix.clone(),
        }
    }

    /// Sends `<success/>` with the result of Bind 2, followed by the stream features.
    pub(super) fn on_inline_bind_result(
        &mut self,
        mut inline: Box<PendingSuccess>,
        outcome: Result<(FullJid, Vec<Element>), StanzaError>,
    ) -> Vec<Output> {
        match outcome {
            Ok((jid, responses)) => {
                let is_managed = responses.iter().any(|it| it.is(ns::STREAM_MANAGEMENT, "enabled"));
                inline.inline_results.push(Element::new(ns::BIND2, "bound").with_children(responses));
                let mut out = inline.into_success_xml(jid.as_str());
                let is_bound = true;
                self.write_authenticated_features(&mut out, is_bound, is_managed);
                vec![send(out), Action::Established(jid).into()]
            }
            Err(error) => {
                self.failures.remember(FailureCause::Verdict, format!("cannot bind a resource: {error}"));
                let condition = Element::new(ns::STANZA_ERRORS, error.condition.name());
                let error = Element::new(ns::CLIENT, "error").with("type", error.kind.name()).with_child(condition);
                inline.inline_results.push(Element::new(ns::BIND2, "failed").with_child(error));
                self.succeed_without_binding(*inline)
            }
        }
    }

    /// Sends `<success/>` without binding a resource. The client can then bind or resume as in RFC 6120.
    fn succeed_without_binding(&mut self, inline: PendingSuccess) -> Vec<Output> {
        let account = inline.grant.account.clone();
        let mut out = inline.into_success_xml(account.as_str());
        let is_bound = false;
        let is_managed = false;
        self.write_authenticated_features(&mut out, is_bound, is_managed);
        self.state = State::Authenticated { account };
        vec![send(out)]
    }

    /// Generates the random resource suffix for a client that does not identify its installation.
    pub(super) fn generate_resource_suffix(&mut self, random: &mut dyn FnMut(&mut [u8])) {
        self.resource_suffix = random_token(random);
    }
}
