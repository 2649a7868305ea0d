//! Joins a room, and reacts to "!ping": `room_bot ROOM`.

mod common;

use vesta_client::message::Message;
use vesta_client::xmpp::BareJid;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::{Client, Event, RoomEvent};

#[tokio::main]
async fn main() -> common::Result<()> {
    let (client, mut events) = Client::connect(common::config()?).await?;
    let room = client.enter(&BareJid::parse(&common::argument(1, "ROOM")?)?, "Bot", Join::default()).await?;
    while let Some(event) = events.next().await {
        match event {
            Event::Room { event: RoomEvent::Entered { is_new: true, .. }, .. } => room.set_options(&[]).await?,
            // A message with a time is from the history.
            Event::Room { event: RoomEvent::Message { message, said_at: None, .. }, .. } => {
                if let Some(message) = Message::parse(&message).filter(|it| it.body.as_deref() == Some("!ping")) {
                    client.send(message.react(["🏓"])).await?;
                    client.send(message.reply("pong")).await?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}
