//! XEP-0055: Jabber Search (version 1.3), at `search.HOST`, for the host's own users. Off by default, because it lists accounts.
//!
//! The service searches user names and the vCard fields of `SEARCH_FIELDS`, by substring and ignoring case. The store's index
//! narrows the accounts down. The service caches the fields of those that it has checked, because vCards with photos are expensive to
//! read. When an account saves its vCard, it sends a signal that updates the cache.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccountError, Context, DiscoItem, Flow, Hook, Hooks, IqAnswer, Order, Signal};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::rename::Rename;
use vesta_engine::service::{Service, is_service_itself};
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, StanzaError, StanzaType, ns};

use crate::entity::{parse_stored_xml, payload_of, service_address};
use crate::manifest::Manifest;
use crate::paging;
use crate::probe_name;
use crate::refusal::{Refusal, respond};
use crate::xep0054_vcard::{self, VCardExtension};

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "contacts", "rosters", 12)]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 55,
    title: "Jabber Search",
    version: "1.3",
    status: Status::Complete,
    since: "0.1.1",
    note: "off by default; for users of the same domain",
};

const NAMESPACE: &str = "jabber:iq:search";
const SUBDOMAIN: &str = "search";
const CHANGE_SIGNAL: &str = "search";
const VALUE_CHARS_MAX: usize = 128;
/// The number of accounts that are read and checked together.
const BATCH_ACCOUNTS: u32 = 128;
/// The index does not know in which field a text is. A search checks at most this many batches of its candidates beyond its results.
const EXTRA_BATCHES_MAX: usize = 80;
/// A larger cache is emptied.
const CACHED_ACCOUNTS_MAX: usize = 100_000;
/// The searchable fields: name, label, and path in a vCard. The last field is offered only in the data form.
const SEARCH_FIELDS: [(&str, &str, &[&str]); 5] = [
    ("first", "Given name", &["N", "GIVEN"]),
    ("last", "Family name", &["N", "FAMILY"]),
    ("nick", "Nickname", &["NICKNAME"]),
    ("email", "Email", &["EMAIL", "USERID"]),
    ("fn", "Full name", &["FN"]),
];

/// Key `search`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the user directory. Every user of the host can then find every other.
    pub enabled: bool,
    /// Most results of one search.
    pub results_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: false, results_max: 500 }
    }
}

/// The user search module.
pub struct UserSearch(pub Config);

type SearchableValues = [String; 5];

/// The searchable vCard fields of the accounts that searches have checked.
#[derive(Default)]
struct UserDirectory(HashMap<BareJid, SearchableValues>);

impl Module for UserSearch {
    fn name(&self) -> &'static str {
        "search"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if let Some(service) = service_address(None, SUBDOMAIN, &hooks.host().domain) {
            hooks.server.item(DiscoItem { jid: service.clone().into(), node: None, name: Some("User search".into()) });
            hooks.signal(CHANGE_SIGNAL, self.clone());
            hooks.account_renamed(Order::Copies, self.clone());
            hooks.service(service.domain().to_owned(), self);
        }
    }
}

fn searchable_values(card: &Element) -> SearchableValues {
    let text =
        |path: &[&str]| path.iter().try_fold(card, |parent, name| parent.child(ns::VCARD, name)).map(Element::text);
    SEARCH_FIELDS.map(|(.., path)| text(path).unwrap_or_default().trim().chars().take(VALUE_CHARS_MAX).collect())
}

fn signal_change(context: &Context<'_>, values: &SearchableValues) {
    let body =
        Element::new("", "values").with_children(values.iter().map(|value| Element::new("", "value").with_text(value)));
    context.signal(
        CHANGE_SIGNAL,
        "",
        body.to_bytes(""),
        service_address(None, SUBDOMAIN, &context.host.domain).map(Into::into).as_slice(),
    );
}

#[async_trait]
impl VCardExtension for UserSearch {
    async fn before_save(&self, context: &mut Context<'_>, card: &Element) -> Result<(), StanzaError> {
        signal_change(context, &searchable_values(card));
        Ok(())
    }
}

#[async_trait]
impl Hook<Signal> for UserSearch {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        if let (Ok(body), Some(mut directory)) =
            (parse_stored_xml(&signal.body), context.account.take_cached::<UserDirectory>())
        {
            let mut texts = body.children().map(Element::text);
            directory.make_room();
            directory.0.insert(signal.from.clone(), SEARCH_FIELDS.map(|_| texts.next().unwrap_or_default()));
            context.account.cache(directory);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<Rename> for UserSearch {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        if context.account.jid != rename.new {
            return Flow::Continue;
        }
        let stored = match context.read_value(xep0054_vcard::STORAGE_KEY).await {
            Ok(stored) => stored,
            Err(error) => return Flow::Reject(error.into()),
        };
        if let Some(card) = stored.and_then(|card| parse_stored_xml(&card).ok()) {
            signal_change(context, &searchable_values(&card));
        }
        Flow::Continue
    }
}

impl UserDirectory {
    fn make_room(&mut self) {
        if self.0.len() >= CACHED_ACCOUNTS_MAX {
            self.0.clear();
        }
    }

