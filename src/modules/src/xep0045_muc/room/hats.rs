//! Hats (XEP-0317): what somebody is in a room beside its affiliations, for people to see. Owners make them and hand them out, by commands
//! (XEP-0050) that take one form each.
//!
//! | command | asks for | does |
//! |---|---|---|
//! | `create` | URI, title, hue | makes a hat, or changes it |
//! | `destroy` | a hat | takes it from everybody |
//! | `assign`, `unassign` | an account, a hat | gives or takes one |
//! | `list`, `list-assigned` | nothing | tells of the hats, and of who wears them |

use vesta_xmpp::payload::command::{Action, Command, Status};
use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::payload::disco::Item;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, StanzaError, ns};

use super::telling::Telling;
use super::{Affiliate, Effects, Room};

/// How many hats a room may have, and an account may wear.
const HATS_MAX: usize = 100;
/// The most bytes of a URI or a title.
const TEXT_BYTES_MAX: usize = 256;

const URI: &str = "hats#uri";
const TITLE: &str = "hats#title";
const HUE: &str = "hats#hue";
const WHO: &str = "hats#jid";
/// Accepted in place of [`URI`], because some of the XEP's examples have it.
const URI_ALIAS: &str = "hat";

/// A hat. Its URI tells it from others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Hat {
    pub(super) title: String,
    /// An angle of the colour wheel (XEP-0392).
    pub(super) hue: Option<String>,
}

/// The commands, each with what stands behind `urn:xmpp:hats:commands:` and its name for people.
const COMMANDS: [(&str, &str); 6] = [
    ("create", "Make a hat"),
    ("destroy", "Do away with a hat"),
    ("assign", "Give a hat to somebody"),
    ("unassign", "Take a hat from somebody"),
    ("list", "Hats"),
    ("list-assigned", "Who wears which hat"),
];

impl Room {
    /// What disco lists of the commands (XEP-0050 §3.1), to those who may use them.
    pub(in super::super) fn commands(&self, asker: &Jid) -> Vec<Item> {
        let item = |(node, name): &(&str, &str)| Item {
            jid: self.jid.clone().into(),
            node: Some([ns::HATS_COMMANDS, ":", node].concat()),
            name: Some((*name).to_owned()),
        };
        let is_owner = self.check_owner(asker).is_ok();
        COMMANDS.iter().filter(|_| is_owner).map(item).collect()
    }

    /// Carries a command out, or asks for what it needs.
    ///
    /// # Errors
    /// `forbidden` for who is no owner, `item-not-found` for a command or a hat that there is not, `bad-request` for a form that says too
    /// little.
    pub(in super::super) fn command(
        &mut self,
        asker: &Jid,
        command: &Command,
    ) -> Result<(Command, Effects), StanzaError> {
        self.check_owner(asker)?;
        let name = command.node.strip_prefix(ns::HATS_COMMANDS).and_then(|name| name.strip_prefix(':'));
        let name = name.filter(|name| COMMANDS.iter().any(|(known, _)| known == name));
        let name = name.ok_or(Condition::ItemNotFound)?;
        let mut effects = Effects::default();
        if command.action == Some(Action::Cancel) {
            return Ok((command.answer(Status::Canceled, None), effects));
        }
        if let Some(table) = self.table(name) {
            return Ok((command.answer(Status::Completed, Some(table)), effects));
        }
        let Some(form) = command.form.as_ref().filter(|form| form.kind == FormKind::Submit) else {
            return Ok((command.answer(Status::Executing, Some(self.question(name))), effects));
        };
        match name {
            "create" => self.make_hat(form, &mut effects)?,
            _ => self.hand_out(name, form, &mut effects)?,
        }
        Ok((command.answer(Status::Completed, None), effects))
    }

    /// The result of the commands that ask for nothing.
    fn table(&self, name: &str) -> Option<Form> {
        let hat = |uri: &str| {
            let Hat { title, hue } = self.hats.get(uri).cloned().unwrap_or_default();
            let hue = hue.map(|hue| Field::new(HUE, [hue]));
            [Field::new(URI, [uri]), Field::new(TITLE, [title])].into_iter().chain(hue).collect::<Vec<_>>()
        };
        let items = match name {
            "list" => self.hats.keys().map(|uri| hat(uri)).collect(),
            "list-assigned" => {
                let worn = |(jid, it): (&BareJid, &Affiliate)| {
                    let row = |uri: &String| [vec![Field::new(WHO, [jid.as_str()])], hat(uri)].concat();
                    it.hats.iter().map(row).collect::<Vec<_>>()
                };
                self.people.iter().flat_map(worn).collect()
            }
            _ => return None,
        };
        Some(Form { items, ..Form::of_type(FormKind::Result, ns::HATS_COMMANDS) })
    }

