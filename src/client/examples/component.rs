//! Serves a domain whose addresses all echo messages in upper case: `component DOMAIN SECRET HOST PORT`.

use vesta_client::component::Component;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [domain, secret, host, port] = &arguments[..] else {
        return Err("usage: component DOMAIN SECRET HOST PORT".into());
    };
    let component =
        Component::new(domain, secret, host, port.parse()?)?.on_message(async |link, message| match &message.body {
            Some(body) => link.send(message.reply(&body.to_uppercase())).await,
            None => Ok(()),
        });
    Ok(component.run().await?)
}
