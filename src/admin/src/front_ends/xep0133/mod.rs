//! XEP-0133: service administration with ad-hoc commands, for accounts that have a role.

mod commands;

use std::sync::{Arc, OnceLock, Weak};

use async_trait::async_trait;
use vesta_common::pool::{Budget, Pool};
use vesta_engine::admin_requests::Respond;
use vesta_engine::hooks::{Context, DeferredIq, DiscoNodes, Hooks, IqAnswer, IqRequest, Scope};
use vesta_engine::module::{Module, Spec};
use vesta_xmpp::payload::command::{Action, Command, Status};
use vesta_xmpp::payload::data_form::{Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info, Item, Items};
use vesta_xmpp::{BareJid, Element, Envelope, ns};

use self::commands::{COMMANDS, Execution};
use crate::command_registry::Caller;

use crate::error::Error;
use crate::state::Admin;

const NAMESPACE: &str = "http://jabber.org/protocol/admin";
const FRONT_END_NAME: &str = "xmpp";
/// The maximum number of concurrent commands per router, and per sender (guarantee P7). The limit applies before the
/// sender's role is checked. Further requests are answered as unknown commands.
const CONCURRENCY_BUDGET: Budget = Budget { capacity: 64, per_party_max: 8 };

/// The XEP-0133 module. One instance serves all hosts, and is kept when the engine is replaced.
pub struct ServiceAdministration {
    admin: OnceLock<Weak<Admin>>,
    execution_permits: Pool<String>,
}

impl Default for ServiceAdministration {
    fn default() -> Self {
        Self { admin: OnceLock::new(), execution_permits: Pool::new(CONCURRENCY_BUDGET) }
    }
}

impl ServiceAdministration {
    /// Connects the module to the administration layer. Until then, the module offers no commands.
    pub fn connect(&self, admin: &Arc<Admin>) {
        self.admin.get_or_init(|| Arc::downgrade(admin));
    }

    fn admin(&self) -> Option<Arc<Admin>> {
        self.admin.get()?.upgrade()
    }
}

impl Module for ServiceAdministration {
    fn name(&self) -> &'static str {
        "service_administration"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.server.feature(ns::COMMANDS);
        hooks.nodes.push(self.clone());
        hooks.deferred.push(self);
    }
}

fn command_name(node: &str) -> Option<&str> {
    node.strip_prefix(NAMESPACE)?.strip_prefix('#')
}

/// The names and titles of the commands that a caller may run.
fn permitted_commands(caller: &Caller) -> impl Iterator<Item = (&'static str, &'static str)> {
    let is_permitted = |required_command| {
        crate::commands::all::command(required_command).is_ok_and(|command| command.is_permitted_for(caller))
    };
    COMMANDS.iter().filter(move |it| is_permitted(it.required_command)).map(|it| (it.name, it.title))
}

#[async_trait]
impl DiscoNodes for ServiceAdministration {
    async fn node(&self, context: &mut Context<'_>, request: &IqRequest<'_>, query: &Element) -> IqAnswer {
        let node = query.attribute("node").unwrap_or_default();
        let is_list = node == ns::COMMANDS && query.namespace() == ns::DISCO_ITEMS;
        let is_for_this_module = request.scope == Scope::Server && (is_list || command_name(node).is_some());
        if !is_for_this_module {
            return Ok(None);
        }
        let Some(admin) = self.admin() else { return Ok(None) };
        let caller = admin.caller_for_account(&request.from.to_bare(), FRONT_END_NAME).await?;
        // A sender without a role is no caller, and sees no commands.
        let mut commands = caller.iter().flat_map(permitted_commands);
        if is_list {
            let host = request.stanza.to.clone().unwrap_or_else(|| context.account.jid.to_domain().into());
            let item = |(name, title): (&str, &str)| Item {
                jid: host.clone(),
                node: Some(format!("{NAMESPACE}#{name}")),
                name: Some(title.into()),
            };
            return Ok(Some(Items { node: Some(node.into()), items: commands.map(item).collect() }.to_element()));
        }
        let found = commands.find(|(name, _)| command_name(node) == Some(name) && query.namespace() == ns::DISCO_INFO);
        Ok(found.map(|(_, title)| {
            let identities = vec![Identity::new("automation", "command-node").with_name(title)];
            let features = vec![ns::COMMANDS.into(), ns::DATA_FORMS.into()];
            Info { node: Some(node.into()), identities, features, forms: Vec::new() }.to_element()
        }))
    }
}

