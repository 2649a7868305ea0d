//! Hats (XEP-0317): labels that a room displays for its users, in addition to their affiliations. Owners create and
//! assign them with ad-hoc commands (XEP-0050) that take one form each.
//!
//! | command | input | effect |
//! |---|---|---|
//! | `create` | URI, title, hue | creates or updates a hat |
//! | `destroy` | a hat | deletes the hat and removes it from all users |
//! | `assign`, `unassign` | an account, a hat | assigns or removes the hat |
//! | `list`, `list-assigned` | none | lists the hats, or the users who have them |

use vesta_xmpp::payload::command::{Action, Command, Status};
use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::payload::disco::Item;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Jid, StanzaError, ns};

use super::broadcast::PresenceUpdate;
use super::{Affiliate, Effects, Room};

/// The maximum number of hats per room and per account.
const HATS_MAX: usize = 100;
/// The maximum size of a URI or a title in bytes.
const TEXT_BYTES_MAX: usize = 256;

const URI_FIELD: &str = "hats#uri";
const TITLE_FIELD: &str = "hats#title";
const HUE_FIELD: &str = "hats#hue";
const JID_FIELD: &str = "hats#jid";
/// Accepted in place of [`URI_FIELD`], because some of the XEP's examples use this field name.
const URI_FIELD_ALIAS: &str = "hat";

/// A hat, identified by its URI.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Hat {
    pub(super) title: String,
    /// The hue angle (XEP-0392).
    pub(super) hue: Option<String>,
}

/// Each command's node suffix after `urn:xmpp:hats:commands:`, and its human-readable name.
const COMMANDS: [(&str, &str); 6] = [
    ("create", "Create a hat"),
    ("destroy", "Delete a hat"),
    ("assign", "Assign a hat to a user"),
    ("unassign", "Remove a hat from a user"),
    ("list", "List hats"),
    ("list-assigned", "List the assigned hats"),
];

impl Room {
    /// The commands as disco items (XEP-0050 §3.1). Empty unless `requester` is an owner.
    pub(crate) fn hat_command_items(&self, requester: &Jid) -> Vec<Item> {
        let item = |(node, name): &(&str, &str)| Item {
            jid: self.jid.clone().into(),
            node: Some([ns::HATS_COMMANDS, ":", node].concat()),
            name: Some((*name).to_owned()),
        };
        let is_owner = self.check_owner(requester).is_ok();
        if !is_owner {
            return Vec::new();
        }
        COMMANDS.iter().map(item).collect()
    }

    /// Executes a command, or returns the form for its input.
    ///
    /// # Errors
    /// `forbidden` if `requester` is not an owner, `item-not-found` for an unknown command or hat, `bad-request` for an
    /// incomplete form.
    pub(crate) fn execute_command(
        &mut self,
        requester: &Jid,
        command: &Command,
    ) -> Result<(Command, Effects), StanzaError> {
        self.check_owner(requester)?;
        let name = command.node.strip_prefix(ns::HATS_COMMANDS).and_then(|name| name.strip_prefix(':'));
        let name = name.filter(|name| COMMANDS.iter().any(|(known, _)| known == name));
        let name = name.ok_or(Condition::ItemNotFound)?;
        let mut effects = Effects::default();
        if command.action == Some(Action::Cancel) {
            return Ok((command.answer(Status::Canceled, None), effects));
        }
        if let Some(table) = self.hat_list_form(name) {
            return Ok((command.answer(Status::Completed, Some(table)), effects));
        }
        let Some(form) = command.form.as_ref().filter(|form| form.kind == FormKind::Submit) else {
            return Ok((command.answer(Status::Executing, Some(self.hat_input_form(name))), effects));
        };
        match name {
            "create" => self.create_hat(form, &mut effects)?,
            _ => self.change_hat_assignment(name, form, &mut effects)?,
        }
        Ok((command.answer(Status::Completed, None), effects))
    }

    /// The result of the command `name` if it is one of the two lists, which take no input. `None` for the other
    /// commands.
    fn hat_list_form(&self, name: &str) -> Option<Form> {
        let items = match name {
            "list" => self.hats.keys().map(|uri| self.hat_row(uri)).collect(),
            "list-assigned" => self.assigned_hat_rows(),
            _ => return None,
        };
        Some(Form { items, ..Form::of_type(FormKind::Result, ns::HATS_COMMANDS) })
    }

    /// The fields that describe a hat in a result form.
    fn hat_row(&self, uri: &str) -> Vec<Field> {
        let Hat { title, hue } = self.hats.get(uri).cloned().unwrap_or_default();
        let mut row = vec![Field::new(URI_FIELD, [uri]), Field::new(TITLE_FIELD, [title])];
        if let Some(hue) = hue {
            row.push(Field::new(HUE_FIELD, [hue]));
        }
        row
    }

    /// One row for each hat of each user: the user's JID, followed by the hat's fields.
    fn assigned_hat_rows(&self) -> Vec<Vec<Field>> {
        let mut rows = Vec::new();
        for (jid, affiliate) in self.affiliates.iter() {
            for uri in &affiliate.hats {
                let mut row = vec![Field::new(JID_FIELD, [jid.as_str()])];
                row.extend(self.hat_row(uri));
                rows.push(row);
            }
        }
        rows
    }

