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
use crate::command::common::{DEFAULT_DATA_DIRECTORY, Failure, build_runtime, stdio};

/// Servers refuse much larger stanzas.
const TEXT_BYTES_MAX: u64 = 64 * 1024;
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
        let paths = options.into_iter().filter_map(|(name, path)| Some((name, path.as_mut()?)));
        let (mut dashes, named): (Vec<_>, Vec<_>) = paths.partition(|(_, path)| stdio::is_dash(path));
        let Some((_, dash)) = dashes.pop() else { return Ok(None) };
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
        let _received = self.receive_files()?;
        let to = Jid::parse(&self.to)
            .map_err(|error| Failure::Usage(format!("{:?} is not an address: {error}", self.to)))?;
        let config = self.config().map_err(Failure::Usage)?;
        let text = self.read_message_text().map_err(Failure::Usage)?;
        build_runtime(1)?.block_on(async {
            let mut file = None;
            if let Some(path) = &self.file {
                file = Some(
                    OutgoingFile::open(path)
                        .await
                        .map_err(|reason| Failure::Io { what: path.display().to_string(), reason })?,
                );
            }
            let sent = async {
                let (client, events) = Client::connect(config).await?;
                let work = async {
                    let outcome = Box::pin(self.send(&client, to, text, file)).await;
                    client.close().await;
                    outcome
                };
                let (outcome, _) = tokio::join!(work, events.discard());
                outcome
            };
            sent.await.map_err(|error| Failure::Unreachable(format!("cannot send: {error}")))
        })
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
            let parts = server
                .rsplit_once(':')
                .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
            let (host, port) = parts.ok_or_else(|| format!("{server:?} is not HOST:PORT"))?;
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
        let text = vesta_common::text::strip_invalid_xml_chars(
            String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').replace("\r\n", "\n").trim_end(),
        );
        if text.is_empty() && self.file.is_none() {
            Err("the text is empty".into())
        } else {
            Ok(Some(text).filter(|it| !it.is_empty()))
        }
    }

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
            // Check that the room exists, because joining would create a mistyped one. A room that refuses discovery
            // may still allow a join.
            let is_missing = matches!(
                client.info(to.to_bare(), None).await,
                Err(Error::Refused(error)) if error.condition == Condition::ItemNotFound
            );
            if is_missing {
                return Err(format!("the room {} does not exist", to.to_bare()).into());
            }
            client.join(&to.to_bare(), nick, Join::default()).await?;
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
