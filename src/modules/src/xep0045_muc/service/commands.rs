//! Ad-hoc commands (XEP-0050) with which administrators manage the MUC service from any client. For a command that
//! concerns a room, the service sends the room a request from the service's own address, and completes the command when
//! the room responds.
//!
//! | command | input | effect |
//! |---|---|---|
//! | `list` | none | lists all rooms, including hidden ones |
//! | `create` | an address, an owner, a name | creates a persistent room |
//! | `destroy` | a room, a reason | destroys the room |

use std::sync::Arc;

use vesta_engine::hooks::Context;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::command::{Action, Command, Status};
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::disco::Item;
use vesta_xmpp::payload::muc::owner::{Destroy, Query};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::discovery;
use super::effects::send_answer;
use crate::xep0045_muc::room::{DirectoryEntry, OWNERS_FIELD, ROOM_KEY};

/// The prefix of the commands' node names.
const NODE_PREFIX: &str = "rooms:";

/// The commands, each with its human-readable name.
const COMMANDS: [(&str, &str); 3] = [("list", "All rooms"), ("create", "Create a room"), ("destroy", "Destroy a room")];

const ROOM_FIELD: &str = "room";
const OWNER_FIELD: &str = "owner";
const NAME_FIELD: &str = "name";
const REASON_FIELD: &str = "reason";

/// The disco items that list the commands (XEP-0050 §3.1).
pub(super) fn command_items(service: &BareJid) -> Vec<Item> {
    let item = |(node, name): &(&str, &str)| Item {
        jid: service.clone().into(),
        node: Some([NODE_PREFIX, node].concat()),
        name: Some((*name).to_owned()),
    };
    COMMANDS.iter().map(item).collect()
}

/// Executes a command, or returns the form for its input. `None` means that the response waits for a room to answer.
///
/// # Errors
/// `item-not-found` for an unknown command, `bad-request` for an incomplete form, `jid-malformed`, or `conflict` if the
/// room already exists.
pub(super) async fn execute(
    context: &mut Context<'_>,
    stanza: &Arc<Envelope>,
    payload: &Element,
) -> Result<Option<Element>, StanzaError> {
    let command = Command::parse(payload)?;
    let known =
        command.node.strip_prefix(NODE_PREFIX).and_then(|name| COMMANDS.iter().find(|(known, _)| *known == name));
    let (name, title) = known.ok_or(Condition::ItemNotFound)?;
    let answer = |status, form| Ok(Some(command.answer(status, form).to_element()));
    if command.action == Some(Action::Cancel) {
        return answer(Status::Canceled, None);
    }
    if *name == "list" {
        return answer(Status::Completed, Some(room_list_form(context, title).await?));
    }
    let Some(form) = command.form.as_ref().filter(|form| form.kind == FormKind::Submit) else {
        return answer(Status::Executing, Some(input_form(name, title)));
    };
    let (room, query) =
        if *name == "create" { create_room_request(context, form).await? } else { destroy_room_request(form)? };
    if room.domain() != context.account.jid.domain() || room.local().is_none() {
        return Err(StanzaError::new(Condition::ItemNotFound).with_text("This service has no such room."));
    }
    let requester = Requester::new(stanza, &command).ok_or(Condition::BadRequest)?;
    let request = Envelope::iq(IqType::Set, &requester.to_iq_id(), Some(&query.to_element()));
    let request = Envelope { from: Some(context.account.jid.clone().into()), ..request };
    context.send_in_order(stanza, vec![Outgoing::to(room, request)]);
    Ok(None)
}

/// Completes a command with the room's response.
pub(super) fn on_room_response(context: &mut Context<'_>, stanza: &Arc<Envelope>) {
    // Accept only responses from a room itself, because occupants can send arbitrary stanzas.
    let is_room = |from: &Jid| from.domain() == context.account.jid.domain() && from.resource().is_none();
    let is_from_room = stanza.from.as_ref().is_some_and(is_room);
    if !is_from_room {
        return;
    }
    let Some(requester) = stanza.id.as_deref().and_then(Requester::from_iq_id) else { return };
    let done = Command { node: requester.node, ..Command::default() }.answer(Status::Completed, None);
    // The room's error is passed on as it is. Either reply gets the id of the requester's IQ below.
    let reply = match stanza.kind {
        StanzaType::Iq(IqType::Result) => Envelope::iq(IqType::Result, "", Some(&done.to_element())),
        _ => Envelope::clone(stanza),
    };
    let from = Some(context.account.jid.clone().into());
    let reply = Envelope { id: Some(requester.id.into()), from, to: Some(requester.jid), ..reply };
    send_answer(context, stanza, Some(reply));
}

/// The requester that awaits a command's response. It is encoded in the id of the request to the room, so the service
/// keeps no state.
#[derive(Debug, PartialEq, Eq)]
struct Requester {
    node: String,
    jid: Jid,
    id: String,
}

impl Requester {
    fn new(stanza: &Envelope, command: &Command) -> Option<Self> {
        let id = stanza.id.as_deref().unwrap_or_default().to_owned();
        Some(Self { node: command.node.clone(), jid: stanza.from.clone()?, id })
    }