    /// The form that asks for the input of `create`, `destroy`, `assign` or `unassign`.
    fn hat_input_form(&self, name: &str) -> Form {
        let optional = |name: &str, kind, label: &str| Field {
            kind: Some(kind),
            label: Some(label.into()),
            required: false,
            ..Field::new(name, [""; 0])
        };
        let required = |name: &str, kind, label: &str| Field { required: true, ..optional(name, kind, label) };
        let option = |(uri, hat): (&String, &Hat)| FieldOption { label: Some(hat.title.clone()), value: uri.clone() };
        let hat_field = || Field {
            options: self.hats.iter().map(option).collect(),
            ..required(URI_FIELD, FieldKind::ListSingle, "Hat")
        };
        let form = Form::of_type(FormKind::Form, ns::HATS_COMMANDS);
        match name {
            "create" => form
                .with(required(TITLE_FIELD, FieldKind::TextSingle, "Name"))
                .with(required(URI_FIELD, FieldKind::TextSingle, "Unique URI of the hat"))
                .with(optional(HUE_FIELD, FieldKind::TextSingle, "Hue, from 0 to 360")),
            "destroy" => form.with(hat_field()),
            _ => form.with(required(JID_FIELD, FieldKind::JidSingle, "Account")).with(hat_field()),
        }
    }

    /// Executes `create`. An invalid hue is ignored.
    fn create_hat(&mut self, form: &Form, effects: &mut Effects) -> Result<(), StanzaError> {
        let text = |name| form.value(name).filter(|text| !text.is_empty() && text.len() <= TEXT_BYTES_MAX);
        let uri = text(URI_FIELD).ok_or(Condition::BadRequest)?;
        let title = text(TITLE_FIELD).ok_or(Condition::BadRequest)?;
        let is_hue = |hue: &&str| hue.parse::<f64>().is_ok_and(|hue| (0.0..=360.0).contains(&hue));
        let hat = Hat { title: title.into(), hue: text(HUE_FIELD).filter(is_hue).map(str::to_owned) };
        if self.hats.len() >= HATS_MAX && !self.hats.contains_key(uri) {
            return Err(StanzaError::new(Condition::PolicyViolation).with_text("The room has too many hats."));
        }
        self.hats.insert(uri.to_owned(), hat);
        self.store_config(effects);
        self.rebroadcast_presence(&self.users_with_hat(uri), effects);
        Ok(())
    }

    /// Executes `assign`, `unassign` or `destroy`.
    fn change_hat_assignment(&mut self, name: &str, form: &Form, effects: &mut Effects) -> Result<(), StanzaError> {
        let uri = form.value(URI_FIELD).or(form.value(URI_FIELD_ALIAS));
        let uri = uri.filter(|uri| self.hats.contains_key(*uri)).ok_or(Condition::ItemNotFound)?;
        let people = match name {
            "destroy" => self.users_with_hat(uri),
            _ => {
                let address = form.value(JID_FIELD).ok_or(Condition::BadRequest)?;
                vec![BareJid::parse(address).map_err(|_| Condition::JidMalformed)?]
            }
        };
        for person in &people {
            let affiliate = self.affiliates.entry(person.clone()).or_default();
            // All three commands first take the hat off, so that `assign` never gives it twice.
            affiliate.hats.retain(|it| it != uri);
            if name == "assign" && affiliate.hats.len() < HATS_MAX {
                affiliate.hats.push(uri.to_owned());
            }
            // An entry that existed only for its hats goes with the last of them.
            if *affiliate == Affiliate::default() {
                self.affiliates.remove(person);
            }
            self.store_affiliate(person, effects);
        }
        if name == "destroy" {
            self.hats.remove(uri);
            self.store_config(effects);
        }
        self.rebroadcast_presence(&people, effects);
        Ok(())
    }

    fn users_with_hat(&self, uri: &str) -> Vec<BareJid> {
        let users_with_hat = self.affiliates.iter().filter(|(_, it)| it.hats.iter().any(|assigned| assigned == uri));
        users_with_hat.map(|(person, _)| person.clone()).collect()
    }

    /// Rebroadcasts the presence of those of `people` who are in the room, with their updated hats.
    fn rebroadcast_presence(&self, people: &[BareJid], effects: &mut Effects) {
        for occupant in self.occupants().filter(|occupant| people.contains(&occupant.jid)) {
            self.broadcast_presence(occupant, &PresenceUpdate::available(occupant), effects);
        }
    }

    /// The `<hats/>` element for a user's presence (XEP-0317 §3.1), or `None` if the user has no hats.
    pub(super) fn hats_of(&self, person: &BareJid) -> Option<Element> {
        let assigned = self.affiliates.get(person)?.hats.iter().filter_map(|uri| Some((uri, self.hats.get(uri)?)));
        let hat = |(uri, Hat { title, hue }): (&String, &Hat)| {
            Element::new(ns::HATS, "hat").with("uri", uri).with("title", title).with_optional("hue", hue.as_deref())
        };
        let hats = Element::new(ns::HATS, "hats").with_children(assigned.map(hat));
        (!hats.nodes().is_empty()).then_some(hats)
    }
}
