//! Replies to each chat message: `echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE`.

use std::error::Error;

use vesta_client::{Client, Config, Security, Trust};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [account, password, host, port, certificate] = &arguments[..] else {
        return Err("usage: echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE".into());
    };
    // With a fixed resource, a restarted bot replaces its old session, and gets the messages that wait there.
    let config = Config::new(account, password)?
        .with_resource("bot")
        .with_server(host, port.parse()?, Security::StartTls)
        .with_trust(Trust::only_pem(&std::fs::read(certificate)?)?);

    let (client, events) = Client::connect(config).await?;
    tokio::select! {
        reason = events.until_ended() => Err(reason.into()),
        Err(error) = echo(&client) => Err(error),
    }
}

async fn echo(client: &Client) -> Result<(), Box<dyn Error>> {
    let mut messages = client.new_messages();
    client.set_available().await?;
    while let Some(message) = messages.next().await {
        let Some(body) = &message.body else { continue };
        println!("{}: {body:?}", message.from);
        // Sending fails while the client has no session, so the error must not end the bot.
        if let Err(error) = client.send(message.automatic_reply(body)).await {
            eprintln!("cannot answer {}: {error}", message.from);
        }
    }
    Ok(())
}
