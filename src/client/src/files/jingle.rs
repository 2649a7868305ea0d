//! Jingle file transfer (XEP-0234) over SOCKS5 (XEP-0260), with fallback to an in-band stream (XEP-0261). The initiator sends.

use std::cmp::Reverse;

use tokio::net::TcpStream;
use vesta_xmpp::sasl::encode_base64;
use vesta_xmpp::{Element, Jid, bytestreams};

use super::file::Sink;
use super::in_band::{BLOCK_BYTES, InBand};
use super::socks5::{Host, OwnHosts, connect_to_any};
use super::{DECISION, FileInfo, Offer, Options, OutgoingFile, Result, TransferError, malformed, unless_stalled};
use crate::jingle::{JINGLE, Session, action_of, contents, reason_of};
use crate::{Client, Error, IqRequest, random, stanza};

pub(super) const FILE_TRANSFER: &str = "urn:xmpp:jingle:apps:file-transfer:5";
const SOCKS5: &str = "urn:xmpp:jingle:transports:s5b:1";
const IN_BAND: &str = "urn:xmpp:jingle:transports:ibb:1";
const HASHES: &str = "urn:xmpp:hashes:2";
pub(super) const FEATURES: [&str; 6] =
    [JINGLE, FILE_TRANSFER, SOCKS5, IN_BAND, HASHES, "urn:xmpp:hash-function-text-names:sha-256"];

/// One side of a Jingle session that transfers a single file.
pub(super) struct Transfer {
    session: Session,
    name: String,
    /// The checksums that the peer has sent after the offer, as (algorithm, digest).
    checksums: Vec<(String, Vec<u8>)>,
}

fn transport_of(jingle: &Element) -> Option<&Element> {
    contents(jingle).next()?.children().find(|it| it.name() == "transport")
}

/// Reads a file's hashes as (algorithm, digest). `<hash-used/>` yields an empty digest.
fn hashes(file: &Element) -> Vec<(String, Vec<u8>)> {
    let hash = |it: &Element| {
        Some((
            it.attribute("algo")?.into(),
            if it.text().trim().is_empty() { Vec::new() } else { stanza::decode_base64(&it.text())? },
        ))
    };
    file.children().filter(|it| it.namespace() == HASHES).filter_map(hash).collect()
}

fn socks5_transport(sid: &str, own: &OwnHosts) -> Element {
    let candidate = |it: &Host| {
        it.to_element(SOCKS5, "candidate")
            .with("cid", &it.id)
            .with("priority", it.priority.to_string())
            .with("type", if it.is_proxy { "proxy" } else { "direct" })
    };
    Element::new(SOCKS5, "transport")
        .with("sid", sid)
        .with("mode", "tcp")
        .with_children(own.hosts.iter().map(candidate))
}

fn in_band_transport(sid: &str, block_bytes: usize) -> Element {
    Element::new(IN_BAND, "transport").with("sid", sid).with("block-size", block_bytes.to_string())
}

fn block_bytes(transport: Option<&Element>) -> usize {
    transport.and_then(|it| it.attribute("block-size")?.parse().ok()).unwrap_or(BLOCK_BYTES).clamp(1, BLOCK_BYTES)
}

impl Transfer {
    async fn send(&mut self, action: &str, children: impl IntoIterator<Item = Element>) -> Result<()> {
        let content = Element::new(JINGLE, "content")
            .with("creator", "initiator")
            .with("name", &self.name)
            .with("senders", "initiator");
        Ok(self.session.send(action, [content.with_children(children)]).await?)
    }

    /// Waits for the peer's next Jingle action. A `session-terminate` is returned as an error.
    async fn next(&mut self) -> Result<Element> {
        let jingle = self.session.next().await?;
        self.checksums.extend(
            jingle.child(FILE_TRANSFER, "checksum").into_iter().flat_map(Element::children).flat_map(hashes).take(8),
        );
        self.checksums.truncate(32);
        if action_of(&jingle) == "session-terminate" {
            Err(TransferError::Ended(reason_of(&jingle)))
        } else {
            Ok(jingle)
        }
    }

    async fn expect(&mut self, actions: &[&str]) -> Result<Element> {
        loop {
            let jingle = self.next().await?;
            if actions.contains(&action_of(&jingle)) {
                return Ok(jingle);
            }
        }
    }

    /// Runs the data transfer `work`, and aborts it if the peer terminates the session with a failure.
    async fn during(&mut self, work: impl Future<Output = Result<()>>) -> Result<()> {
        tokio::pin!(work);
        tokio::select! {
            biased;
            outcome = &mut work => outcome,
            ended = self.expect(&[]) => match ended {
                // The `session-terminate` can arrive before the last data.
                Err(TransferError::Ended(reason)) if reason == "success" => work.await,
                ended => ended.map(drop),
            },
        }
    }

