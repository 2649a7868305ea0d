//! The admin commands that invite or affiliate many users at once.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::{Operator, UserManager};
use vesta_management::coded::Result;
use vesta_management::types::{Account, Address, Done, Room};
use vesta_management::{CommandContext, Declarations};

use super::people::{affiliation_item, parse_affiliation};
use super::send_to_room;
use crate::xep0045_muc::requests::{ChangeItems, Invite};

pub(super) fn declare(it: &mut Declarations) {
    let text = "Invite. The room sends an invitation to each user who is not banned. Affiliations do not change. \
                A user manager's invitation omits the room's password.";
    it.define("room.invite", "POST /rooms/{room}/invitations", UserManager, text, invite).allow_back_end();
    let text = "Set affiliations. Gives up to 500 users the same affiliation, without inviting them.";
    it.define("room.set-affiliations", "POST /rooms/{room}/affiliations", Operator, text, set_affiliations)
        .allow_back_end();
}

#[derive(Deserialize, JsonSchema)]
struct Invitations {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The users' addresses.
    users: Vec<Account>,
    /// The reason that the users see.
    reason: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Invited {
    /// The number of invitations.
    sent: usize,
    /// The users who were not invited because they are banned.
    banned: Vec<String>,
}

async fn invite(call: CommandContext, Invitations { room, users, reason }: Invitations) -> Result<Invited> {
    let count = users.len();
    let users = users.into_iter().map(|user| user.0).collect();
    let request = Invite { users, reason, with_password: call.caller_has_role(Operator) };
    // The room responds with the users whom it has not invited.
    let skipped = send_to_room(&call, &room, request).await?;
    let banned = Vec::from_iter(skipped.users.iter().map(ToString::to_string));
    Ok(Invited { sent: count.saturating_sub(banned.len()), banned })
}

#[derive(Deserialize, JsonSchema)]
struct NewAffiliations {
    /// The room, as name@rooms.domain.
    room: Room,
    /// `outcast` bans the users.
    #[schemars(extend("enum" = ["member", "admin", "owner", "outcast", "none"]))]
    affiliation: String,
    /// The users' addresses.
    users: Vec<Address>,
}

async fn set_affiliations(
    call: CommandContext,
    NewAffiliations { room, affiliation, users }: NewAffiliations,
) -> Result<Done> {
    let to = parse_affiliation(&affiliation)?;
    let items = users.iter().map(|user| affiliation_item(user, to)).collect();
    send_to_room(&call, &room, ChangeItems { items, invites: false }).await?;
    let count = users.len();
    done!("affiliations-set", "The affiliation of {count} users is now {affiliation}.", affiliation, count)
}
