//! Stays in a room, prints its messages, and reacts to "!ping": `room_bot ROOM [NICK]`.

mod common;

use vesta_client::xmpp::BareJid;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::{Client, ClientEvent, Events, MucEvent};

#[tokio::main]
async fn main() -> common::Result<()> {
    let address = BareJid::parse(&common::argument(1, "ROOM")?)?;
    let nick = std::env::args().nth(2).unwrap_or("Bot".into());
    let (client, events) = Client::connect(common::config()?).await?;
    // The events must be read during the join too, because it brings one for each occupant.
    tokio::try_join!(answer(&client, &address, &nick), watch(&client, events)).map(drop)
}

async fn answer(client: &Client, address: &BareJid, nick: &str) -> common::Result<()> {
    let mut messages = client.new_messages();
    client.join(address, nick, Join::default()).await?.set_rejoin_after_kick(true);
    while let Some(message) = messages.next().await {
        let Some(body) = &message.body else { continue };
        println!("{}: {body:?}", message.from);
        // Sending fails while the client has no session, so the error must not end the bot.
        if body == "!ping"
            && let Err(error) = client.send(message.automatic_reply("pong")).await
        {
            eprintln!("cannot answer {}: {error}", message.from);
        }
    }
    Ok(())
}

async fn watch(client: &Client, mut events: Events) -> common::Result<()> {
    while let Some(event) = events.recv().await {
        match event {
            // If the join creates the room, the room stays locked until its owner submits a configuration.
            ClientEvent::Room { room, event: MucEvent::Joined { is_new: true, .. }, .. } => {
                if let Err(error) = client.room(&room).set_options(&[]).await {
                    eprintln!("cannot unlock the room: {error}");
                }
            }
            ClientEvent::Room { event: MucEvent::CatchUpFailed { error, .. }, .. } => {
                eprintln!("messages may be missing: {error}");
            }
            ClientEvent::Room { event: MucEvent::Left(reason), .. } => {
                return Err(format!("no longer in the room: {reason:?}").into());
            }
            ClientEvent::Ended { reason, .. } => return Err(reason.into()),
            _ => {}
        }
    }
    Ok(())
}
