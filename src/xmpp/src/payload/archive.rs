//! XEP-0313: Message Archive Management (version 1.1.3), with the extended fields, and XEP-0441: Message Archive
//! Management Preferences (version 0.2.0).

use super::data_form::{Field, FieldKind, Form, FormKind};
use super::date_time::DateTime;
use super::forwarded::Forwarded;
use super::{PayloadError, boolean_attribute, expect_element, required_attribute, rsm};
use crate::names::named_enum;
use crate::{Element, Jid, ns};

/// The `<query/>` of an IQ of type `set`: requests one page of an archive (§4.1).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// An id chosen by the client, which each result repeats.
    pub query_id: Option<String>,
    /// A node of a pubsub service.
    pub node: Option<String>,
    /// Only messages from or to this address; a bare JID means all of its resources (§4.1.1).
    pub with: Option<Jid>,
    /// Only messages of this time or later (§4.1.2).
    pub start: Option<DateTime>,
    /// Only messages of this time or earlier.
    pub end: Option<DateTime>,
    /// Only messages after the one with this id (§4.1.4, extended).
    pub after_id: Option<String>,
    /// Only messages before the one with this id (extended).
    pub before_id: Option<String>,
    /// Only the messages with these ids (extended). An empty list does not filter.
    pub ids: Vec<String>,
    /// The names of unrecognized form fields. A query that has any is answered with `feature-not-implemented` (§4.1).
    pub unknown_fields: Vec<String>,
    /// The requested page, or `None` if the client lets the archive choose.
    pub page: Option<rsm::Request>,
    /// Whether the page's messages come newest first (§4.1.5, extended).
    pub flip_page: bool,
}

/// `<result/>` within a message: an archived message (§4.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveResult {
    /// The [`Query::query_id`] of the query that this result answers.
    pub query_id: Option<String>,
    /// The message's id in the archive.
    pub id: String,
    /// The message, and when it was archived.
    pub forwarded: Forwarded,
}

/// `<fin/>`: the IQ result that follows the page's messages (§4.2).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fin {
    /// Whether this is the last page in the direction of paging.
    pub complete: bool,
    /// Whether the page may have changed by the time that it is read.
    pub unstable: bool,
    /// The position of the returned page in the result set.
    pub page: rsm::Page,
}

/// The `<metadata/>` of an IQ result: the archive's first and last message (§5). An empty archive has neither.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The oldest message.
    pub start: Option<BoundaryMessage>,
    /// The newest message.
    pub end: Option<BoundaryMessage>,
}

/// The first or last message of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundaryMessage {
    /// The message's id.
    pub id: String,
    /// When the message was archived.
    pub timestamp: DateTime,
}

/// `<prefs/>`: the owner's archiving preferences (XEP-0441).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preferences {
    /// The policy for JIDs that are in neither list.
    pub default: Policy,
    /// JIDs whose messages are always archived. A bare JID matches all of its resources.
    pub always: Vec<Jid>,
    /// JIDs whose messages are never archived.
    pub never: Vec<Jid>,
}

named_enum! {
    /// The attribute `default` of [`Preferences`].
    Policy {
        /// Archive all messages.
        Always = "always",
        /// Archive no messages.
        Never = "never",
        /// Archive messages to and from contacts in the roster.
        Roster = "roster",
    }
}

