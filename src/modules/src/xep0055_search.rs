//! XEP-0055: Jabber Search (version 1.3), at `search.HOST`, for the host's own users. Off by default, because it lists
//! accounts.
//!
//! The service searches user names and the vCard fields of `SEARCH_FIELDS`, by substring and ignoring case. A `*`
//! stands for any text. The store's index narrows the accounts down. The service caches the fields of those that it has
//! checked, because vCards with photos are expensive to read. When an account saves its vCard, it sends a signal that
//! updates the cache.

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
use vesta_xmpp::jid::unescape_local;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::{Identity, Info};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, StanzaError, StanzaType, ns};

use crate::entity::{field, parse_boolean, parse_stored_xml, payload_of, service_address};
use crate::manifest::{Manifest, SettingsPlace};
use crate::paging;
use crate::probe_name;
use crate::refusal::{Refusal, respond};
use crate::xep0054_vcard::{self, SavedCard, VCardExtension};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "rosters", rank: 12 }])
        .with_ranges(&[("results_max", 1..=u32::MAX as i128)]);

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
/// The index does not know in which field a text is. A search checks at most this many batches of its candidates beyond
/// its results.
const EXTRA_BATCHES_MAX: usize = 80;
/// The number of leading `SEARCH_FIELDS` that a search without a data form has.
const PLAIN_FIELD_COUNT: usize = 4;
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