    /// Reads the vCards of those accounts that are not cached.
    async fn load(&mut self, context: &Context<'_>, accounts: &[BareJid]) -> Result<(), StoreError> {
        self.make_room();
        let missing = Vec::from_iter(accounts.iter().filter(|account| !self.0.contains_key(*account)));
        let reads = Vec::from_iter(missing.iter().map(|it| context.store().data(it, xep0054_vcard::STORAGE_KEY)));
        let cards = try_join_all(reads).await?;
        for (account, card) in missing.into_iter().zip(cards) {
            let card = card.and_then(|card| parse_stored_xml(&card).ok());
            self.0.insert(account.clone(), card.as_ref().map(searchable_values).unwrap_or_default());
        }
        Ok(())
    }
}

fn form_field(name: &str, kind: FieldKind, label: &str) -> Field {
    Field { kind: Some(kind), label: Some(label.into()), ..Field::new(name, [""; 0]) }
}

fn text_fields() -> impl Iterator<Item = Field> {
    SEARCH_FIELDS.into_iter().map(|(name, label, _)| form_field(name, FieldKind::TextSingle, label))
}

fn empty_query() -> Element {
    let form = Form::of_type(FormKind::Form, NAMESPACE).with(form_field(
        "search",
        FieldKind::TextSingle,
        "User name or any field",
    ));
    let query = Element::new(NAMESPACE, "query")
        .with_child(Element::new(NAMESPACE, "instructions").with_text("Fill in one or more fields."));
    query
        .with_children(SEARCH_FIELDS[..4].iter().map(|(name, ..)| Element::new(NAMESPACE, name)))
        .with_child(text_fields().fold(form, Form::with).to_element())
}

impl UserSearch {
    async fn search(&self, context: &mut Context<'_>, query: &Element) -> Result<Element, Refusal> {
        let form = query.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?;
        let term = |name: &str| {
            let text = form.as_ref().map_or_else(
                || query.child(NAMESPACE, name).map(Element::text),
                |form| form.value(name).map(str::to_owned),
            );
            text.unwrap_or_default().trim().trim_matches('*').to_lowercase()
        };
        let (any_field_term, terms) = (term("search"), SEARCH_FIELDS.map(|(name, ..)| term(name)));
        if any_field_term.is_empty() && terms.iter().all(String::is_empty) {
            return Err(Refusal::from(Condition::BadRequest).with_text("Fill in at least one field."));
        }
        let matches = |account: &BareJid, values: &SearchableValues| {
            let (name, values) =
                (account.local().unwrap_or_default(), values.clone().map(|value| value.to_lowercase()));
            // The user name counts as a nickname.
            let in_field = |index: usize| {
                values[index].contains(&terms[index])
                    || (SEARCH_FIELDS[index].0 == "nick" && name.contains(&terms[index]))
            };
            (0..SEARCH_FIELDS.len()).all(in_field)
                && (name.contains(&any_field_term) || values.iter().any(|value| value.contains(&any_field_term)))
        };
        let mut directory = context.account.take_cached::<UserDirectory>().unwrap_or_default();
        let text = format!("{any_field_term} {}", terms.join(" "));
        let (mut found, mut after) = (Vec::new(), None);
        for _ in 0..EXTRA_BATCHES_MAX + self.0.results_max / BATCH_ACCOUNTS as usize {
            let page =
                context.store().search_accounts(&context.host.domain, &text, after.as_ref(), BATCH_ACCOUNTS).await?;
            directory.load(context, &page).await?;
            after = page.get(BATCH_ACCOUNTS as usize - 1).cloned();
            let rows = page.into_iter().filter_map(|account| Some((directory.0.get(&account)?, account)));
            found.extend(
                rows.filter(|(values, account)| !probe_name::matches(account) && matches(account, values))
                    .map(|(values, account)| (account, values.clone())),
            );
            if after.is_none() || found.len() >= self.0.results_max {
                break;
            }
        }
        context.account.cache(directory);
        context.account.keep_cached();
        if found.is_empty() && after.is_some() {
            return Err(
                Refusal::from(Condition::ResourceConstraint).with_text("The search is too general. Use a longer text.")
            );
        }
        found.truncate(self.0.results_max);
        let (range, set) = paging::select_page(query, &found, |(account, values)| {
            (account.as_str(), 256 + paging::escaped_size(values.iter().map(String::as_str)))
        })?;
        Ok(results_element(&found[range], form.is_some()).with_children(set))
    }

