use vesta_client::{Client, Error};

pub async fn react(client: &Client) -> Result<(), Error> {
    let mut messages = client.new_messages();
    client.set_available().await?;
    while let Some(message) = messages.next().await {
        // Sending fails between two sessions, and the bot must outlive that.
        if message.body.is_some()
            && let Err(error) = client.send(message.react(["👍"])).await
        {
            eprintln!("cannot answer {}: {error}", message.from);
        }
    }
    Ok(())
}
