use vesta_client::{Client, Error, stanza};

/// `last_seen` is the archive id of the last message that you have processed, if any.
pub async fn missed_texts(client: &Client, last_seen: Option<&str>) -> Result<Vec<String>, Error> {
    let mut history = client.archive().catch_up(last_seen);
    let mut texts = Vec::new();
    while let Some(archived) = history.next().await? {
        texts.extend(stanza::body(&archived.message));
    }
    Ok(texts)
}