    /// Encodes the command name (which has no spaces), the address length in bytes, the address and the id.
    fn to_iq_id(&self) -> String {
        format!("{} {} {}{}", self.node, self.jid.as_str().len(), self.jid, self.id)
    }

    fn from_iq_id(id: &str) -> Option<Self> {
        let (node, rest) = id.split_once(' ')?;
        let (length, rest) = rest.split_once(' ')?;
        let (jid, id) = rest.split_at_checked(length.parse().ok()?)?;
        Some(Self { node: node.to_owned(), jid: Jid::parse(jid).ok()?, id: id.to_owned() })
    }
}

/// The form that asks for the input of the command `create` or `destroy`.
fn input_form(name: &str, title: &str) -> Form {
    let field = |name, kind, label: &str| Field {
        kind: Some(kind),
        label: Some(label.into()),
        required: false,
        ..Field::new(name, Vec::<String>::new())
    };
    let required = |field: Field| Field { required: true, ..field };
    let form = Form { title: Some(title.into()), ..Form::new(FormKind::Form) };
    if name == "create" {
        form.with(required(field(ROOM_FIELD, FieldKind::TextSingle, "Room address (the part before the @)")))
            .with(required(field(OWNER_FIELD, FieldKind::JidSingle, "Owner's account")))
            .with(field(NAME_FIELD, FieldKind::TextSingle, "Name"))
    } else {
        let room = required(field(ROOM_FIELD, FieldKind::JidSingle, "Room"));
        let reason = field(REASON_FIELD, FieldKind::TextSingle, "Reason shown to the occupants");
        form.with(room).with(reason)
    }
}

fn required_value<'a>(form: &'a Form, field: &str) -> Result<&'a str, StanzaError> {
    let missing = || StanzaError::new(Condition::BadRequest).with_text(format!("The field {field:?} is empty."));
    form.value(field).filter(|value| !value.is_empty()).ok_or_else(missing)
}

/// Builds the request that creates a room: a configuration that names its owner.
async fn create_room_request(context: &Context<'_>, form: &Form) -> Result<(BareJid, Query), StanzaError> {
    let address = format!("{}@{}", required_value(form, ROOM_FIELD)?, context.account.jid.domain());
    let room = BareJid::parse(&address).map_err(|_| Condition::JidMalformed)?;
    let owner = BareJid::parse(required_value(form, OWNER_FIELD)?).map_err(|_| Condition::JidMalformed)?;
    let listing = context.store().data(&room, ROOM_KEY).await?;
    let generation = context.raft_generation();
    let entry = listing.and_then(|listing| DirectoryEntry::parse(&listing));
    if entry.is_some_and(|it| it.exists_in_generation(generation)) {
        return Err(StanzaError::new(Condition::Conflict).with_text(format!("The room {room} exists already.")));
    }
    let name = form.value(NAME_FIELD).unwrap_or_default();
    let configuration = Form::of_type(FormKind::Submit, ns::MUC_CONFIGURATION_FORM)
        .with(Field::new("muc#roomconfig_persistentroom", ["1"]))
        .with(Field::new("muc#roomconfig_roomname", [name]))
        .with(Field::new(OWNERS_FIELD, [owner.as_str()]));
    Ok((room, Query::Configure(Some(configuration))))
}

/// Builds the request that destroys a room, and returns it with the room's JID.
fn destroy_room_request(form: &Form) -> Result<(BareJid, Query), StanzaError> {
    let room = BareJid::parse(required_value(form, ROOM_FIELD)?).map_err(|_| Condition::JidMalformed)?;
    let reason = form.value(REASON_FIELD).filter(|it| !it.is_empty()).map(str::to_owned);
    Ok((room, Query::Destroy(Destroy { reason, ..Destroy::default() })))
}

/// Lists the rooms, or only the first ones if there are very many. Service discovery can page through all of them.
async fn room_list_form(context: &Context<'_>, title: &str) -> Result<Form, StanzaError> {
    let (rooms, has_more) = discovery::first_room_page(context).await?;
    let row = |room: Item| vec![Field::new(ROOM_FIELD, [room.jid.as_str()]), Field::new(NAME_FIELD, room.name)];
    let label = |name, label: &str| Field { label: Some(label.into()), ..Field::new(name, Vec::<String>::new()) };
    Ok(Form {
        title: Some(title.into()),
        instructions: if has_more { vec!["The list is incomplete.".to_owned()] } else { Vec::new() },
        reported: vec![label(ROOM_FIELD, "Address"), label(NAME_FIELD, "Name")],
        items: rooms.into_iter().map(row).collect(),
        ..Form::new(FormKind::Result)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_requester_round_trips_through_iq_id() {
        let jid = Jid::parse("nurse@example.com/a room 7").expect("a JID");
        let requester = Requester { node: "rooms:create".into(), jid, id: "x 1".into() };
        assert_eq!(Requester::from_iq_id(&requester.to_iq_id()), Some(requester));
        for other in ["", "x", "a 5 b", "a b c", "rooms:create 999 a@b/c"] {
            assert_eq!(Requester::from_iq_id(other), None);
        }
    }
}
