//! Replies to each chat message: `echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE`.

use vesta_client::message::Message;
use vesta_client::{Client, Config, Event, Security, Trust};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [account, password, host, port, certificate] = &arguments[..] else {
        return Err("usage: echo_bot ACCOUNT PASSWORD HOST PORT CERTIFICATE".into());
    };
    let config = Config::new(account, password)?
        .with_server(host, port.parse()?, Security::StartTls)
        .with_trust(Trust::only_pem(&std::fs::read(certificate)?)?);

    let (client, mut events) = Client::connect(config).await?;
    client.set_presence(None, None, 0).await?;

    while let Some(event) = events.next().await {
        match event {
            Event::Message(stanza) => {
                if let Some(message) = Message::parse(&stanza)
                    && let Some(body) = &message.body
                {
                    client.send(message.reply(body)).await?;
                }
            }
            // The old session could not be resumed.
            Event::NewSession { unacknowledged, .. } => {
                client.set_presence(None, None, 0).await?;
                for stanza in unacknowledged {
                    client.send(stanza).await?;
                }
            }
            Event::Ended { reason, .. } => return Err(reason.into()),
            _ => {}
        }
    }
    Ok(())
}
