//! Joins a room, and reacts to "!ping": `room_bot ROOM`.

mod common;

use vesta_client::xmpp::BareJid;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::{Client, ClientEvent, MucEvent};

#[tokio::main]
async fn main() -> common::Result<()> {
    let (client, mut events) = Client::connect(common::config()?).await?;
    let mut messages = client.new_messages();
    let room = client.join(&BareJid::parse(&common::argument(1, "ROOM")?)?, "Bot", Join::default()).await?;
    // If the join creates the room, the room stays locked until its owner submits a configuration.
    let unlock = async {
        while let Some(event) = events.recv().await {
            if let ClientEvent::Room { event: MucEvent::Joined { is_new: true, .. }, .. } = event {
                room.set_options(&[]).await?;
            }
        }
        common::Result::Ok(())
    };
    let answer = async {
        while let Some(message) = messages.next().await {
            // Sending fails while the client has no session, so the error must not end the bot.
            if message.body.as_deref() == Some("!ping")
                && let Err(error) = client.send(message.automatic_reply("pong")).await
            {
                eprintln!("cannot answer {}: {error}", message.from);
            }
        }
        Ok(())
    };
    tokio::try_join!(unlock, answer).map(drop)
}