    fn question(&self, name: &str) -> Form {
        let field = |name: &str, kind, label: &str, required| Field {
            kind: Some(kind),
            label: Some(label.into()),
            required,
            ..Field::new(name, [""; 0])
        };
        let option = |(uri, hat): (&String, &Hat)| FieldOption { label: Some(hat.title.clone()), value: uri.clone() };
        let which = || Field {
            options: self.hats.iter().map(option).collect(),
            ..field(URI, FieldKind::ListSingle, "The hat", true)
        };
        let form = Form::of_type(FormKind::Form, ns::HATS_COMMANDS);
        match name {
            "create" => form
                .with(field(TITLE, FieldKind::TextSingle, "Its name", true))
                .with(field(URI, FieldKind::TextSingle, "Its URI, which no other hat has", true))
                .with(field(HUE, FieldKind::TextSingle, "Its colour, from 0 to 360", false)),
            "destroy" => form.with(which()),
            _ => form.with(field(WHO, FieldKind::JidSingle, "The account", true)).with(which()),
        }
    }

    fn make_hat(&mut self, form: &Form, effects: &mut Effects) -> Result<(), StanzaError> {
        let text = |name| form.value(name).filter(|text| !text.is_empty() && text.len() <= TEXT_BYTES_MAX);
        let (uri, title) = (text(URI).ok_or(Condition::BadRequest)?, text(TITLE).ok_or(Condition::BadRequest)?);
        let is_hue = |hue: &&str| hue.parse::<f64>().is_ok_and(|hue| (0.0..=360.0).contains(&hue));
        let hat = Hat { title: title.into(), hue: text(HUE).filter(is_hue).map(str::to_owned) };
        if self.hats.len() >= HATS_MAX && !self.hats.contains_key(uri) {
            return Err(StanzaError::new(Condition::PolicyViolation).with_text("The room has too many hats."));
        }
        self.hats.insert(uri.to_owned(), hat);
        self.keep_config(effects);
        self.show_again(&self.wearers(uri), effects);
        Ok(())
    }

    /// `assign`, `unassign`, `destroy`.
    fn hand_out(&mut self, name: &str, form: &Form, effects: &mut Effects) -> Result<(), StanzaError> {
        let uri = form
            .value(URI)
            .or(form.value(URI_ALIAS))
            .filter(|uri| self.hats.contains_key(*uri))
            .ok_or(Condition::ItemNotFound)?;
        let people = match name {
            "destroy" => self.wearers(uri),
            _ => vec![
                BareJid::parse(form.value(WHO).ok_or(Condition::BadRequest)?).map_err(|_| Condition::JidMalformed)?,
            ],
        };
        for person in &people {
            let affiliate = self.people.entry(person.clone()).or_default();
            affiliate.hats.retain(|it| it != uri);
            if name == "assign" && affiliate.hats.len() < HATS_MAX {
                affiliate.hats.push(uri.to_owned());
            }
            if *affiliate == Affiliate::default() {
                self.people.remove(person);
            }
            self.keep_person(person, effects);
        }
        if name == "destroy" {
            self.hats.remove(uri);
            self.keep_config(effects);
        }
        self.show_again(&people, effects);
        Ok(())
    }

    fn wearers(&self, uri: &str) -> Vec<BareJid> {
        let wearers = self.people.iter().filter(|(_, it)| it.hats.iter().any(|worn| worn == uri));
        wearers.map(|(person, _)| person.clone()).collect()
    }

    /// Those of them who are in the room are seen with other hats.
    fn show_again(&self, people: &[BareJid], effects: &mut Effects) {
        for occupant in self.occupants().filter(|occupant| people.contains(&occupant.jid)) {
            self.tell(occupant, &Telling::present(occupant), effects);
        }
    }

    /// `<hats/>` in somebody's presence (XEP-0317 §3.1); `None`: nobody has given them one.
    pub(super) fn hats_of(&self, person: &BareJid) -> Option<Element> {
        let worn = self.people.get(person)?.hats.iter().filter_map(|uri| Some((uri, self.hats.get(uri)?)));
        let hat = |(uri, Hat { title, hue }): (&String, &Hat)| {
            Element::new(ns::HATS, "hat").with("uri", uri).with("title", title).with_optional("hue", hue.as_deref())
        };
        let hats = Element::new(ns::HATS, "hats").with_children(worn.map(hat));
        (!hats.nodes().is_empty()).then_some(hats)
    }
}
