//! File transfer with stream initiation (XEP-0095, XEP-0096).

use vesta_xmpp::payload::data_form::{Field, FieldKind, FieldOption, Form, FormKind};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, IqType, Jid, bytestreams, ns};

use super::file::FileSink;
use super::in_band::{self, InBandStream};
use super::socks5::{OfferedHosts, StreamHost, connect_to_any};
use super::{
    FileInfo, OFFER_TIMEOUT, Offer, Options, OutgoingFile, Result, TransferError, malformed_error, with_stall_timeout,
};
use crate::{Client, Error, IqRequest, random, stanza};

pub(super) const SI_NS: &str = "http://jabber.org/protocol/si";
const FILE_PROFILE_NS: &str = "http://jabber.org/protocol/si/profile/file-transfer";
const FEATURE_NEGOTIATION_NS: &str = "http://jabber.org/protocol/feature-neg";
const STREAM_METHOD_FIELD: &str = "stream-method";
const MD5_HEX_DIGITS: usize = 32;
pub(super) const FEATURES: [&str; 2] = [SI_NS, FILE_PROFILE_NS];

/// The stream methods that an `<si/>` element offers or selects.
fn stream_methods(si: &Element) -> Vec<String> {
    let form = si
        .child(FEATURE_NEGOTIATION_NS, "feature")
        .and_then(|it| it.child(ns::DATA_FORMS, "x"))
        .and_then(|it| Form::parse(it).ok());
    let Some(field) = form.as_ref().and_then(|it| it.field(STREAM_METHOD_FIELD)) else { return Vec::new() };
    // An offer lists the methods as options, and an answer has the selected method as its value.
    let offered = field.options.iter().map(|option| &option.value);
    field.values.iter().chain(offered).cloned().collect()
}

/// The stream methods that this side can use, best first.
fn usable_methods(can_use_socks5: bool) -> &'static [&'static str] {
    if can_use_socks5 { &[bytestreams::NAMESPACE, in_band::NAMESPACE] } else { &[in_band::NAMESPACE] }
}

fn feature_negotiation(kind: FormKind, field: Field) -> Element {
    Element::new(FEATURE_NEGOTIATION_NS, "feature").with_child(Form::new(kind).with(field).to_element())
}

/// Builds the `<si/>` element that offers a file over one of `methods`.
fn build_offer(sid: &str, info: &FileInfo, methods: &[&str]) -> Element {
    let no_values: [&str; 0] = [];
    let field = Field {
        kind: Some(FieldKind::ListSingle),
        options: methods.iter().map(|&method| FieldOption { label: None, value: method.into() }).collect(),
        ..Field::new(STREAM_METHOD_FIELD, no_values)
    };
    let description = Element::new(FILE_PROFILE_NS, "file")
        .with("name", &info.name)
        .with("size", info.size.to_string())
        .with_optional("hash", info.hash("md5").map(stanza::encode_hex));
    Element::new(SI_NS, "si")
        .with("id", sid)
        .with("profile", FILE_PROFILE_NS)
        .with("mime-type", info.media_type.as_deref().unwrap_or("application/octet-stream"))
        .with_children([description, feature_negotiation(FormKind::Form, field)])
}

/// Offers the file, and sends it with the stream method that the recipient selects.
pub(super) async fn send(client: &Client, to: Jid, mut file: OutgoingFile, options: &Options) -> Result<()> {
    let sid = random::id();
    let wants_proxies = true;
    let mut own_hosts = OfferedHosts::gather(client, &to, &sid, options, wants_proxies).await?;
    let can_use_socks5 = !own_hosts.hosts.is_empty();
    let si = build_offer(&sid, &file.info, usable_methods(can_use_socks5));
    let offer = Envelope::iq(IqType::Set, &random::id(), Some(&si)).with_to(to.clone());
    let answer = tokio::select! {
        biased;
        answer = client.request(offer, OFFER_TIMEOUT) => answer?,
        () = client.wait_until_gone(&to) => return Err(TransferError::Ended("gone".into())),
    };
    let has_chosen_socks5 = answer
        .payload_element()
        .map_err(Error::from)?
        .is_some_and(|si| stream_methods(&si).iter().any(|method| method == bytestreams::NAMESPACE));
    if has_chosen_socks5 && let Some(host) = offer_stream_hosts(client, &to, &sid, &own_hosts.hosts).await? {
        let mut stream = own_hosts.open_bytestream(client, &host).await?;
        return file.write_to(&mut stream, options).await;
    }
    // Most implementations also accept an in-band stream after they have failed to connect to any stream host.
    InBandStream::new(client, &to, &sid).send(&mut file, in_band::BLOCK_BYTES, options).await
}

