//! Benchmarks Rust XMPP client libraries for `loadtest/clients`. Usage: `libraries ROLE PORT COUNT`.
//!
//! | role | what it does |
//! |---|---|
//! | `register` | creates N accounts |
//! | `vesta-client`, `tokio-xmpp` | holds N connections, reads each message's body, and prints a line per batch |
//! | `send` | sends N messages to the first receiving connection |
//! | `file` | transfers N bytes between two clients, and prints its peak memory |

use std::net::Ipv4Addr;

use tokio::io::AsyncReadExt;
use tokio::task::JoinSet;
use vesta_client::files::{Options, OutgoingFile};
use vesta_client::xmpp::Jid;
use vesta_client::{Client, Config, Event, Security, account, stanza};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const PASSWORD: &str = "the benchmark's password";
const MESSAGES_PER_BATCH: u64 = 100_000;
/// The sender waits for the receiver after this many messages, so that the server's queue stays short.
const MESSAGES_PER_PING: u64 = 200;

/// The client configuration, without stream management to match the Smack benchmark. `SSL_CERT_FILE` names the
/// certificate.
fn config(number: u64, port: u16) -> Result<Config> {
    let config =
        Config::new(&format!("user{number}@localhost"), PASSWORD)?.with_server("127.0.0.1", port, Security::StartTls);
    Ok(Config { management: None, ..config.with_resource("benchmark") })
}

fn count_message(received: &mut u64) {
    *received += 1;
    if received.is_multiple_of(MESSAGES_PER_BATCH) {
        println!("batch");
    }
}

async fn receive_messages(port: u16, count: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    for number in 1..=count {
        let (client, mut events) = Client::connect(config(number, port)?).await?;
        tasks.spawn(async move {
            let _client = client;
            let mut received = 0;
            while let Some(event) = events.next().await {
                if matches!(event, Event::Message(message) if stanza::body(&message).is_some()) {
                    count_message(&mut received);
                }
            }
        });
    }
    Ok(())
}

#[cfg(feature = "tokio-xmpp")]
async fn receive_with_tokio_xmpp(port: u16, count: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    use futures_util::StreamExt;
    use tokio_xmpp::{Client, Event, connect::DnsConfig, jid::Jid};
    for number in 1..=count {
        let jid = Jid::new(&format!("user{number}@localhost/benchmark"))?;
        let server = DnsConfig::addr(&format!("127.0.0.1:{port}"));
        let mut client = Client::new_starttls(jid, PASSWORD, server, Default::default());
        client.next().await.filter(Event::is_online).ok_or("no login")?;
        tasks.spawn(count_tokio_xmpp_messages(client));
    }
    Ok(())
}

/// Counts one connection's messages until the connection ends.
#[cfg(feature = "tokio-xmpp")]
async fn count_tokio_xmpp_messages(mut client: tokio_xmpp::Client) {
    use futures_util::StreamExt;
    use tokio_xmpp::{Event, Stanza, parsers::iq::Iq};
    let mut received = 0;
    while let Some(event) = client.next().await {
        match event {
            Event::Stanza(Stanza::Message(message)) if !message.bodies.is_empty() => count_message(&mut received),
            // The other libraries answer a ping by themselves.
            Event::Stanza(Stanza::Iq(Iq::Get { from, id, .. })) => {
                let pong = Iq::Result { from: None, to: from, id, payload: None };
                if let Err(error) = client.send_stanza(pong.into()).await {
                    eprintln!("cannot answer a ping: {error}");
                    return;
                }
            }
            _ => {}
        }
    }
}

/// Connects a client whose events are discarded.
async fn connect(number: u64, port: u16, tasks: &mut JoinSet<()>) -> Result<Client> {
    let (client, events) = Client::connect(config(number, port)?).await?;
    tasks.spawn(events.discard());
    Ok(client)
}

async fn send_messages(port: u16, count: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    let client = connect(0, port, tasks).await?;
    let to = Jid::parse("user1@localhost/benchmark")?;
    let body = "x".repeat(100);
    for number in 1..=count {
        client.chat(to.clone(), &body).await?;
        // Any answer to the ping, even an error, shows that the receiver has processed the earlier messages.
        if number.is_multiple_of(MESSAGES_PER_PING)
            && let Err(error @ vesta_client::Error::TimedOut(_)) = client.ping(Some(to.clone())).await
        {
            return Err(error.into());
        }
    }
    Ok(())
}

async fn transfer_file(port: u16, bytes: u64, tasks: &mut JoinSet<()>) -> Result<()> {
    let sender = connect(0, port, tasks).await?;
    let receiver = connect(1, port, tasks).await?;
    let mut options = Options::default();
    options.direct_address = Some(Ipv4Addr::LOCALHOST.into());
    let mut offers = receiver.file_offers();
    let file = OutgoingFile::new("zeros", bytes, tokio::io::repeat(0).take(bytes));
    let receive = async {
        let offer = offers.next().await.ok_or("no offer")?;
        Result::Ok(offer.accept(tokio::io::sink(), &options).await?)
    };
    let send = async {
        let to = receiver.jid().ok_or("no session")?;
        Ok(sender.send_file(to, file, &options).await?)
    };
    tokio::try_join!(send, receive)?;
    print_peak_memory()
}

/// Prints this process's peak resident memory, in KiB.
fn print_peak_memory() -> Result<()> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
    let peak_kib = words.nth(1).ok_or("no VmHWM")?;
    println!("{peak_kib}");
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [role, port, count] = &arguments[..] else { return Err("usage: libraries ROLE PORT COUNT".into()) };
    rustls::crypto::aws_lc_rs::default_provider().install_default().map_err(|_| "no TLS")?;
    let port = port.parse()?;
    let count = count.parse()?;
    let mut tasks = JoinSet::new();
    match role.as_str() {
        "register" => {
            for number in 0..=count {
                account::register(&config(number, port)?).await?;
            }
            return Ok(());
        }
        "send" => return send_messages(port, count, &mut tasks).await,
        "file" => return Box::pin(transfer_file(port, count, &mut tasks)).await,
        "vesta-client" => receive_messages(port, count, &mut tasks).await?,
        #[cfg(feature = "tokio-xmpp")]
        "tokio-xmpp" => receive_with_tokio_xmpp(port, count, &mut tasks).await?,
        _ => return Err(format!("there is no role {role}").into()),
    }
    println!("ready");
    tasks.join_all().await;
    Ok(())
}
