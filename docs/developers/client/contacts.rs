use vesta_client::contacts::{ContactEvent, RequestPolicy};
use vesta_client::{Client, Error};

/// Accepts each contact request, and returns the first contact that is online.
pub async fn first_online(client: &Client) -> Result<String, Error> {
    let contacts = client.contacts(RequestPolicy::AcceptAndSubscribe).await?;
    let mut changes = contacts.changes();
    client.set_available().await?;
    while let Some(change) = changes.next().await {
        if let ContactEvent::Presence(contact) = change
            && contact.is_online()
        {
            return Ok(contact.item.jid.to_string());
        }
    }
    Err(Error::Closed)
}