impl Query {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not an archive query, the form has another type, or a time, address, number or `<set/>` is
    /// malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ARCHIVE, "query")?;
        let mut query = Self {
            query_id: element.attribute("queryid").map(Into::into),
            node: element.attribute("node").map(Into::into),
            page: element.child(ns::RSM, "set").map(rsm::Request::parse).transpose()?,
            flip_page: element.child(ns::ARCHIVE, "flip-page").is_some(),
            ..Self::default()
        };
        if let Some(form) = element.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()? {
            query.read_form(&form)?;
        }
        Ok(query)
    }

    /// Sets the query's filters from the fields of its form.
    fn read_form(&mut self, form: &Form) -> Result<(), PayloadError> {
        if form.kind != FormKind::Submit {
            return Err(PayloadError::Invalid("type"));
        }
        if form.form_type() != Some(ns::ARCHIVE) {
            return Err(PayloadError::Invalid("FORM_TYPE"));
        }
        for field in &form.fields {
            // XEP-0004 §3.2: an empty value is the same as none.
            let value = field.values.first().filter(|value| !value.is_empty());
            match (field.name.as_deref().unwrap_or_default(), value) {
                ("FORM_TYPE", _) => {}
                ("with", Some(with)) => self.with = Some(Jid::parse(with)?),
                ("start", Some(time)) => self.start = Some(parse_timestamp(time, "start")?),
                ("end", Some(time)) => self.end = Some(parse_timestamp(time, "end")?),
                ("after-id", Some(id)) => self.after_id = Some(id.clone()),
                ("before-id", Some(id)) => self.before_id = Some(id.clone()),
                ("ids", Some(_)) => self.ids.clone_from(&field.values),
                (name, Some(_)) => self.unknown_fields.push(name.to_owned()),
                (_, None) => {}
            }
        }
        Ok(())
    }

    /// Writes the `<query/>`.
    pub fn to_element(&self) -> Element {
        let form = self.to_form();
        let mut query = Element::new(ns::ARCHIVE, "query")
            .with_optional("queryid", self.query_id.as_deref())
            .with_optional("node", self.node.as_deref());
        // The form always has the field `FORM_TYPE`.
        let has_filters = form.fields.len() > 1;
        if has_filters {
            query.push(form.to_element());
        }
        if let Some(page) = &self.page {
            query.push(page.to_element());
        }
        if self.flip_page {
            query.push(Element::new(ns::ARCHIVE, "flip-page"));
        }
        query
    }

    /// Builds the form that carries the query's filters.
    fn to_form(&self) -> Form {
        let mut form = Form::of_type(FormKind::Submit, ns::ARCHIVE);
        let single_value_filters = [
            ("with", self.with.as_ref().map(ToString::to_string)),
            ("start", self.start.map(|time| time.to_string())),
            ("end", self.end.map(|time| time.to_string())),
            ("after-id", self.after_id.clone()),
            ("before-id", self.before_id.clone()),
        ];
        for (name, value) in single_value_filters {
            let Some(value) = value else { continue };
            form.fields.push(Field::new(name, [value]));
        }
        if !self.ids.is_empty() {
            form.fields.push(Field::new("ids", self.ids.iter().cloned()));
        }
        form
    }

    /// The response to a `<query/>` in an IQ of type `get`: a form that lists the supported filter fields (§4.1.6).
    pub fn filter_form() -> Element {
        let field = |name: &str, kind| Field { name: Some(name.into()), kind: Some(kind), ..Field::default() };
        let form = Form::of_type(FormKind::Form, ns::ARCHIVE)
            .with(field("with", FieldKind::JidSingle))
            .with(field("start", FieldKind::TextSingle))
            .with(field("end", FieldKind::TextSingle))
            .with(field("before-id", FieldKind::TextSingle))
            .with(field("after-id", FieldKind::TextSingle));
        // XEP-0122: an open list, which accepts any value.
        let any_value = Element::new(ns::DATA_VALIDATION, "validate")
            .with("datatype", "xs:string")
            .with_child(Element::new(ns::DATA_VALIDATION, "open"));
        let ids =
            Element::new(ns::DATA_FORMS, "field").with("var", "ids").with("type", "list-multi").with_child(any_value);
        Element::new(ns::ARCHIVE, "query").with_child(form.to_element().with_child(ids))
    }
}

impl ArchiveResult {
    /// Reads a `<result/>`.
    ///
    /// # Errors
    /// The element is not a result, it has no id, or its `<forwarded/>` is missing or malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ARCHIVE, "result")?;
        let forwarded = element.child(ns::FORWARD, "forwarded").ok_or(PayloadError::Missing("forwarded"))?;
        Ok(Self {
            query_id: element.attribute("queryid").map(Into::into),
            id: required_attribute(element, "id")?.to_owned(),
            forwarded: Forwarded::parse(forwarded)?,
        })
    }

    /// Writes the `<result/>`.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"<result xmlns='");
        out.extend_from_slice(ns::ARCHIVE.as_bytes());
        if let Some(query_id) = &self.query_id {
            out.extend_from_slice(b"' queryid='");
            crate::escape_into(out, query_id);
        }
        out.extend_from_slice(b"' id='");
        crate::escape_into(out, &self.id);
        out.extend_from_slice(b"'>");
        self.forwarded.write(out);
        out.extend_from_slice(b"</result>");
    }
}

