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

const SI_NS: &str = "http://jabber.org/protocol/si";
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
    let field = form.as_ref().and_then(|it| it.field(STREAM_METHOD_FIELD));
    field.into_iter().flat_map(|it| it.values.iter().chain(it.options.iter().map(|it| &it.value))).cloned().collect()
}

fn feature_negotiation(kind: FormKind, field: Field) -> Element {
    Element::new(FEATURE_NEGOTIATION_NS, "feature").with_child(Form::new(kind).with(field).to_element())
}

pub(super) async fn send(client: &Client, to: Jid, mut file: OutgoingFile, options: &Options) -> Result<()> {
    let sid = random::id();
    let info = &file.info;
    let wants_proxies = true;
    let mut own_hosts = OfferedHosts::gather(client, &to, &sid, options, wants_proxies).await?;
    let offered =
        (!own_hosts.hosts.is_empty()).then_some(bytestreams::NAMESPACE).into_iter().chain([in_band::NAMESPACE]);
    let field = Field {
        kind: Some(FieldKind::ListSingle),
        options: offered.map(|it| FieldOption { label: None, value: it.into() }).collect(),
        ..Field::new(STREAM_METHOD_FIELD, [""; 0])
    };
    let description = Element::new(FILE_PROFILE_NS, "file")
        .with("name", &info.name)
        .with("size", info.size.to_string())
        .with_optional("hash", info.hash("md5").map(stanza::encode_hex));
    let si = Element::new(SI_NS, "si")
        .with("id", &sid)
        .with("profile", FILE_PROFILE_NS)
        .with("mime-type", info.media_type.as_deref().unwrap_or("application/octet-stream"));
    let si = si.with_children([description, feature_negotiation(FormKind::Form, field)]);
    let answer =
        client.request(Envelope::iq(IqType::Set, &random::id(), Some(&si)).with_to(to.clone()), OFFER_TIMEOUT).await?;
    let has_chosen_socks5 = answer
        .payload_element()
        .map_err(Error::from)?
        .is_some_and(|si| stream_methods(&si).iter().any(|method| method == bytestreams::NAMESPACE));
    if has_chosen_socks5 {
        let hosts = own_hosts.hosts.iter().map(|it| it.to_element(bytestreams::NAMESPACE, "streamhost"));
        let query =
            Element::new(bytestreams::NAMESPACE, "query").with("sid", &sid).with("mode", "tcp").with_children(hosts);
        match client.set(Some(to.clone()), &query).await {
            Ok(used) => {
                let used = used.as_ref().and_then(|it| it.children().next()?.attribute("jid"));
                let host = own_hosts
                    .hosts
                    .iter()
                    .find(|it| Some(it.jid.as_str()) == used)
                    .cloned()
                    .ok_or_else(|| malformed_error("the peer has used an unknown stream host"))?;
                return file.write_to(&mut own_hosts.open_bytestream(client, &host).await?, options).await;
            }
            // The peer could not connect to any stream host. Most implementations then accept an in-band stream.
            Err(Error::Refused(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    InBandStream::new(client, &to, &sid).send(&mut file, in_band::BLOCK_BYTES, options).await
}

/// An incoming offer. Dropping it declines the file, unless `request` has been answered.
pub(super) struct SiOffer {
    client: Client,
    request: Option<IqRequest>,
    from: Jid,
    sid: String,
    methods: Vec<String>,
}

pub(super) fn parse_offer(client: &Client, request: IqRequest) -> Option<Offer> {
    let si = request.payload()?;
    let from = request.stanza().from.clone()?;
    let description = si.child(FILE_PROFILE_NS, "file")?;
    let decode = |hex: &str| {
        (0..MD5_HEX_DIGITS)
            .step_by(2)
            .map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok())
            .collect::<Option<Vec<_>>>()
    };
    let file = FileInfo {
        name: description.attribute("name").unwrap_or_default().into(),
        size: description.attribute("size")?.parse().ok()?,
        media_type: si.attribute("mime-type").map(Into::into),
        hashes: description
            .attribute("hash")
            .filter(|it| it.len() == MD5_HEX_DIGITS)
            .and_then(decode)
            .map(|digest| ("md5".into(), digest))
            .into_iter()
            .collect(),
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
    pub(super) async fn receive(mut self, mut sink: FileSink<'_>, options: &Options) -> Result<()> {
        let usable = (!options.in_band_only).then_some(bytestreams::NAMESPACE).into_iter().chain([in_band::NAMESPACE]);
        let method = usable.into_iter().find(|it| self.methods.iter().any(|offered| offered == it));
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
                    in_band.receive(Some(open?.ok_or(Error::Closed)?), &mut sink).await?;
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