    async fn answer_iq(&self, context: &mut Context<'_>, stanza: &Envelope) -> Result<Element, Refusal> {
        let payload = payload_of(stanza)
            .filter(|_| is_service_itself(&context.account.jid))
            .ok_or(Condition::ServiceUnavailable)?;
        let is_local = stanza.from.as_ref().is_some_and(|from| from.domain() == context.host.domain);
        match (payload.namespace(), stanza.kind) {
            (ns::DISCO_INFO, StanzaType::Iq(IqType::Get)) => {
                let (identities, features) = (
                    vec![Identity::new("directory", "user").with_name("User search")],
                    [ns::DISCO_INFO, ns::RSM, NAMESPACE],
                );
                Ok(Info { identities, features: features.map(str::to_owned).into(), ..Info::default() }.to_element())
            }
            (ns::DISCO_ITEMS, StanzaType::Iq(IqType::Get)) => Ok(Element::new(ns::DISCO_ITEMS, "query")),
            (NAMESPACE, _) if !is_local => Err(Condition::Forbidden.into()),
            (NAMESPACE, StanzaType::Iq(IqType::Get)) => Ok(empty_query()),
            (NAMESPACE, StanzaType::Iq(IqType::Set)) => self.search(context, &payload).await,
            _ => Err(Condition::ServiceUnavailable.into()),
        }
    }
}

fn results_element(found: &[(BareJid, SearchableValues)], as_form: bool) -> Element {
    if !as_form {
        let item = |(account, values): &(BareJid, SearchableValues)| {
            let fields = SEARCH_FIELDS[..4]
                .iter()
                .zip(values)
                .map(|((name, ..), value)| Element::new(NAMESPACE, name).with_text(value));
            Element::new(NAMESPACE, "item").with("jid", account.as_str()).with_children(fields)
        };
        return Element::new(NAMESPACE, "query").with_children(found.iter().map(item));
    }
    let row = |(account, values): &(BareJid, SearchableValues)| {
        let fields = SEARCH_FIELDS.iter().zip(values).map(|((name, ..), value)| Field::new(name, [value]));
        [Field::new("jid", [account.as_str()])].into_iter().chain(fields).collect()
    };
    let reported = [form_field("jid", FieldKind::JidSingle, "Address")].into_iter().chain(text_fields()).collect();
    Element::new(NAMESPACE, "query").with_child(
        Form { reported, items: found.iter().map(row).collect(), ..Form::of_type(FormKind::Result, NAMESPACE) }
            .to_element(),
    )
}

#[async_trait]
impl Service for UserSearch {
    fn is_stateless(&self, stanza: &Envelope) -> bool {
        crate::entity::is_discovery_or_ping(stanza)
    }

    async fn inbound(&self, context: &mut Context<'_>, stanza: Arc<Envelope>) {
        if stanza.kind.may_be_answered() && !matches!(stanza.kind, StanzaType::Presence(_)) {
            let outcome = self.answer_iq(context, &stanza).await;
            respond(context, &stanza, outcome.map(Some));
        }
    }

    async fn administer(&self, _: &mut Context<'_>, _: &Arc<Envelope>) -> IqAnswer {
        Err(Condition::ServiceUnavailable.into())
    }

    async fn account_removed(&self, context: &Context<'_>, _: &str) -> Result<(), AccountError> {
        signal_change(context, &SearchableValues::default());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_iq_response, form_xml, online_users, world};

    #[test]
    fn finds_user_names_and_current_vcards_only_when_enabled() {
        let search = |actor: &_, fields: &str, pattern| {
            let payload = format!("<query xmlns='jabber:iq:search'>{fields}</query>");
            assert_iq_response(actor, "set", "search.example.com", &payload, pattern)
        };
        let (disabled_world, world) = (world(""), world("search.enabled = true"));
        search(&online_users(&disabled_world, ["juliet"])[0], "<nick>j</nick>", "'error'");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        let card = |family| format!("<vCard xmlns='vcard-temp'><N><FAMILY>{family}</FAMILY></N></vCard>");
        assert_iq_response(&juliet, "set", "", &card("Capulet"), "result");
        search(&romeo, "<last>CAPU*</last>", "jid='juliet@example.com' !jid='romeo");
        assert_iq_response(&juliet, "set", "", &card("Montague"), "result");
        search(&romeo, "<last>capu</last>", "result !<item");
        search(&juliet, &form_xml("", "search=rom"), "<reported <value>romeo@example.com");
        search(&juliet, "<last>*</last>", "bad-request");
    }

    #[test]
    fn search_stops_after_too_many_false_candidates() {
        let world = world("search.enabled = true");
        for number in 0..11_000 {
            world.ensure_account(&format!("user{number}@example.com"));
        }
        let ([juliet], query) =
            (online_users(&world, ["juliet"]), "<query xmlns='jabber:iq:search'><last>user</last></query>");
        assert_iq_response(&juliet, "set", "search.example.com", query, "resource-constraint");
    }
}