impl Fin {
    /// Reads a `<fin/>`.
    ///
    /// # Errors
    /// The element is not a `<fin/>`, a boolean attribute is invalid, or the `<set/>` is missing or malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ARCHIVE, "fin")?;
        let page = element.child(ns::RSM, "set").ok_or(PayloadError::Missing("set"))?;
        let stable = element.attribute("stable").is_none() || boolean_attribute(element, "stable")?;
        let complete = boolean_attribute(element, "complete")?;
        Ok(Self { complete, unstable: !stable, page: rsm::Page::parse(page)? })
    }

    /// Writes the `<fin/>`.
    pub fn to_element(&self) -> Element {
        Element::new(ns::ARCHIVE, "fin")
            .with_optional("complete", self.complete.then_some("true"))
            .with_optional("stable", self.unstable.then_some("false"))
            .with_child(self.page.to_element())
    }
}

impl Metadata {
    /// The request payload, for an IQ of type `get`.
    pub fn request() -> Element {
        Element::new(ns::ARCHIVE, "metadata")
    }

    /// Reads a `<metadata/>`.
    ///
    /// # Errors
    /// The element is not archive metadata, or its `<start/>` or `<end/>` lacks an id or a valid timestamp.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ARCHIVE, "metadata")?;
        let bound = |name| element.child(ns::ARCHIVE, name).map(BoundaryMessage::parse).transpose();
        Ok(Self { start: bound("start")?, end: bound("end")? })
    }

    /// Writes the `<metadata/>`.
    pub fn to_element(&self) -> Element {
        let start = self.start.as_ref().map(|message| message.to_element("start"));
        let end = self.end.as_ref().map(|message| message.to_element("end"));
        Self::request().with_children(start).with_children(end)
    }
}

impl BoundaryMessage {
    fn parse(element: &Element) -> Result<Self, PayloadError> {
        let timestamp = parse_timestamp(required_attribute(element, "timestamp")?, "timestamp")?;
        Ok(Self { id: required_attribute(element, "id")?.to_owned(), timestamp })
    }

    fn to_element(&self, name: &str) -> Element {
        Element::new(ns::ARCHIVE, name).with("id", &self.id).with("timestamp", self.timestamp.to_string())
    }
}

impl Preferences {
    /// The request payload, for an IQ of type `get`.
    pub fn request() -> Element {
        Element::new(ns::ARCHIVE, "prefs")
    }

    /// Reads a `<prefs/>`.
    ///
    /// # Errors
    /// The element is not a `<prefs/>`, `default` is missing or unknown, or a JID is invalid.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::ARCHIVE, "prefs")?;
        Ok(Self {
            default: Policy::from_name(required_attribute(element, "default")?)
                .ok_or(PayloadError::Invalid("default"))?,
            always: parse_jid_list(element, "always")?,
            never: parse_jid_list(element, "never")?,
        })
    }

    /// Writes the `<prefs/>`.
    pub fn to_element(&self) -> Element {
        Self::request()
            .with("default", self.default.name())
            .with_child(jid_list_element("always", &self.always))
            .with_child(jid_list_element("never", &self.never))
    }
}

fn parse_timestamp(text: &str, name: &'static str) -> Result<DateTime, PayloadError> {
    DateTime::parse(text).ok_or(PayloadError::Invalid(name))
}

/// Writes `<always/>` or `<never/>`.
fn jid_list_element(name: &str, jids: &[Jid]) -> Element {
    let children = jids.iter().map(|jid| Element::new(ns::ARCHIVE, "jid").with_text(jid.as_str()));
    Element::new(ns::ARCHIVE, name).with_children(children)
}

/// Reads `<always/>` or `<never/>`. A missing list is empty.
fn parse_jid_list(prefs: &Element, name: &str) -> Result<Vec<Jid>, PayloadError> {
    let Some(list) = prefs.child(ns::ARCHIVE, name) else { return Ok(Vec::new()) };
    let jids = list.children().filter(|child| child.is(ns::ARCHIVE, "jid"));
    jids.map(|jid| Ok(Jid::parse(jid.text().trim())?)).collect()
}

