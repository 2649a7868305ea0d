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
use vesta_engine::service::{AccountReference, Service, is_service_itself};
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
/// The store's index does not know in which field a text is, so it also returns accounts that do not match. A search
/// checks at most this many batches more than its results would fill.
const EXTRA_BATCHES_MAX: usize = 80;
/// The number of leading `SEARCH_FIELDS` that a search without a data form has.
const PLAIN_FIELD_COUNT: usize = 4;
/// The allowance for the XML around the values of one result.
const RESULT_OVERHEAD_BYTES: u64 = 256;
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

/// An account's values for `SEARCH_FIELDS`, in the same order.
type SearchableValues = [String; 5];

/// The searchable vCard fields of the accounts that searches have checked.
#[derive(Default)]
struct UserDirectory {
    values_by_account: HashMap<BareJid, SearchableValues>,
}

/// What a user searches for. All terms are in lower case, and an empty term matches every text.
struct Criteria {
    /// The term of the field `search`, which may occur in any of several fields.
    any_field_term: String,
    /// The term for each of `SEARCH_FIELDS`.
    terms: [String; 5],
    /// The value of each of `OPENFIRE_FIELDS`, if the search has sent it.
    switches: [Option<bool>; 3],
}

/// The accounts that a search has found.
struct Matches {
    found: Vec<(BareJid, SearchableValues)>,
    /// Whether the search has stopped before the last candidate.
    has_more_candidates: bool,
}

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

