use std::error::Error;
use std::path::{Path, PathBuf};

use vesta_client::files::{Options, OutgoingFile};
use vesta_client::xmpp::{BareJid, Jid, MessageType};
use vesta_client::{Client, message};

/// Uploads a file, and sends its link to an account.
pub async fn share(client: &Client, account: BareJid, path: &Path) -> Result<(), Box<dyn Error>> {
    let options = Options::default().on_progress(|bytes| println!("{bytes} bytes"));
    let url = client.upload(OutgoingFile::open(path).await?, &options).await?;
    Ok(client.send(message::attachment(MessageType::Chat, account, &url)).await?)
}

/// Sends a file to one device, by its full JID.
pub async fn send(client: &Client, device: Jid, path: &Path) -> Result<(), Box<dyn Error>> {
    Ok(client.send_file(device, OutgoingFile::open(path).await?, &Options::default()).await?)
}

/// Saves the next file that is offered.
pub async fn receive(client: &Client, directory: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let mut offers = client.file_offers();
    client.set_available().await?;
    let offer = offers.next().await.ok_or("the client has ended")?;
    Ok(offer.save_in(directory, &Options::default()).await?)
}
