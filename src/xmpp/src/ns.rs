//! Common namespace constants, each with the specification that defines it. Other crates define further namespaces
//! where they use them.

/// RFC 6120 §4.8.3: stanzas between client and server.
pub const CLIENT: &str = "jabber:client";
/// RFC 6120 §4.8.3: stanzas between servers.
pub const SERVER: &str = "jabber:server";
/// XEP-0114: the content namespace of an external component's stream.
pub const COMPONENT: &str = "jabber:component:accept";
/// RFC 6120 §4.8.1: the stream itself.
pub const STREAM: &str = "http://etherx.jabber.org/streams";
/// RFC 6120 §4.9: conditions of stream errors.
pub const STREAM_ERRORS: &str = "urn:ietf:params:xml:ns:xmpp-streams";
/// RFC 6120 §8.3: conditions of stanza errors.
pub const STANZA_ERRORS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
/// RFC 6120 §5: STARTTLS.
pub const TLS: &str = "urn:ietf:params:xml:ns:xmpp-tls";
/// RFC 6120 §6: SASL.
pub const SASL: &str = "urn:ietf:params:xml:ns:xmpp-sasl";
/// RFC 6120 §7: resource binding.
pub const BIND: &str = "urn:ietf:params:xml:ns:xmpp-bind";
/// RFC 3921 §3: session establishment, kept as a no-op for old clients (RFC 6121 appendix E).
pub const SESSION: &str = "urn:ietf:params:xml:ns:xmpp-session";
/// RFC 6121 §2: rosters.
pub const ROSTER: &str = "jabber:iq:roster";
/// RFC 6121 §2.6: the stream feature of roster versioning.
pub const ROSTER_VERSIONING: &str = "urn:xmpp:features:rosterver";
/// RFC 6121 §3.4: the stream feature of subscription pre-approval.
pub const PRE_APPROVAL: &str = "urn:xmpp:features:pre-approval";
/// XML 1.0, bound to the prefix `xml`.
pub const XML: &str = "http://www.w3.org/XML/1998/namespace";
/// Namespaces in XML 1.0, bound to the prefix `xmlns`.
pub const XMLNS: &str = "http://www.w3.org/2000/xmlns/";
/// XEP-0004: data forms.
pub const DATA_FORMS: &str = "jabber:x:data";
/// XEP-0012: last activity.
pub const LAST_ACTIVITY: &str = "jabber:iq:last";
/// XEP-0030: service discovery, information.
pub const DISCO_INFO: &str = "http://jabber.org/protocol/disco#info";
/// XEP-0030: service discovery, items.
pub const DISCO_ITEMS: &str = "http://jabber.org/protocol/disco#items";
/// XEP-0045: multi-user chat, and requests to join a room.
pub const MUC: &str = "http://jabber.org/protocol/muc";
/// XEP-0045: roles and affiliations.
pub const MUC_ADMIN: &str = "http://jabber.org/protocol/muc#admin";
/// XEP-0045: configuring and destroying rooms.
pub const MUC_OWNER: &str = "http://jabber.org/protocol/muc#owner";
/// XEP-0045: the form of a room's configuration.
pub const MUC_CONFIGURATION_FORM: &str = "http://jabber.org/protocol/muc#roomconfig";
/// XEP-0045: the form with a room's extended disco information.
pub const MUC_INFORMATION_FORM: &str = "http://jabber.org/protocol/muc#roominfo";
/// XEP-0045: the form for registering a nickname or requesting membership.
pub const MUC_REGISTRATION_FORM: &str = "http://jabber.org/protocol/muc#register";
/// XEP-0045: the form for requesting voice.
pub const MUC_REQUEST_FORM: &str = "http://jabber.org/protocol/muc#request";
/// XEP-0410: the feature of rooms that answer an occupant's ping to itself.
pub const MUC_SELF_PING: &str = "http://jabber.org/protocol/muc#self-ping-optimization";
/// XEP-0045: the feature of rooms that preserve a message's id when they reflect it.
pub const MUC_STABLE_ID: &str = "http://jabber.org/protocol/muc#stable_id";
/// XEP-0045: occupant information, status codes and invitations.
pub const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
/// XEP-0045 §17.1.1: the extensions that a room forwards.
pub const MUC_TRAFFIC: &str = "http://jabber.org/protocol/muc#traffic";
/// XEP-0307: unique room names.
pub const MUC_UNIQUE: &str = "http://jabber.org/protocol/muc#unique";
/// MUC/Sub: subscriptions to rooms, as defined by ejabberd.
pub const MUCSUB: &str = "urn:xmpp:mucsub:0";
/// XEP-0049: private XML storage.
pub const PRIVATE: &str = "jabber:iq:private";
/// XEP-0050: ad-hoc commands.
pub const COMMANDS: &str = "http://jabber.org/protocol/commands";
/// XEP-0054: vcard-temp.
pub const VCARD: &str = "vcard-temp";
/// XEP-0059: result set management.
pub const RSM: &str = "http://jabber.org/protocol/rsm";
/// XEP-0077: in-band registration.
pub const REGISTER: &str = "jabber:iq:register";
/// XEP-0077: the stream feature of in-band registration.
pub const REGISTER_FEATURE: &str = "http://jabber.org/features/iq-register";
/// XEP-0085: chat state notifications.
pub const CHAT_STATES: &str = "http://jabber.org/protocol/chatstates";
/// XEP-0092: software version.
pub const VERSION: &str = "jabber:iq:version";
/// XEP-0115: entity capabilities.
pub const CAPS: &str = "http://jabber.org/protocol/caps";
/// XEP-0122: data form validation.
pub const DATA_VALIDATION: &str = "http://jabber.org/protocol/xdata-validate";
/// XEP-0157: contact addresses.
pub const SERVER_INFO_FORM: &str = "http://jabber.org/network/serverinfo";
/// XEP-0160: the feature of offline storage.
pub const OFFLINE: &str = "msgoffline";
/// XEP-0184: delivery receipts.
pub const RECEIPTS: &str = "urn:xmpp:receipts";
/// XEP-0198: stream management.
pub const STREAM_MANAGEMENT: &str = "urn:xmpp:sm:3";
/// XEP-0352 client state indication.
pub const CLIENT_STATE: &str = "urn:xmpp:csi:0";
/// XEP-0199: ping.
pub const PING: &str = "urn:xmpp:ping";
/// XEP-0202: entity time.
pub const TIME: &str = "urn:xmpp:time";
/// XEP-0203: delayed delivery.
pub const DELAY: &str = "urn:xmpp:delay";
/// XEP-0249: direct invitations to rooms.
pub const DIRECT_INVITATION: &str = "jabber:x:conference";
/// XEP-0280: message carbons.
pub const CARBONS: &str = "urn:xmpp:carbons:2";
/// XEP-0280 §6.1: the feature of servers that follow the recommended rules for carbons.
pub const CARBONS_RULES: &str = "urn:xmpp:carbons:rules:0";
/// XEP-0297: forwarded stanzas.
pub const FORWARD: &str = "urn:xmpp:forward:0";
/// XEP-0308: corrections of messages.
pub const CORRECTION: &str = "urn:xmpp:message-correct:0";
/// XEP-0313: message archive.
pub const ARCHIVE: &str = "urn:xmpp:mam:2";
/// XEP-0313 §4.1.4: the feature of extended archive queries: additional fields, flipped pages and metadata.
pub const ARCHIVE_EXTENDED: &str = "urn:xmpp:mam:2#extended";
/// XEP-0317: hats, which display an occupant's titles in a room.
pub const HATS: &str = "urn:xmpp:hats:0";
/// XEP-0317: the commands and forms that manage hats.
pub const HATS_COMMANDS: &str = "urn:xmpp:hats:commands";
/// XEP-0333: chat markers.
pub const MARKERS: &str = "urn:xmpp:chat-markers:0";
/// XEP-0334: message processing hints.
pub const HINTS: &str = "urn:xmpp:hints";
/// XEP-0066: the URL of a file.
pub const OUT_OF_BAND: &str = "jabber:x:oob";
/// XEP-0335: JSON containers.
pub const JSON: &str = "urn:xmpp:json:0";
/// XEP-0359: unique stanza ids.
pub const STANZA_ID: &str = "urn:xmpp:sid:0";
/// XEP-0373: messages encrypted with OpenPGP.
pub const OPENPGP: &str = "urn:xmpp:openpgp:0";
/// XEP-0380: how a message is encrypted.
pub const ENCRYPTION: &str = "urn:xmpp:eme:0";
/// XEP-0384: messages encrypted with OMEMO, as most clients write them.
pub const OMEMO_LEGACY: &str = "eu.siacs.conversations.axolotl";
/// XEP-0384: messages encrypted with OMEMO.
pub const OMEMO: &str = "urn:xmpp:omemo:2";
/// XEP-0421: occupant ids.
pub const OCCUPANT_ID: &str = "urn:xmpp:occupant-id:0";
/// XEP-0424: retractions of messages.
pub const RETRACTION: &str = "urn:xmpp:message-retract:1";
/// XEP-0425: moderated message retraction.
pub const MODERATION: &str = "urn:xmpp:message-moderate:1";
/// XEP-0440: channel-binding types offered.
pub const SASL_CHANNEL_BINDING: &str = "urn:xmpp:sasl-cb:0";
/// XEP-0444: reactions to messages.
pub const REACTIONS: &str = "urn:xmpp:reactions:0";
/// XEP-0463: versions of a room's list of affiliations.
pub const AFFILIATION_VERSIONS: &str = "urn:xmpp:muc:affiliations:1";
/// XEP-0478: limits of a stream.
pub const STREAM_LIMITS: &str = "urn:xmpp:stream-limits:0";
/// XEP-0060: publish-subscribe.
pub const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// XEP-0060: application-specific error conditions.
pub const PUBSUB_ERRORS: &str = "http://jabber.org/protocol/pubsub#errors";
/// XEP-0060: notifications.
pub const PUBSUB_EVENT: &str = "http://jabber.org/protocol/pubsub#event";
/// XEP-0060: requests of a node's owner.
pub const PUBSUB_OWNER: &str = "http://jabber.org/protocol/pubsub#owner";
/// XEP-0353: call proposals.
pub const JINGLE_MESSAGE: &str = "urn:xmpp:jingle-message:0";
/// XEP-0379: an invitation's token.
pub const PREAUTH: &str = "urn:xmpp:pars:0";
/// XEP-0445: the stream feature for registration with an invitation.
pub const REGISTER_TOKEN_FEATURE: &str = "urn:xmpp:ibr-token:0";
/// RFC 7395 §3.3.2: `<open/>` and `<close/>`.
pub const FRAMING: &str = "urn:ietf:params:xml:ns:xmpp-framing";
/// XEP-0124: the `<body/>` of BOSH.
pub const HTTP_BIND: &str = "http://jabber.org/protocol/httpbind";
/// XEP-0206: the XMPP-specific attributes on the `<body/>` of BOSH.
pub const XBOSH: &str = "urn:xmpp:xbosh";
/// XEP-0363: HTTP file upload.
pub const HTTP_UPLOAD: &str = "urn:xmpp:http:upload:0";
/// XEP-0233: the host name in the server's Kerberos principal.
pub const DOMAIN_BASED_NAME: &str = "urn:xmpp:domain-based-name:1";
/// XEP-0388: the extensible SASL profile.
pub const SASL2: &str = "urn:xmpp:sasl:2";
/// XEP-0386: Bind 2.
pub const BIND2: &str = "urn:xmpp:bind:0";
/// XEP-0484: FAST tokens.
pub const FAST: &str = "urn:xmpp:fast:0";
/// XEP-0480: SASL upgrade tasks.
pub const SASL_UPGRADE: &str = "urn:xmpp:sasl:upgrade:0";
/// XEP-0480 §3: the data of a SCRAM upgrade.
pub const SCRAM_UPGRADE: &str = "urn:xmpp:scram-upgrade:0";
/// XEP-0494: client access management.
pub const CLIENT_ACCESS: &str = "urn:xmpp:cam:0";