/// Sends the new values of the context's account to the search service, which updates its cache.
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
            directory
                .values_by_account
                .insert(signal.from.clone(), SEARCH_FIELDS.map(|_| texts.next().unwrap_or_default()));
            context.account.cache(directory);
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<Rename> for UserSearch {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        // Only the account under its new name has values to report.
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
    /// Empties the cache if it is full.
    fn make_room(&mut self) {
        if self.values_by_account.len() >= CACHED_ACCOUNTS_MAX {
            self.values_by_account.clear();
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
        let missing = Vec::from_iter(accounts.iter().filter(|account| !self.values_by_account.contains_key(*account)));
        let reads = Vec::from_iter(missing.iter().map(|it| search.load_values(context, it)));
        let values = try_join_all(reads).await?;
        self.values_by_account.extend(missing.into_iter().cloned().zip(values));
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
    let text = text.to_lowercase();
    let mut rest = text.as_str();
    for part in term.split('*') {
        let Some((_, after_part)) = rest.split_once(part) else { return false };
        rest = after_part;
    }
    true
}

fn text_fields() -> impl Iterator<Item = Field> {
    SEARCH_FIELDS.into_iter().map(|(name, label, _)| field(name, FieldKind::TextSingle, label, None))
}

/// The answer to a request for the search fields, which offers them both as plain fields and as a data form.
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

impl Criteria {
    /// Reads the criteria from the data form of a search, or else from the plain fields of its query.
    fn parse(query: &Element, form: Option<&Form>) -> Self {
        let term = |name: &str| {
            let text = match form {
                Some(form) => form.value(name).map(str::to_owned),
                None => query.child(NAMESPACE, name).map(Element::text),
            };
            text.unwrap_or_default().trim().to_lowercase()
        };
        Self {
            any_field_term: term("search"),
            terms: SEARCH_FIELDS.map(|(name, ..)| term(name)),
            switches: OPENFIRE_FIELDS.map(|name| parse_boolean(&term(name))),
        }
    }

    /// Whether the user has filled in no field. Wildcards alone count only in the field `search`.
    fn is_empty(&self) -> bool {
        self.any_field_term.is_empty() && self.terms.iter().all(|term| term.trim_matches('*').is_empty())
    }

    /// Whether Openfire's switches choose where `any_field_term` may occur.
    fn has_switches(&self) -> bool {
        !self.any_field_term.is_empty() && self.switches.iter().any(Option::is_some)
    }

    /// All terms as words without wildcards, by which the store's index selects the candidates.
    fn text_for_index(&self) -> String {
        let Self { any_field_term, terms, .. } = self;
        format!("{any_field_term} {}", terms.join(" ")).replace('*', " ")
    }

    fn matches(&self, account: &BareJid, values: &SearchableValues) -> bool {
        self.matches_each_field(account, values) && self.matches_any_field_term(account, values)
    }

    /// Whether each of `SEARCH_FIELDS` contains its own term. The user name counts as a nickname.
    fn matches_each_field(&self, account: &BareJid, values: &SearchableValues) -> bool {
        let local = account.local().unwrap_or_default();
        SEARCH_FIELDS.into_iter().enumerate().all(|(index, (name, ..))| {
            let term = &self.terms[index];
            contains(&values[index], term) || (name == "nick" && contains(local, term))
        })
    }

    /// Whether `any_field_term` occurs in a text that is switched on. Without switches, all texts are searched.
    fn matches_any_field_term(&self, account: &BareJid, values: &SearchableValues) -> bool {
        let [user, name, _] = openfire_values(account, values);
        let [first, last, nick, email, _] = values;
        let local = account.local().unwrap_or_default();
        let texts_by_switch: [&[&str]; 3] = [&[local, &user], &[&name, first, last, nick], &[email]];
        for (texts, switch) in texts_by_switch.into_iter().zip(self.switches) {
            let is_searched = !self.has_switches() || switch == Some(true);
            if is_searched && texts.iter().any(|text| contains(text, &self.any_field_term)) {
                return true;
            }
        }
        false
    }
}

impl UserSearch {
    /// Reads the searchable values that everybody may see from an account's stored vCard.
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

    /// Answers a search with one page of its results.
    async fn search(&self, context: &mut Context<'_>, query: &Element) -> Result<Element, Refusal> {
        let form = query.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?;
        let criteria = Criteria::parse(query, form.as_ref());
        if criteria.is_empty() {
            return Err(Refusal::from(Condition::BadRequest).with_text("Fill in at least one field."));
        }
        let Matches { mut found, has_more_candidates } = self.find_matches(context, &criteria).await?;
        if found.is_empty() && has_more_candidates {
            return Err(
                Refusal::from(Condition::ResourceConstraint).with_text("The search is too general. Use a longer text.")
            );
        }
        found.truncate(self.config.results_max);
        let (range, set) = paging::select_page(query, &found, |(account, values)| {
            (account.as_str(), RESULT_OVERHEAD_BYTES + paging::escaped_size(values.iter().map(String::as_str)))
        })?;
        let page = &found[range];
        let answer = Element::new(NAMESPACE, "query");
        let answer = if form.is_none() {
            answer.with_children(page.iter().map(result_item))
        } else if criteria.has_switches() {
            let columns = OPENFIRE_FIELDS.map(|name| (name, name));
            answer.with_child(result_form(page, columns, openfire_values))
        } else {
            let columns = SEARCH_FIELDS.map(|(name, label, _)| (name, label));
            answer.with_child(result_form(page, columns, |_, values| values.clone()))
        };
        Ok(answer.with_children(set))
    }

    /// Checks the candidates from the store's index in batches, until there are enough results or the search has used
    /// up its batches.
    async fn find_matches(&self, context: &mut Context<'_>, criteria: &Criteria) -> Result<Matches, StoreError> {
        let mut directory = context.account.take_cached::<UserDirectory>().unwrap_or_default();
        let text = criteria.text_for_index();
        let batches_max = EXTRA_BATCHES_MAX + self.config.results_max / BATCH_ACCOUNTS as usize;
        let mut found = Vec::new();
        let mut after = None;
        for _ in 0..batches_max {
            let batch =
                context.store().search_accounts(&context.host.domain, &text, after.as_ref(), BATCH_ACCOUNTS).await?;
            directory.load(self, context, &batch).await?;
            // Only a full batch has a successor.
            after = batch.get(BATCH_ACCOUNTS as usize - 1).cloned();
            for account in batch {
                let Some(values) = directory.values_by_account.get(&account) else { continue };
                // The accounts that routers create for `vesta probe` are never listed.
                if !probe_name::matches(&account) && criteria.matches(&account, values) {
                    found.push((account, values.clone()));
                }
            }
            if after.is_none() || found.len() >= self.config.results_max {
                break;
            }
        }
        context.account.cache(directory);
        context.account.keep_cached();
        Ok(Matches { found, has_more_candidates: after.is_some() })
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

/// One result of a search without a data form.
fn result_item((account, values): &(BareJid, SearchableValues)) -> Element {
    let fields = SEARCH_FIELDS[..PLAIN_FIELD_COUNT]
        .iter()
        .zip(values)
        .map(|((name, ..), value)| Element::new(NAMESPACE, name).with_text(value));
    Element::new(NAMESPACE, "item").with("jid", account.as_str()).with_children(fields)
}

/// The results of a search with a data form. `columns` has each column's name and label, and `cells` returns an
/// account's value for each column. Spark reads the first column's label as that column's name.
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

    /// A host's search lists only that host's accounts.
    fn references_to(&self, _: &BareJid) -> Option<Vec<AccountReference>> {
        Some(Vec::new())
    }

    async fn account_removed(&self, context: &Context<'_>, _: &str) -> Result<(), AccountError> {
        // Empty values replace the cached ones, so that the name's next owner is not found by them.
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
