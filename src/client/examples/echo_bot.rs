//! Replies to each chat message: `echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE`.

use vesta_client::{Client, Config, Security, Trust};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [account, password, host, port, certificate] = &arguments[..] else {
        return Err("usage: echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE".into());
    };
    let config = Config::new(account, password)?
        .with_server(host, port.parse()?, Security::StartTls)
        .with_trust(Trust::only_pem(&std::fs::read(certificate)?)?);

    let (client, events) = Client::connect(config).await?;
    let ended = tokio::spawn(events.until_ended());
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
    Err(ended.await?.into())
}