    async fn inform(&mut self, sid: &str, name: &str, candidate: Option<&Host>) -> Result<()> {
        let report = Element::new(SOCKS5, name).with_optional("cid", candidate.map(|it| &it.id));
        self.send("transport-info", [Element::new(SOCKS5, "transport").with("sid", sid).with_child(report)]).await
    }

    async fn next_report(&mut self) -> Result<Element> {
        let info = unless_stalled(self.expect(&["transport-info"])).await??;
        transport_of(&info)
            .and_then(|it| it.children().next())
            .cloned()
            .ok_or_else(|| malformed("an empty transport-info"))
    }

    /// Selects a SOCKS5 stream (XEP-0260 §2.3, §2.4). Each side tries the other's candidates, and the higher priority wins. Returns `None`
    /// if no candidate works.
    async fn negotiate(
        &mut self,
        sid: &str,
        mut own: OwnHosts,
        theirs: Option<&Element>,
        is_initiator: bool,
    ) -> Result<Option<TcpStream>> {
        let (client, mut hosts) = (
            self.session.client.clone(),
            Vec::from_iter(theirs.into_iter().flat_map(Element::children).filter_map(Host::parse)),
        );
        hosts.sort_by_key(|it| Reverse(it.priority));
        let connected =
            connect_to_any(&client, hosts, &bytestreams::address(sid, &self.session.peer, &client.own_jid()?.into()))
                .await;
        self.inform(
            sid,
            if connected.is_some() { "candidate-used" } else { "candidate-error" },
            connected.as_ref().map(|it| &it.0),
        )
        .await?;
        let report = self.next_report().await?;
        let used = own
            .hosts
            .iter()
            .find(|it| report.name() == "candidate-used" && report.attribute("cid") == Some(&it.id))
            .cloned();
        match (connected, used) {
            // With equal priorities, the initiator's choice wins.
            (Some((host, stream)), used)
                if used.as_ref().is_none_or(|used| (host.priority, is_initiator) > (used.priority, !is_initiator)) =>
            {
                Ok((!host.is_proxy || self.next_report().await?.name() == "activated").then_some(stream))
            }
            (_, Some(host)) if host.is_proxy => {
                let stream = own
                    .open(&client, &host)
                    .await
                    .inspect_err(|error| tracing::debug!(%error, "cannot activate the proxy"))
                    .ok();
                self.inform(
                    sid,
                    if stream.is_some() { "activated" } else { "proxy-error" },
                    stream.as_ref().map(|_| &host),
                )
                .await?;
                Ok(stream)
            }
            (_, Some(host)) => own.open(&client, &host).await.map(Some),
            (_, None) => Ok(None),
        }
    }

    /// Terminates the session with the Jingle reason that matches `outcome`.
    async fn end(&mut self, outcome: Result<()>) -> Result<()> {
        let reason = match &outcome {
            Ok(()) => "success",
            Err(TransferError::Corrupt(_)) => "media-error",
            Err(_) => "failed-transport",
        };
        let told = self.session.terminate(reason).await;
        outcome.and(told.map_err(Into::into))
    }
}

pub(super) async fn send(client: &Client, to: Jid, mut file: OutgoingFile, options: &Options) -> Result<()> {
    let mut transfer = Transfer {
        session: Session::new(client, to.clone(), &random::id()),
        name: "file".into(),
        checksums: Vec::new(),
    };
    let outcome = async {
        let (sid, info, text) =
            (random::id(), &file.info, |name, text: &str| Element::new(FILE_TRANSFER, name).with_text(text));
        let hash = info
            .hash("sha-256")
            .map(|it| Element::new(HASHES, "hash").with("algo", "sha-256").with_text(encode_base64(it)));
        let fields = [text("name", &info.name), text("size", &info.size.to_string())]
            .into_iter()
            .chain(info.media_type.as_ref().map(|it| text("media-type", it)));
        let description = Element::new(FILE_TRANSFER, "description")
            .with_child(Element::new(FILE_TRANSFER, "file").with_children(fields.chain(hash)));
        let own = OwnHosts::gather(client, &to, &sid, options, true).await?;
        let transport =
            if options.in_band_only { in_band_transport(&sid, BLOCK_BYTES) } else { socks5_transport(&sid, &own) };
        transfer.send("session-initiate", [description, transport]).await?;
        let mut accepted = tokio::time::timeout(DECISION, transfer.expect(&["session-accept"]))
            .await
            .map_err(|_| Error::TimedOut("the recipient's decision"))??;
        let stream = if options.in_band_only {
            None
        } else {
            transfer.negotiate(&sid, own, transport_of(&accepted), true).await?
        };
        if stream.is_none() && !options.in_band_only {
            transfer.send("transport-replace", [in_band_transport(&sid, BLOCK_BYTES)]).await?;
            accepted = unless_stalled(transfer.expect(&["transport-accept", "transport-reject"])).await??;
        }
        match stream {
            Some(mut stream) => transfer.during(file.write_to(&mut stream, options)).await?,
            None if action_of(&accepted) == "transport-reject" => {
                return Err(TransferError::Unsupported("no transport reaches the recipient".into()));
            }
            None => {
                transfer
                    .during(InBand::new(client, &to, &sid).send(
                        &mut file,
                        block_bytes(transport_of(&accepted)),
                        options,
                    ))
                    .await?
            }
        }
        // The recipient checks the hash, and then confirms or ends the session.
        while transfer.session.drop_reason.is_some() {
            match unless_stalled(transfer.next()).await? {
                Ok(info) if info.child(FILE_TRANSFER, "received").is_none() => {}
                Err(error) if !matches!(&error, TransferError::Ended(reason) if reason == "success") => {
                    return Err(error);
                }
                _ => break,
            }
        }
        Ok(())
    };
    let outcome = outcome.await;
    transfer.end(outcome).await
}

