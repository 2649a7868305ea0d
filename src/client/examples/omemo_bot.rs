//! Replies to each encrypted message: `omemo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE STORE`.

use std::error::Error;

use vesta_client::omemo::{Omemo, TrustPolicy};
use vesta_client::{Client, Config, Security, Trust};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [account, password, host, port, certificate, store] = &arguments[..] else {
        return Err("usage: omemo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE STORE".into());
    };
    // With a fixed resource, a restarted bot replaces its old session, and gets the messages that wait there.
    let config = Config::new(account, password)?
        .with_resource("bot")
        .with_server(host, port.parse()?, Security::StartTls)
        .with_trust(Trust::only_pem(&std::fs::read(certificate)?)?);

    let (client, events) = Client::connect(config).await?;
    tokio::select! {
        reason = events.until_ended() => Err(reason.into()),
        Err(error) = echo(&client, store) => Err(error),
    }
}

async fn echo(client: &Client, store: &str) -> Result<(), Box<dyn Error>> {
    let (omemo, mut messages) = Omemo::start(client, store, TrustPolicy::BlindUntilVerified).await?;
    println!("{}", omemo.fingerprint());
    client.set_available().await?;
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
