//! XEP-0433: Extended Channel Search (version 0.1.0), at the room service, for its public rooms.
//!
//! Results are sorted by address. They omit the number of users, because only each room's own shard knows it.

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::catalog::CatalogRow;
use vesta_engine::hooks::{Context, Hooks, IqRequest, IqResponder};
use vesta_engine::module::{Module, Spec, Status};
use vesta_management::list::fold;
use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Element, StanzaError, ns};

use crate::entity::{field, parse_boolean, service_address};
use crate::manifest::{Manifest, SettingsPlace};
use crate::paging::{CatalogPaging, escaped_size};
use crate::refusal::{Refusal, respond};
use crate::xep0045_muc::{PUBLIC_ROOMS, ROOMS, RoomSummary};

pub use crate::switch::Switch as Config;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "rooms", section: "rooms", rank: 2 }]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 433,
    title: "Extended Channel Search",
    version: "0.1.0",
    status: Status::Partial,
    since: "0.1.1",
    note: "optional and missing: the number of users, in results and as a sort key",
};

const NAMESPACE: &str = "urn:xmpp:channel-search:0:search";
const SEARCH_FORM_TYPE: &str = "urn:xmpp:channel-search:0:search-params";
const ORDER_BY_ADDRESS: &str = "{urn:xmpp:channel-search:0:order}address";
const MUC_SERVICE_TYPE: &str = "xep-0045";
const TERMS_MAX: usize = 16;

/// The channel search module.
pub struct ChannelSearch {
    /// The subdomains of the room services.
    pub subdomains: Vec<String>,
}

impl Module for ChannelSearch {
    fn name(&self) -> &'static str {
        "channel_search"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        let host = hooks.host().domain.clone();
        for service in self.subdomains.iter().filter_map(|subdomain| service_address(None, subdomain, &host)) {
            hooks.extend_service(service.domain().to_owned(), NAMESPACE, self.clone());
        }
    }
}

fn error(condition: Condition, kind: ErrorType, detail: Element, text: &str) -> Refusal {
    Refusal::new(StanzaError::new(condition).with_type(kind).with_text(text), detail)
}

fn error_detail(name: &str) -> Element {
    Element::new("urn:xmpp:channel-search:0:error", name)
}

/// The response to a request without a form: the search form, with its default values.
fn empty_form() -> Element {
    let choice = |name, kind, label, value: &str| Field {
        options: vec![FieldOption { label: None, value: value.into() }],
        ..field(name, kind, label, Some(value))
    };
    let form = Form::of_type(FormKind::Form, SEARCH_FORM_TYPE)
        .with(field("q", FieldKind::TextSingle, "Search for", None))
        .with(field("all", FieldKind::Boolean, "Return all channels", None))
        .with(field("sinname", FieldKind::Boolean, "Search in names", Some("true")))
        .with(field("sindescription", FieldKind::Boolean, "Search in descriptions", Some("true")))
        .with(field("sinaddr", FieldKind::Boolean, "Search in addresses", Some("true")))
        .with(choice("types", FieldKind::ListMulti, "Service types", MUC_SERVICE_TYPE))
        .with(choice("key", FieldKind::ListSingle, "Sort by", ORDER_BY_ADDRESS));
    Element::new(NAMESPACE, "search").with_child(form.to_element())
}

/// The words that a channel must contain. Empty if the form requests all channels.
fn parse_search_terms(form: &Form) -> Result<Vec<String>, Refusal> {
    let terms: Vec<_> = form.value("q").unwrap_or_default().split_whitespace().map(str::to_lowercase).collect();
    let bad_request = |kind, detail, text| Err(error(Condition::BadRequest, kind, detail, text));
    if form.value("key").is_some_and(|key| key != ORDER_BY_ADDRESS) {
        return Err(error(
            Condition::FeatureNotImplemented,
            ErrorType::Modify,
            error_detail("invalid-sort-key"),
            "Results can be sorted only by address.",
        ));
    }
    let wants_all = form.value("all").and_then(parse_boolean) == Some(true);
    let has_query_field = form.field("q").is_some();
    let has_valid_terms = (1..=TERMS_MAX).contains(&terms.len());
    if wants_all && !terms.is_empty() {
        let fields = ["all", "q"].map(|name| error_detail("var").with_text(name));
        bad_request(
            ErrorType::Modify,
            error_detail("conflicting-fields").with_children(fields),
            "Search by keyword (q) or list all channels (all), but not both.",
        )
    } else if wants_all || has_valid_terms {
        Ok(terms)
    } else if has_query_field {
        bad_request(ErrorType::Modify, error_detail("invalid-search-terms"), "Search for 1 to 16 words.")
    } else {
        bad_request(
            ErrorType::Cancel,
            error_detail("no-search-conditions"),
            "Enter search terms (q) or request all channels (all).",
        )
    }
}

/// An estimate of the bytes that a room takes in the result.
fn item_size(row: &CatalogRow) -> u64 {
    const ITEM_OVERHEAD_BYTES: u64 = 128;
    let room = RoomSummary::of(row);
    ITEM_OVERHEAD_BYTES + escaped_size([room.name, room.description])
}