/// Openfire's switches for the places in which the field `search` looks. A search that sends them gets them as its
/// columns.
const OPENFIRE_FIELDS: [&str; 3] = ["Username", "Name", "Email"];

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
pub struct UserSearch {
    pub(crate) config: Config,
    /// Whether the email addresses that an app has set can be found.
    pub(crate) publishes_all: bool,
}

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
    async fn before_save(&self, context: &mut Context<'_>, saved: &SavedCard<'_>) -> Result<(), StanzaError> {
        signal_change(context, &searchable_values(saved.public));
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
        match self.load_values(context, &rename.new).await {
            Ok(values) => signal_change(context, &values),
            Err(error) => return Flow::Reject(error.into()),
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
    async fn load(
        &mut self,
        search: &UserSearch,
        context: &Context<'_>,
        accounts: &[BareJid],
    ) -> Result<(), StoreError> {
        self.make_room();
        let missing = Vec::from_iter(accounts.iter().filter(|account| !self.0.contains_key(*account)));
        let reads = Vec::from_iter(missing.iter().map(|it| search.load_values(context, it)));
        let values = try_join_all(reads).await?;
        self.0.extend(missing.into_iter().cloned().zip(values));
        Ok(())
    }
}

/// An account's values for [`OPENFIRE_FIELDS`].
fn openfire_values(account: &BareJid, [first, last, _, email, full_name]: &SearchableValues) -> [String; 3] {
    let name = if full_name.is_empty() { format!("{first} {last}").trim().to_owned() } else { full_name.clone() };
    [unescape_local(account.local().unwrap_or_default()), name, email.clone()]
}

/// Whether `text` has the parts between the wildcards of a lower-case `term`, in their order.
fn contains(text: &str, term: &str) -> bool {
    term.split('*').try_fold(text.to_lowercase().as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

fn text_fields() -> impl Iterator<Item = Field> {
    SEARCH_FIELDS.into_iter().map(|(name, label, _)| field(name, FieldKind::TextSingle, label, None))
}

fn empty_query() -> Element {
    let form = Form::of_type(FormKind::Form, NAMESPACE).with(field("search", FieldKind::TextSingle, "Search", None));
    let form =
        OPENFIRE_FIELDS.into_iter().map(|it| field(it, FieldKind::Boolean, it, Some("1"))).fold(form, Form::with);
    let query = Element::new(NAMESPACE, "query")
        .with_child(Element::new(NAMESPACE, "instructions").with_text("Fill in one or more fields."));
    query
        .with_children(SEARCH_FIELDS[..PLAIN_FIELD_COUNT].iter().map(|(name, ..)| Element::new(NAMESPACE, name)))
        .with_child(text_fields().fold(form, Form::with).to_element())
}

impl UserSearch {
    async fn load_values(&self, context: &Context<'_>, account: &BareJid) -> Result<SearchableValues, StoreError> {
        let mut card =
            context.store().data(account, xep0054_vcard::STORAGE_KEY).await?.and_then(|it| parse_stored_xml(&it).ok());
        if let Some(card) = card.as_mut()
            && !self.publishes_all
        {
            xep0054_vcard::privacy::redact(context, account, card).await?;
        }
        Ok(card.as_ref().map(searchable_values).unwrap_or_default())
    }

    async fn search(&self, context: &mut Context<'_>, query: &Element) -> Result<Element, Refusal> {
        let form = query.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?;
        let term = |name: &str| {
            let text = form.as_ref().map_or_else(
                || query.child(NAMESPACE, name).map(Element::text),
                |form| form.value(name).map(str::to_owned),
            );
            text.unwrap_or_default().trim().to_lowercase()
        };
        let any_field_term = term("search");
        let terms = SEARCH_FIELDS.map(|(name, ..)| term(name));
        if any_field_term.is_empty() && terms.iter().all(|it| it.trim_matches('*').is_empty()) {
            return Err(Refusal::from(Condition::BadRequest).with_text("Fill in at least one field."));
        }
        let switches = OPENFIRE_FIELDS.map(|name| parse_boolean(&term(name)));
        let has_switches = !any_field_term.is_empty() && switches.iter().any(Option::is_some);
        let matches = |account: &BareJid, values: &SearchableValues| {
            let [user, name, _] = openfire_values(account, values);
            let [first, last, nick, email, _] = values;
            let local = account.local().unwrap_or_default();
            // The user name counts as a nickname.
            let in_field = |index: usize| {
                contains(&values[index], &terms[index])
                    || (SEARCH_FIELDS[index].0 == "nick" && contains(local, &terms[index]))
            };
            // The texts that each of `OPENFIRE_FIELDS` switches on. Without switches, all of them are searched.
            let places: [&[&str]; 3] = [&[local, &user], &[&name, first, last, nick], &[email]];
            let chosen = places.into_iter().zip(switches).filter(|(_, switch)| !has_switches || *switch == Some(true));
            (0..SEARCH_FIELDS.len()).all(in_field)
                && chosen.flat_map(|(texts, _)| texts).any(|it| contains(it, &any_field_term))
        };
        let mut directory = context.account.take_cached::<UserDirectory>().unwrap_or_default();
        let text = format!("{any_field_term} {}", terms.join(" ")).replace('*', " ");
        let mut found = Vec::new();
        let mut after = None;
        for _ in 0..EXTRA_BATCHES_MAX + self.config.results_max / BATCH_ACCOUNTS as usize {
            let page =
                context.store().search_accounts(&context.host.domain, &text, after.as_ref(), BATCH_ACCOUNTS).await?;
            directory.load(self, context, &page).await?;
            // Only a full page has a successor.
            after = page.get(BATCH_ACCOUNTS as usize - 1).cloned();
            let rows = page.into_iter().filter_map(|account| Some((directory.0.get(&account)?, account)));
            found.extend(
                rows.filter(|(values, account)| !probe_name::matches(account) && matches(account, values))
                    .map(|(values, account)| (account, values.clone())),
            );
            if after.is_none() || found.len() >= self.config.results_max {
                break;
            }
        }
        context.account.cache(directory);
        context.account.keep_cached();
        // The search has used up its batches without a result, although candidates remain.
        if found.is_empty() && after.is_some() {
            return Err(
                Refusal::from(Condition::ResourceConstraint).with_text("The search is too general. Use a longer text.")
            );
        }
        found.truncate(self.config.results_max);
        let (range, set) = paging::select_page(query, &found, |(account, values)| {
            (account.as_str(), 256 + paging::escaped_size(values.iter().map(String::as_str)))
        })?;
        let found = &found[range];
        let query = Element::new(NAMESPACE, "query");
        let query = match form {
            None => query.with_children(found.iter().map(result_item)),
            Some(_) if has_switches => {
                query.with_child(result_form(found, OPENFIRE_FIELDS.map(|it| (it, it)), openfire_values))
            }
            Some(_) => {
                query.with_child(result_form(found, SEARCH_FIELDS.map(|(name, label, _)| (name, label)), |_, it| {
                    it.clone()
                }))
            }
        };
        Ok(query.with_children(set))
    }

    async fn answer_iq(&self, context: &mut Context<'_>, stanza: &Envelope) -> Result<Element, Refusal> {
        if !is_service_itself(&context.account.jid) {
            return Err(Condition::ServiceUnavailable.into());
        }
        let payload = payload_of(stanza).ok_or(Condition::ServiceUnavailable)?;
        let is_local = stanza.from.as_ref().is_some_and(|from| from.domain() == context.host.domain);
        match (payload.namespace(), stanza.kind) {
            (ns::DISCO_INFO, StanzaType::Iq(IqType::Get)) => {
                let identities = vec![Identity::new("directory", "user").with_name("User search")];
                let features = [ns::DISCO_INFO, ns::RSM, NAMESPACE];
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

fn result_item((account, values): &(BareJid, SearchableValues)) -> Element {
    let fields = SEARCH_FIELDS[..PLAIN_FIELD_COUNT]
        .iter()
        .zip(values)
        .map(|((name, ..), value)| Element::new(NAMESPACE, name).with_text(value));
    Element::new(NAMESPACE, "item").with("jid", account.as_str()).with_children(fields)
}

/// `columns` has each column's name and label. Spark takes the first column's label for its name.
fn result_form<const N: usize>(
    found: &[(BareJid, SearchableValues)],
    columns: [(&str, &str); N],
    cells: fn(&BareJid, &SearchableValues) -> [String; N],
) -> Element {
    let row = |(account, values): &(BareJid, SearchableValues)| {
        let fields = columns.iter().zip(cells(account, values)).map(|((name, _), value)| Field::new(name, [value]));
        [Field::new("jid", [account.as_str()])].into_iter().chain(fields).collect()
    };
    let columns = columns.map(|(name, label)| field(name, FieldKind::TextSingle, label, None));
    let reported = [field("jid", FieldKind::JidSingle, "JID", None)].into_iter().chain(columns).collect();
    Form { reported, items: found.iter().map(row).collect(), ..Form::of_type(FormKind::Result, NAMESPACE) }.to_element()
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
        let disabled_world = world("");
        let world = world("search.enabled = true");
        search(&online_users(&disabled_world, ["juliet"])[0], "<nick>j</nick>", "'error'");
        let [juliet, romeo] = online_users(&world, ["juliet", "romeo"]);
        let card = |family| format!("<vCard xmlns='vcard-temp'><N><FAMILY>{family}</FAMILY></N></vCard>");
        assert_iq_response(&juliet, "set", "", &card("Capulet"), "result");
        search(&romeo, "<last>CAPU*</last>", "jid='juliet@example.com' !jid='romeo");
        assert_iq_response(&juliet, "set", "", &card("Montague"), "result");
        search(&romeo, "<last>capu</last>", "result !<item");
        search(&juliet, &form_xml("", "search=rom"), "<reported <value>romeo@example.com");
        search(&juliet, "<last>*</last>", "bad-request");
        search(
            &juliet,
            &form_xml("", "search=M*gue Name=true"),
            "label='JID' var='Username' <value>Montague !<value>romeo",
        );
        search(&juliet, &form_xml("", "search=M*gue Username=1 Name=0"), "result !<item");
        search(&juliet, &form_xml("", "search=* Username=1"), "<value>juliet< <value>romeo<");
    }

    #[test]
    fn search_stops_after_too_many_false_candidates() {
        let world = world("search.enabled = true");
        for number in 0..11_000 {
            world.ensure_account(&format!("user{number}@example.com"));
        }
        let [juliet] = online_users(&world, ["juliet"]);
        let query = "<query xmlns='jabber:iq:search'><last>user</last></query>";
        assert_iq_response(&juliet, "set", "search.example.com", query, "resource-constraint");
    }
}
