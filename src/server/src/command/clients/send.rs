//! `vesta send`: a message or a file from a shell script, through any XMPP server.

use std::io::Read;
use std::path::PathBuf;

use clap::Args;
use vesta_client::files::{Options, OutgoingFile};
use vesta_client::{Client, Config, Error, Security, Trust, message, stanza};
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::sasl::Mechanism;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Jid, MessageType};

use crate::command::common::received::Received;
use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure, build_runtime, io_failure, stdio};

/// Servers refuse much larger stanzas.
const TEXT_BYTES_MAX: u64 = 64 * 1024;
const BYTE_ORDER_MARK: char = '\u{feff}';
const PASSWORD_VARIABLE: &str = "XMPP_PASSWORD";

/// The options of `vesta send`.
#[derive(Debug, Args)]
pub struct SendArguments {
    /// The recipient: an account, one of its devices, or with --nick a room.
    to: String,
    /// The text. Without it and without --file, standard input is sent.
    text: Option<String>,
    /// The account to send from.
    #[arg(long, value_name = "ACCOUNT")]
    from: String,
    /// File with its password. Default: the variable XMPP_PASSWORD. With `--file -`, it can be part of the archive.
    /// `-` is standard input.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Send this file: straight to a device, and otherwise by HTTP upload. `-` reads a tar archive with the file from
    /// standard input.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Join the recipient as a room, under this nickname.
    #[arg(long)]
    nick: Option<String>,
    /// The server's STARTTLS address. Default: the domain's SRV records.
    #[arg(long, value_name = "HOST:PORT")]
    server: Option<String>,
    /// PEM file with the server's certificate or CA. Default: the system's CAs.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
}

impl SendArguments {
    /// Points the options at the files on standard input, if one of them is `-`.
    fn receive_files(&mut self) -> Result<Option<Received>, Failure> {
        let reads_text = self.text.is_none() && self.file.is_none();
        let options = [("file", &mut self.file), ("password", &mut self.password_file), ("ca", &mut self.ca)];
        let mut dashes = Vec::new();
        let mut named = Vec::new();
        for (name, path) in options {
            let Some(path) = path else { continue };
            if stdio::is_dash(path) {
                dashes.push(path);
            } else {
                named.push((name, path));
            }
        }
        let Some(dash) = dashes.pop() else { return Ok(None) };
        if reads_text || !dashes.is_empty() {
            return Err(Failure::Usage("only the text or one option can use standard input".into()));
        }
        let mut received = Received::new(stdio::open_input()?, DEFAULT_DATA_DIRECTORY.as_ref())?;
        // Files that other options name may be in the archive too. The one file that remains is the one for `-`.
        for (name, path) in named {
            if let Some(member) = received.member(path) {
                *path = received.set_aside(&member, name)?;
            }
        }
        *dash = received.only_file()?;
        Ok(Some(received))
    }

    pub(crate) fn run(mut self) -> Result<(), Failure> {
        // The received files are deleted when this value is dropped.
        let _received = self.receive_files()?;
        let to = Jid::parse(&self.to)
            .map_err(|error| Failure::Usage(format!("{:?} is not an address: {error}", self.to)))?;
        let config = self.config().map_err(Failure::Usage)?;
        let text = self.read_message_text().map_err(Failure::Usage)?;
        build_runtime(1)?.block_on(async {
            let file = self.open_file().await?;
            let outcome = self.connect_and_send(config, to, text, file).await;
            outcome.map_err(|error| Failure::Unreachable(format!("cannot send: {error}")))
        })
    }

    /// Opens the file that `--file` names, if any.
    async fn open_file(&self) -> Result<Option<OutgoingFile>, Failure> {
        let Some(path) = &self.file else { return Ok(None) };
        let file = OutgoingFile::open(path).await.map_err(io_failure(path))?;
        Ok(Some(file))
    }

    /// Logs in, sends the text and the file, and closes the stream.
    async fn connect_and_send(
        &self,
        config: Config,
        to: Jid,
        text: Option<String>,
        file: Option<OutgoingFile>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let (client, events) = Client::connect(config).await?;
        let work = async {
            let outcome = Box::pin(self.send(&client, to, text, file)).await;
            client.close().await;
            outcome
        };
        let (outcome, _) = tokio::join!(work, events.discard());
        outcome
    }

