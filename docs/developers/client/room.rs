use vesta_client::xmpp::BareJid;
use vesta_client::xmpp::payload::muc::join::Join;
use vesta_client::{Client, Error};

pub async fn greet(client: &Client, address: &BareJid) -> Result<(), Error> {
    let room = client.join(address, "Echo", Join::default()).await?;
    room.send("Hello").await
}
