//! Stays in a private room, and replies to each encrypted message: `omemo_room_bot STORE ROOM [NICK]`.

mod common;

use vesta_client::omemo::{Omemo, TrustPolicy};
use vesta_client::xmpp::BareJid;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::{Client, ClientEvent, Events, MucEvent};

#[tokio::main]
async fn main() -> common::Result<()> {
    let store = common::argument(1, "STORE")?;
    let address = BareJid::parse(&common::argument(2, "ROOM")?)?;
    let nick = std::env::args().nth(3).unwrap_or("Bot".into());
    let (client, events) = Client::connect(common::config()?.with_resource("bot")).await?;
    tokio::try_join!(answer(&client, &store, &address, &nick), watch(events)).map(drop)
}

async fn answer(client: &Client, store: &str, address: &BareJid, nick: &str) -> common::Result<()> {
    let (omemo, mut messages) = Omemo::start(client, store, TrustPolicy::BlindUntilVerified).await?;
    println!("{}", omemo.fingerprint());
    client.set_available().await?;
    // This fails if the room is missing. A join would create one that is not private.
    client.info(address.clone(), None).await?;
    client.join(address, nick, Join::default()).await?.set_rejoin_after_kick(true);
    while let Some(received) = messages.next().await {
        let Ok(message) = received.inspect_err(|error| eprintln!("{error}")) else { continue };
        let Some(body) = &message.body else { continue };
        // Sending fails while the client has no session, so the error must not end the bot.
        if let Err(error) = omemo.send(message.automatic_reply(&format!("You said: {body}"))).await {
            eprintln!("cannot answer {}: {error}", message.from);
        }
    }
    Ok(())
}

async fn watch(mut events: Events) -> common::Result<()> {
    while let Some(event) = events.recv().await {
        match event {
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