    fn config(&self) -> Result<Config, String> {
        let password = match &self.password_file {
            Some(path) => vesta_common::secret::read(path)?,
            None => std::env::var(PASSWORD_VARIABLE)
                .map_err(|_| format!("give --password-file, or set {PASSWORD_VARIABLE}"))?,
        };
        let mut config = Config::new(&self.from, &password)
            .map_err(|error| format!("{:?} is not an account: {error}", self.from))?;
        // Allow all mechanisms, because a server that authenticates against LDAP offers only PLAIN.
        config.mechanisms = Mechanism::ALL.to_vec();
        config.reconnect = None;
        if let Some(server) = &self.server {
            let (host, port) = split_host_and_port(server).ok_or_else(|| format!("{server:?} is not HOST:PORT"))?;
            config = config.with_server(host, port, Security::StartTls);
        }
        if let Some(ca) = &self.ca {
            config.trust = Trust::Custom(vesta_common::tls::client_config(Some(ca))?.into());
        }
        Ok(config)
    }

    /// The message text, from the argument or standard input. Characters that XML does not allow are removed.
    fn read_message_text(&self) -> Result<Option<String>, String> {
        let mut bytes = self.text.clone().unwrap_or_default().into_bytes();
        if self.text.is_none() && self.file.is_none() {
            std::io::stdin()
                .take(TEXT_BYTES_MAX + 1)
                .read_to_end(&mut bytes)
                .map_err(|error| format!("cannot read standard input: {error}"))?;
        }
        if bytes.len() as u64 > TEXT_BYTES_MAX {
            return Err("the text is longer than 64 KiB; send it with --file".into());
        }
        let text = String::from_utf8_lossy(&bytes);
        let text = text.trim_start_matches(BYTE_ORDER_MARK).replace("\r\n", "\n");
        let text = vesta_common::text::strip_invalid_xml_chars(text.trim_end());
        if !text.is_empty() {
            return Ok(Some(text));
        }
        if self.file.is_none() {
            return Err("the text is empty".into());
        }
        Ok(None)
    }

    /// Sends the text and then the file. Fails if the recipient's server bounces one of them.
    async fn send(
        &self,
        client: &Client,
        to: Jid,
        text: Option<String>,
        file: Option<OutgoingFile>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let mut errors = client.stanzas(|it| it.kind.is_error());
        let kind = if self.nick.is_some() { MessageType::Groupchat } else { MessageType::Chat };
        if let Some(nick) = &self.nick {
            join_existing_room(client, &to, nick).await?;
        }
        if let Some(text) = text {
            client.send(stanza::message(kind, to.clone(), &text)).await?;
        }
        match file {
            Some(file) if to.is_full() => client.send_file(to.clone(), file, &Options::default()).await?,
            Some(file) => {
                let uploaded = client.upload(file, &Options::default()).await?;
                client.send(message::attachment(kind, to.clone(), &uploaded)).await?
            }
            None => {}
        }
        // Ping the recipient to wait for bounces: the response arrives after any error for the messages just sent.
        if let Err(error) = client.ping(Some(to.to_bare().into())).await
            && !matches!(error, Error::Refused(_))
        {
            return Err(error.into());
        }
        let bounce = futures_util::FutureExt::now_or_never(errors.next()).flatten();
        match bounce.as_ref().and_then(stanza::error) {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }
}

/// Joins a room, but fails if it does not exist, because joining would create a mistyped room.
async fn join_existing_room(client: &Client, room: &Jid, nick: &str) -> Result<(), Box<dyn std::error::Error>> {
    // Other errors are ignored: a room that refuses discovery may still allow a join.
    let is_missing = matches!(
        client.info(room.to_bare(), None).await,
        Err(Error::Refused(error)) if error.condition == Condition::ItemNotFound
    );
    if is_missing {
        return Err(format!("the room {} does not exist", room.to_bare()).into());
    }
    client.join(&room.to_bare(), nick, Join::default()).await?;
    Ok(())
}

/// Splits `HOST:PORT`, and removes the brackets around an IPv6 address.
fn split_host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}