pub(super) struct Offered {
    transfer: Transfer,
    description: Element,
    transport: Element,
}

pub(super) fn offer(client: &Client, request: IqRequest, jingle: &Element) -> Option<Offer> {
    // Ignore requests to download a file from us, which name the responder as the sender.
    let content = contents(jingle).next().filter(|it| it.attribute("senders") != Some("responder"))?;
    let (description, transport) = (
        content.child(FILE_TRANSFER, "description")?.clone(),
        transport_of(jingle).filter(|it| [SOCKS5, IN_BAND].contains(&it.namespace()))?.clone(),
    );
    let element = description.child(FILE_TRANSFER, "file")?;
    let text = |name| element.child(FILE_TRANSFER, name).map(Element::text);
    let file = FileInfo {
        name: text("name").unwrap_or_default(),
        size: text("size")?.trim().parse().ok()?,
        media_type: text("media-type"),
        hashes: hashes(element),
    };
    let transfer = Transfer {
        name: content.attribute("name")?.into(),
        session: Session::incoming(client, request, jingle)?,
        checksums: Vec::new(),
    };
    Some(Offer {
        from: transfer.session.peer.clone(),
        file,
        offered: super::Offered::Jingle(Offered { transfer, description, transport }),
    })
}

impl Offered {
    pub(super) async fn receive(self, mut sink: Sink<'_>, options: &Options) -> Result<()> {
        let Self { mut transfer, description, mut transport } = self;
        let (client, peer) = (transfer.session.client.clone(), transfer.session.peer.clone());
        let outcome = async {
            let (sid_of, mut description, mut stream) =
                (|it: &Element| it.attribute("sid").unwrap_or_default().to_owned(), Some(description), None);
            if transport.namespace() == SOCKS5 {
                let (sid, own) = (
                    sid_of(&transport),
                    OwnHosts::gather(
                        &client,
                        &peer,
                        &sid_of(&transport),
                        options,
                        transport.children().next().is_none(),
                    )
                    .await?,
                );
                transfer
                    .send("session-accept", description.take().into_iter().chain([socks5_transport(&sid, &own)]))
                    .await?;
                stream =
                    transfer.negotiate(&sid, own, Some(&transport).filter(|_| !options.in_band_only), false).await?;
                if stream.is_none() {
                    let replacement = unless_stalled(transfer.expect(&["transport-replace"])).await??;
                    transport = transport_of(&replacement)
                        .filter(|it| it.namespace() == IN_BAND)
                        .ok_or_else(|| malformed("an unknown transport"))?
                        .clone();
                }
            }
            if let Some(mut stream) = stream {
                transfer.during(sink.read_from(&mut stream)).await?;
            } else {
                let (mut in_band, action) = (
                    InBand::new(&client, &peer, &sid_of(&transport)),
                    if description.is_some() { "session-accept" } else { "transport-accept" },
                );
                transfer
                    .send(
                        action,
                        description
                            .into_iter()
                            .chain([in_band_transport(&sid_of(&transport), block_bytes(Some(&transport)))]),
                    )
                    .await?;
                transfer.during(in_band.receive(None, &mut sink)).await?;
            }
            while sink.is_complete()
                && let Some((algorithm, digest)) = sink.expected.as_mut().filter(|it| it.1.is_empty())
            {
                match transfer.checksums.iter().find(|it| it.0 == *algorithm && !it.1.is_empty()) {
                    Some((_, checksum)) => digest.clone_from(checksum),
                    None => drop(unless_stalled(transfer.next()).await??),
                }
            }
            sink.finish().await
        };
        let outcome = outcome.await;
        transfer.end(outcome).await
    }
}