impl DeferredIq for ServiceAdministration {
    fn take(&self, request: &IqRequest<'_>) -> bool {
        let is_command = request.is_set()
            && request.stanza.payload.as_ref().is_some_and(|payload| payload.is(ns::COMMANDS, "command"));
        if !is_command {
            return false;
        }
        let command = request.payload().ok().and_then(|payload| Command::parse(&payload).ok());
        let Some(command) = command.filter(|it| command_name(&it.node).is_some()) else { return false };
        let Some(admin) = self.admin() else { return false };
        let party = admin.router.engine().routes().sender_quota_key(request.from).to_owned();
        let Some(permit) = self.execution_permits.try_take(Some(party), 1) else { return false };
        let stanza = request.stanza.clone();
        let account = request.from.to_bare();
        admin.clone().router.spawn(async move {
            execute_and_respond(&admin, &account, &stanza, &command).await;
            drop(permit);
        });
        true
    }
}

/// Executes an ad-hoc command, and sends its result or its error to the sender of `stanza`.
async fn execute_and_respond(admin: &Arc<Admin>, account: &BareJid, stanza: &Envelope, command: &Command) {
    let reply = match Box::pin(execute(admin, account, stanza, command)).await {
        Ok(answer) => Some(stanza.result(Some(&answer))),
        Err(error) => stanza.error(&error.into()),
    };
    let Some(response) = reply.and_then(|it| it.to_element().ok()) else { return };
    let outcome = admin.request(account, Respond { response }).await;
    if let Err(error) = outcome {
        tracing::debug!(%account, %error, "cannot answer an ad-hoc command");
    }
}

/// Answers one stage of an ad-hoc command: it cancels, returns the form to fill in, or runs the command.
async fn execute(
    admin: &Arc<Admin>,
    account: &BareJid,
    stanza: &Envelope,
    command: &Command,
) -> Result<Element, Error> {
    let forbidden = || failure!(Forbidden, "role-too-low", "your role does not allow this command");
    let caller = admin.caller_for_account(account, FRONT_END_NAME).await?.ok_or_else(forbidden)?;
    let definition = COMMANDS.iter().find(|it| command_name(&command.node) == Some(it.name));
    let definition = definition.ok_or_else(|| not_found!("command-not-found", "there is no such command"))?;
    let is_permitted = permitted_commands(&caller).any(|(name, _)| name == definition.name);
    if !is_permitted {
        return Err(forbidden());
    }
    let domain = stanza.to.as_ref().map_or(account.domain(), |to| to.domain());
    let submitted = command.form.as_ref().filter(|form| form.kind == FormKind::Submit);
    let execution = Execution { admin, caller: &caller, domain, form: submitted };
    let form = |kind, fields: Vec<_>| {
        let empty = Form { title: Some(definition.title.into()), ..Form::of_type(kind, NAMESPACE) };
        fields.into_iter().fold(empty, Form::with)
    };
    if command.action == Some(Action::Cancel) {
        return Ok(command.answer(Status::Canceled, None).to_element());
    }
    if submitted.is_none() && !definition.fields.is_empty() {
        let fields = execution.form_fields(definition).await?;
        return Ok(command.answer(Status::Executing, Some(form(FormKind::Form, fields))).to_element());
    }
    let (fields, roster) = execution.execute(definition.name).await?;
    let mut answer = command.answer(Status::Completed, None).to_element();
    if !fields.is_empty() {
        answer.push(form(FormKind::Result, fields).to_element().with_children(roster));
    }
    Ok(answer)
}
