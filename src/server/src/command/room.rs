//! `vesta ctl room …`: rooms (XEP-0045), asked in the service's own name by what clients ask them with.

use clap::Subcommand;
use vesta_wire::administration::AdministrationError;
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::payload::data_form::{Field, Form};
use vesta_xmpp::payload::disco::Items;
use vesta_xmpp::payload::muc::owner::{Destroy, Query};
use vesta_xmpp::payload::muc::{Affiliation, Item, Role, admin};
use vesta_xmpp::payload::rsm;
use vesta_xmpp::{BareJid, Jid, ns};

use super::ctl::account_of;
use super::request::{self, address, answered, ask, unreadable};
use super::{Failure, output};

/// What may be done with rooms.
#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the rooms of a service, including hidden ones.
    List {
        /// The room service's domain, such as rooms.example.com.
        domain: String,
    },
    /// Show a room's configuration, occupants and affiliations.
    Show {
        /// room@domain
        room: String,
    },
    /// Create a persistent room.
    Create {
        /// room@domain
        room: String,
        /// An owner, as user@domain. Can be repeated.
        #[arg(long, required = true, value_name = "ACCOUNT")]
        owner: Vec<String>,
        /// Settings, named as in `show`, such as membersonly=1.
        #[arg(value_name = "NAME=VALUE")]
        settings: Vec<String>,
    },
    /// Change a room's configuration.
    Configure {
        /// room@domain
        room: String,
        /// Settings, named as in `show`, such as membersonly=1.
        #[arg(required = true, value_name = "NAME=VALUE")]
        settings: Vec<String>,
    },
    /// Set a user's affiliation in a room.
    Affiliation {
        /// room@domain
        room: String,
        /// user@domain
        account: String,
        /// owner, admin, member, none or outcast (banned).
        affiliation: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Kick an occupant, who can join again.
    Kick {
        /// room@domain
        room: String,
        /// The occupant's nickname.
        nick: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Destroy a room and its archive.
    Close {
        /// room@domain
        room: String,
        /// Reason shown to the affected users.
        #[arg(long)]
        reason: Option<String>,
        /// Replacement room to point the occupants to, as room@domain.
        #[arg(long, value_name = "ROOM")]
        alternate: Option<String>,
    },
}

/// Does what was asked.
pub async fn run(server: &AdministrationClient, action: &Action) -> Result<(), Failure> {
    match action {
        Action::List { domain } => return list(server, &address(domain)?).await,
        Action::Show { room } => return show(server, &room_of(room)?).await,
        Action::Create { room, owner, settings } => {
            let owners = owner.iter().map(|owner| account_of(owner)).collect::<Result<Vec<_>, _>>()?;
            let form = form(settings)?
                .with(Field::new("muc#roomconfig_persistentroom", ["1"]))
                .with(Field::new("muc#roomconfig_roomowners", owners.iter().map(|owner| owner.as_str())));
            // Configuring one that is there would take its owners from it.
            let room = room_of(room)?;
            match ask(server, &room, false, Query::Configure(None).to_element()).await {
                Err(Failure::Administration(AdministrationError::NotFound(_))) => {}
                Err(failure) => return Err(failure),
                Ok(_) => return Err(Failure::Usage(format!("{room} is there already"))),
            }
            ask(server, &room, true, Query::Configure(Some(form)).to_element()).await?;
            output::line(format_args!("{room} was made."));
        }
        Action::Configure { room, settings } => {
            let room = room_of(room)?;
            ask(server, &room, true, Query::Configure(Some(form(settings)?)).to_element()).await?;
            output::line(format_args!("{room} was configured."));
        }
        Action::Affiliation { room, account, affiliation, reason } => {
            let to = Affiliation::from_name(&affiliation.to_ascii_lowercase());
            let to = to.ok_or_else(|| Failure::Usage(format!("{affiliation:?} is no affiliation")))?;
            let jid = Some(address(account)?.into());
            let item = Item { affiliation: Some(to), jid, reason: reason.clone(), ..Item::default() };
            change(server, &room_of(room)?, item).await?;
            output::line(format_args!("{account} is {affiliation} of {room} from now on."));
        }
        Action::Kick { room, nick, reason } => {
            let (role, nick) = (Some(Role::None), Some(nick.clone()));
            change(server, &room_of(room)?, Item { role, nick, reason: reason.clone(), ..Item::default() }).await?;
            output::line(format_args!("Done."));
        }
        Action::Close { room, reason, alternate } => {
            let alternate = alternate.as_ref().map(|alternate| room_of(alternate)).transpose()?;
            let destroy = Destroy { alternate: alternate.map(Jid::from), reason: reason.clone(), password: None };
            ask(server, &room_of(room)?, true, Query::Destroy(destroy).to_element()).await?;
            output::line(format_args!("{room} was closed."));
        }
    }
    Ok(())
}

async fn list(server: &AdministrationClient, service: &BareJid) -> Result<(), Failure> {
    /// Rows of one question.
    const PAGE: u32 = 200;
    let mut after = None;
    loop {
        let position = after.take().map_or(rsm::Position::First, rsm::Position::After);
        let page = rsm::Request { max: Some(PAGE), position };
        let question = Items::default().to_element().with_child(page.to_element());
        let answer = answered(ask(server, service, false, question).await?)?;
        for room in Items::parse(&answer).map_err(unreadable)?.items {
            output::row([room.jid.to_string().as_str(), &room.name.unwrap_or_default()]);
        }
        let page = answer.child(ns::RSM, "set").and_then(|page| rsm::Page::parse(page).ok());
        match page.and_then(|page| page.last) {
            Some(last) => after = Some(last),
            None => return Ok(()),
        }
    }
}

async fn show(server: &AdministrationClient, room: &BareJid) -> Result<(), Failure> {
    let answer = answered(ask(server, room, false, Query::Configure(None).to_element()).await?)?;
    let Query::Configure(Some(form)) = Query::parse(&answer).map_err(unreadable)? else {
        return Err(Failure::Unreachable("the answer of the server holds no configuration".into()));
    };
    for field in form.fields.iter().filter(|field| field.label.is_some()) {
        let name = field.name.as_deref().unwrap_or_default();
        let name = name.strip_prefix(PREFIX).unwrap_or(name);
        output::line(format_args!("{name}={}", field.values.join(",")));
    }
    output::heading("occupants");
    for role in [Role::Moderator, Role::Participant, Role::Visitor] {
        for Item { nick, jid, .. } in people(server, room, Item { role: Some(role), ..Item::default() }).await? {
            let jid = jid.map(|jid| jid.to_string()).unwrap_or_default();
            output::row([format!("  {}", role.name()).as_str(), &nick.unwrap_or_default(), &jid]);
        }
    }
    output::heading("affiliations");
    for affiliation in [Affiliation::Owner, Affiliation::Admin, Affiliation::Member, Affiliation::Outcast] {
        let wanted = Item { affiliation: Some(affiliation), ..Item::default() };
        for Item { nick, jid, .. } in people(server, room, wanted).await? {
            let jid = jid.map(|jid| jid.to_string()).unwrap_or_default();
            output::row([format!("  {}", affiliation.name()).as_str(), &jid, &nick.unwrap_or_default()]);
        }
    }
    Ok(())
}

async fn people(server: &AdministrationClient, room: &BareJid, wanted: Item) -> Result<Vec<Item>, Failure> {
    let question = admin::Query { items: vec![wanted] }.to_element();
    let answer = answered(ask(server, room, false, question).await?)?;
    Ok(admin::Query::parse(&answer).map_err(unreadable)?.items)
}

async fn change(server: &AdministrationClient, room: &BareJid, item: Item) -> Result<(), Failure> {
    ask(server, room, true, admin::Query { items: vec![item] }.to_element()).await.map(drop)
}

fn room_of(text: &str) -> Result<BareJid, Failure> {
    let room = Some(address(text)?).filter(|room| room.local().is_some());
    room.ok_or_else(|| Failure::Usage(format!("{text:?} is not a room: write it as room@domain")))
}

/// What stands before the names of most settings.
const PREFIX: &str = "muc#roomconfig_";

fn form(settings: &[String]) -> Result<Form, Failure> {
    request::form(ns::MUC_CONFIGURATION_FORM, PREFIX, settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_named_as_in_the_form_or_without_what_they_share() {
        let settings = ["membersonly=1", "muc#maxhistoryfetch=7", "getmemberlist=visitor", "getmemberlist=moderator"];
        let form = form(&settings.map(str::to_owned)).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(form.value("muc#roomconfig_membersonly"), Some("1"));
        assert_eq!(form.value("muc#maxhistoryfetch"), Some("7"));
        let lists = form.field("muc#roomconfig_getmemberlist").map(|field| field.values.clone());
        assert_eq!(lists, Some(vec!["visitor".into(), "moderator".into()]));
    }
}
