//! The admin command that reads the history that a room sends to joining users.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::admin_requests::NAMESPACE;
use vesta_management::Role::Operator;
use vesta_management::command::Effect;
use vesta_management::error::Result;
use vesta_management::types::{Room, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::Element;

use super::send_to_room;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Join history. Shows the messages that the room keeps for joining users, even without an archive.";
    it.add_command("room.join-history", "GET /rooms/{room}/join-history", Operator, text, show).effect =
        Effect::AuditedRead;
}

#[derive(Deserialize, JsonSchema)]
struct OneRoom {
    /// The room, as name@rooms.domain.
    room: Room,
}

#[derive(Serialize, JsonSchema)]
struct JoinHistory {
    /// The messages, newest first.
    messages: Vec<Message>,
}

#[derive(Serialize, JsonSchema)]
struct Message {
    time: Option<Time>,
    from: Option<String>,
    body: String,
}

async fn show(call: CommandContext, OneRoom { room }: OneRoom) -> Result<JoinHistory> {
    let history = send_to_room(&call, &room, false, Element::new(NAMESPACE, "join-history")).await?;
    let messages = history.children().map(|it| Message {
        time: it.attribute("time").and_then(|time| time.parse().ok()).map(Time),
        from: it.attribute("from").map(str::to_owned),
        body: it.text(),
    });
    Ok(JoinHistory { messages: messages.collect() })
}