fn result_item(row: &CatalogRow) -> Element {
    let channel = RoomSummary::of(row);
    let is_open = !channel.is_members_only && !channel.has_password;
    let anonymity =
        if channel.is_non_anonymous { "{urn:xmpp:channel-search:0:anonymity}none" } else { "muc_semianonymous" };
    let texts = [
        ("name", channel.name),
        ("description", channel.description),
        ("language", channel.language),
        ("service-type", MUC_SERVICE_TYPE),
        ("anonymity-mode", anonymity),
    ];
    let texts = texts
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| Element::new(NAMESPACE, name).with_text(text));
    Element::new(NAMESPACE, "item")
        .with("address", channel.address)
        .with_children(texts.chain(is_open.then(|| Element::new(NAMESPACE, "is-open"))))
}

/// Answers a search with one page of the public rooms that contain all terms in the selected fields.
async fn search(context: &Context<'_>, request: &IqRequest<'_>) -> Result<Element, Refusal> {
    let search = request.payload()?;
    let Some(form) = search.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()? else { return Ok(empty_form()) };
    let terms = parse_search_terms(&form)?;
    let wants_rooms = form
        .field("types")
        .is_none_or(|types| types.values.is_empty() || types.values.iter().any(|it| it == MUC_SERVICE_TYPE));
    let is_selected = |name: &str| form.value(name).and_then(parse_boolean) != Some(false);
    let in_name = is_selected("sinname");
    let in_description = is_selected("sindescription");
    let in_address = is_selected("sinaddr");
    // A temporary room is listed only in the Raft generation in which it was created, because it may have lost its
    // occupants since.
    let generation = context.raft_generation();
    let matches = |row: &CatalogRow| {
        let room = RoomSummary::of(row);
        let texts = [(in_name, room.name), (in_description, room.description), (in_address, room.address)];
        let text = texts.map(|(is_searched, text)| if is_searched { text } else { "" }).join(" ").to_lowercase();
        room.is_listed(generation) && terms.iter().all(|term| text.contains(term))
    };
    let mut paging = CatalogPaging::parse(&search, PUBLIC_ROOMS)?;
    paging.query.words = terms.iter().map(|term| fold(term)).collect();
    paging.query.searches_domain = in_address;
    let store = context.store();
    let service = &context.account.jid;
    let matches = &matches;
    let read = |query| async move {
        if wants_rooms { ROOMS.read(store, service, &query, matches).await } else { Ok(Vec::new()) }
    };
    let (rows, set) = paging.select(store.catalog_size(service.domain(), ROOMS.key).await?, read, item_size).await?;
    Ok(Element::new(NAMESPACE, "result").with_children(rows.iter().map(result_item)).with_children(set))
}

#[async_trait]
impl IqResponder for ChannelSearch {
    async fn respond(&self, context: &mut Context<'_>, request: &IqRequest<'_>) {
        respond(context, request.stanza, search(context, request).await.map(Some));
    }

    fn is_stateless(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::{assert_iq_response, form_xml, online_users, send_iq, world};

    #[test]
    fn finds_public_rooms_by_their_words() {
        let world = world("");
        let [juliet] = online_users(&world, ["juliet"]);
        for (room, options) in [
            ("ball", "roomdesc=Dancing publicroom=1"),
            ("feast", "publicroom=1"),
            ("tomb", "roomdesc=Dancing publicroom=0"),
        ] {
            let room = format!("{room}@rooms.example.com");
            juliet.sends(&format!("<presence to='{room}/J'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
            send_iq(
                &juliet,
                "set",
                &room,
                &format!(
                    "<query xmlns='http://jabber.org/protocol/muc#owner'>{}</query>",
                    form_xml("muc#roomconfig_", options)
                ),
            );
        }
        world.forget_received();
        for (fields, expected) in [
            ("q=dANC", "ball@ <is-open !feast !tomb"),
            ("q=danc sindescription=false", "result !<item"),
            ("all=true", "ball@ feast@ !tomb"),
            ("all=true q=ball", "conflicting-fields"),
            ("q=ball key=users", "invalid-sort-key"),
            ("", "no-search-conditions"),
        ] {
            let payload = format!("<search xmlns='{}'>{}</search>", super::NAMESPACE, form_xml("", fields));
            assert_iq_response(&juliet, "get", "rooms.example.com", &payload, expected);
        }
        for (set, expected) in [
            ("<max>1</max>", "ball@ !feast@ <count>2<"),
            ("<after>ball@rooms.example.com</after>", "feast@ !ball@ index='1' <count>2<"),
            ("<before>feast@rooms.example.com</before>", "ball@ !feast@"),
            ("<max>1</max><before/>", "feast@ !ball@ index='1' <count>2<"),
            ("<index>1</index>", "feast@ !ball@ <count>2<"),
            ("<max>0</max>", "<count>2< !<item"),
        ] {
            let form = form_xml("", "all=true");
            let set = format!("<set xmlns='{}'>{set}</set>", super::ns::RSM);
            let payload = format!("<search xmlns='{}'>{form}{set}</search>", super::NAMESPACE);
            assert_iq_response(&juliet, "get", "rooms.example.com", &payload, expected);
        }
    }
}