/// Asks the recipient to connect to one of `hosts`. Returns the host that it has used, or `None` if it refuses.
async fn offer_stream_hosts(client: &Client, to: &Jid, sid: &str, hosts: &[StreamHost]) -> Result<Option<StreamHost>> {
    let query = Element::new(bytestreams::NAMESPACE, "query")
        .with("sid", sid)
        .with("mode", "tcp")
        .with_children(hosts.iter().map(|it| it.to_element(bytestreams::NAMESPACE, "streamhost")));
    let answer = match client.set(Some(to.clone()), &query).await {
        Ok(answer) => answer,
        Err(Error::Refused(_)) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let used_jid = answer.as_ref().and_then(|it| it.children().next()?.attribute("jid"));
    let host = hosts
        .iter()
        .find(|it| Some(it.jid.as_str()) == used_jid)
        .ok_or_else(|| malformed_error("the peer has used an unknown stream host"))?;
    Ok(Some(host.clone()))
}

/// An incoming offer. Dropping it declines the file, unless `request` has been answered.
pub(super) struct SiOffer {
    client: Client,
    request: Option<IqRequest>,
    from: Jid,
    sid: String,
    methods: Vec<String>,
}

/// Decodes an MD5 digest from hexadecimal.
fn decode_md5(hex: &str) -> Option<Vec<u8>> {
    if hex.len() != MD5_HEX_DIGITS {
        return None;
    }
    (0..MD5_HEX_DIGITS).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

/// Parses an `<si/>` request. Returns `None` unless it offers a file of a known size.
pub(super) fn parse_offer(client: &Client, request: IqRequest) -> Option<Offer> {
    let si = request.payload()?;
    let from = request.stanza().from.clone()?;
    let description = si.child(FILE_PROFILE_NS, "file")?;
    let hashes = match description.attribute("hash").and_then(decode_md5) {
        Some(digest) => vec![("md5".to_owned(), digest)],
        None => Vec::new(),
    };
    let file = FileInfo {
        name: description.attribute("name").unwrap_or_default().into(),
        size: description.attribute("size")?.parse().ok()?,
        media_type: si.attribute("mime-type").map(Into::into),
        hashes,
    };
    let offered = SiOffer {
        client: client.clone(),
        request: Some(request),
        from: from.clone(),
        sid: si.attribute("id")?.into(),
        methods: stream_methods(&si),
    };
    Some(Offer { from, file, inner: super::ProtocolOffer::StreamInitiation(offered) })
}

impl Drop for SiOffer {
    fn drop(&mut self) {
        if let Some(request) = self.request.take() {
            request.refuse(&Condition::Forbidden.into());
        }
    }
}

impl SiOffer {
    /// Accepts the offer, and receives and checks the file.
    pub(super) async fn receive(mut self, mut sink: FileSink<'_>, options: &Options) -> Result<()> {
        let can_use_socks5 = !options.in_band_only;
        let is_offered = |method: &&str| self.methods.iter().any(|offered| offered == method);
        let method = usable_methods(can_use_socks5).iter().copied().find(is_offered);
        let method =
            method.ok_or_else(|| TransferError::Unsupported("the sender offers no usable stream method".into()))?;
        let mut in_band = InBandStream::new(&self.client, &self.from, &self.sid);
        let mut queries = in_band::subscribe_to_requests(&self.client, bytestreams::NAMESPACE, &self.from, &self.sid);
        let choice = Element::new(SI_NS, "si")
            .with_child(feature_negotiation(FormKind::Submit, Field::new(STREAM_METHOD_FIELD, [method])));
        if let Some(request) = self.request.take() {
            request.answer(Some(&choice));
        }
        // Listen for both methods, because the sender falls back to an in-band stream if SOCKS5 fails.
        loop {
            let query = tokio::select! {
                Some(query) = queries.next(), if !options.in_band_only => query,
                open = with_stall_timeout(in_band.requests.next()) => {
                    let open = open?.ok_or(Error::Closed)?;
                    in_band.receive(Some(open), &mut sink).await?;
                    return sink.finish().await;
                }
            };
            let hosts = query.payload().iter().flat_map(Element::children).filter_map(StreamHost::parse).collect();
            let address = bytestreams::destination_address(&self.sid, &self.from, &self.client.own_jid()?.into());
            let Some((host, mut stream)) = connect_to_any(&self.client, hosts, &address).await else {
                query.refuse(&Condition::ItemNotFound.into());
                continue;
            };
            let used = Element::new(bytestreams::NAMESPACE, "streamhost-used").with("jid", host.jid.as_str());
            query.answer(Some(&Element::new(bytestreams::NAMESPACE, "query").with("sid", &self.sid).with_child(used)));
            sink.read_from(&mut stream).await?;
            return sink.finish().await;
        }
    }
}
