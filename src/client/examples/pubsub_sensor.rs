//! Publishes the machine's load each second: `pubsub_sensor SERVICE NODE`.

mod common;

use std::time::Duration;

use vesta_client::xmpp::stanza_error::Condition;
use vesta_client::xmpp::{Element, Jid};
use vesta_client::{Client, Error};

#[tokio::main]
async fn main() -> common::Result<()> {
    let (client, events) = Client::connect(common::config()?).await?;
    let node = client.node(Jid::parse(&common::argument(1, "SERVICE")?)?, &common::argument(2, "NODE")?);
    match node.create(&[("access_model", "open"), ("max_items", "60")]).await {
        // The node exists already.
        Err(Error::Refused(error)) if error.condition == Condition::Conflict => {}
        created => created?,
    }
    let publish = async {
        loop {
            let load = std::fs::read_to_string("/proc/loadavg")?;
            let reading =
                Element::new("urn:example:sensor", "load").with_text(load.split(' ').next().unwrap_or_default());
            if let Err(error) = node.publish(None, reading).await {
                eprintln!("cannot publish: {error}");
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        failed = publish => failed,
        () = events.discard() => Ok(()),
    }
}
