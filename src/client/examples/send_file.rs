//! Sends a file to one device, and shows the progress: `send_file FULL_JID PATH`. Ctrl-C cancels.

mod common;

use vesta_client::Client;
use vesta_client::files::{Options, OutgoingFile};
use vesta_client::xmpp::Jid;

#[tokio::main]
async fn main() -> common::Result<()> {
    let to = Jid::parse(&common::argument(1, "FULL_JID")?)?;
    let file = OutgoingFile::open(common::argument(2, "PATH")?).await?;
    let (client, events) = Client::connect(common::config()?).await?;
    let size = file.info.size;
    let options = Options::default().on_progress(move |bytes| eprint!("\r{bytes} of {size} bytes"));
    let transfer = async {
        let outcome = tokio::select! {
            sent = client.send_file(to, file, &options) => sent.map_err(Into::into),
            _ = tokio::signal::ctrl_c() => Err("cancelled".into()),
        };
        client.close().await;
        outcome
    };
    let (outcome, ()) = tokio::join!(transfer, events.discard());
    outcome
}