/// The former name of [`BoundaryMessage`].
#[deprecated(note = "renamed to `BoundaryMessage`")]
pub type Bound = BoundaryMessage;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Envelope, MessageType, StanzaType};

    fn jid(text: &str) -> Jid {
        Jid::parse(text).expect("a JID")
    }

    #[test]
    fn query_with_all_fields_round_trips() {
        let query = Query {
            query_id: Some("f27".into()),
            node: Some("fdp/submitted".into()),
            with: Some(jid("juliet@capulet.lit")),
            start: Some(DateTime(1_275_948_800_000)),
            end: Some(DateTime(1_275_960_000_000)),
            after_id: Some("a".into()),
            before_id: Some("b".into()),
            ids: vec!["c".into(), "d".into()],
            unknown_fields: Vec::new(),
            page: Some(rsm::Request { max: Some(10), position: rsm::Position::Last }),
            flip_page: true,
        };
        assert_eq!(Query::parse(&query.to_element()), Ok(query));
        assert_eq!(Query::default().to_element().to_bytes(ns::CLIENT), "<query xmlns='urn:xmpp:mam:2'/>");
    }

    #[test]
    fn unknown_field_is_reported_and_malformed_field_is_rejected() {
        let with = |field| {
            let form = Form::of_type(FormKind::Submit, ns::ARCHIVE).with(field);
            Query::parse(&Element::new(ns::ARCHIVE, "query").with_child(form.to_element()))
        };
        let unknown = with(Field::new("{urn:x}flavour", ["sweet"])).map(|query| query.unknown_fields);
        assert_eq!(unknown, Ok(vec!["{urn:x}flavour".to_owned()]));
        assert_eq!(with(Field::new("start", ["yesterday"])), Err(PayloadError::Invalid("start")));
        assert!(matches!(with(Field::new("with", ["@"])), Err(PayloadError::Address(_))));
        let other = Form::of_type(FormKind::Submit, "urn:other").to_element();
        let other = Query::parse(&Element::new(ns::ARCHIVE, "query").with_child(other));
        assert_eq!(other, Err(PayloadError::Invalid("FORM_TYPE")));
    }

    #[test]
    fn archive_result_round_trips_through_xml() {
        let stanza = Envelope::new(StanzaType::Message(MessageType::Chat)).with_from(jid("witch@shakespeare.lit"));
        for query_id in [None, Some("<f27>".to_owned())] {
            let forwarded = Forwarded { delay: None, stanza: stanza.clone() };
            let result = ArchiveResult { query_id, id: "28482".into(), forwarded };
            let mut out = Vec::new();
            result.write(&mut out);
            let read = ArchiveResult::parse(&Element::parse(&out).expect("well-formed"));
            assert_eq!(read, Ok(result));
        }
    }

    #[test]
    fn fin_round_trips_through_xml() {
        for (complete, unstable) in [(true, false), (false, true)] {
            let fin = Fin { complete, unstable, page: rsm::Page { count: Some(3), ..rsm::Page::default() } };
            assert_eq!(Fin::parse(&fin.to_element()), Ok(fin));
        }
        assert_eq!(Fin::parse(&Element::new(ns::ARCHIVE, "fin")), Err(PayloadError::Missing("set")));
    }

    #[test]
    fn metadata_round_trips_through_xml() {
        let bound = |id: &str, at| Some(BoundaryMessage { id: id.into(), timestamp: DateTime(at) });
        for metadata in [Metadata::default(), Metadata { start: bound("a", 0), end: bound("b", 1_000) }] {
            assert_eq!(Metadata::parse(&metadata.to_element()), Ok(metadata));
        }
    }

    #[test]
    fn preferences_round_trip_through_xml() {
        for default in [Policy::Always, Policy::Never, Policy::Roster] {
            let always = vec![jid("romeo@montague.lit")];
            let preferences = Preferences { default, always, never: vec![jid("montague.lit"), jid("a@b/c")] };
            assert_eq!(Preferences::parse(&preferences.to_element()), Ok(preferences));
        }
        let unknown = Preferences::request().with("default", "sometimes");
        assert_eq!(Preferences::parse(&unknown), Err(PayloadError::Invalid("default")));
        assert_eq!(Preferences::parse(&Preferences::request()), Err(PayloadError::Missing("default")));
    }
}
