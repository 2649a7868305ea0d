<?xml version="1.0" encoding="UTF-8"?>
<rdf:RDF xmlns="http://usefulinc.com/ns/doap#" xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#" xmlns:xmpp="https://linkmauve.fr/ns/xmpp-doap#">
  <Project>
    <name>Vesta</name>
    <shortdesc xml:lang="en">A clustered XMPP server</shortdesc>
    <programming-language>Rust</programming-language>
    <license rdf:resource="https://spdx.org/licenses/Apache-2.0.html"/>
    <implements rdf:resource="https://www.rfc-editor.org/info/rfc6120"/>
    <implements rdf:resource="https://www.rfc-editor.org/info/rfc6121"/>
    <implements rdf:resource="https://www.rfc-editor.org/info/rfc7395"/>
    <implements rdf:resource="https://www.rfc-editor.org/info/rfc7590"/>
    <implements rdf:resource="https://www.rfc-editor.org/info/rfc7622"/>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0004.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>2.13.2</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0012.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>deviation: strangers get `service-unavailable` instead of `forbidden`, so that they cannot tell whether the account exists</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0013.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3</xmpp:version>
        <xmpp:since>0.1.3</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0016.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.7</xmpp:version>
        <xmpp:since>0.1.3</xmpp:since>
        <xmpp:note>deviation: an active list keeps the account's blocks, and an invisible session can still join rooms</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0030.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>2.5.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>strangers get the same answers whether or not an account exists: `service-unavailable` for info, and no items</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0045.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.35.5</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>missing: the shutdown notice (status code 332). Optional and missing: rewritten nicks (210), affiliation notices to absent users (101), lists of absent members (102, 103)</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0049.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.2</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0050.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>for service administration, rooms, invitations and push devices</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0054.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0055.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>off by default; for users of the same domain</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0059.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>optional and missing: access by index in archives; paging backwards or by index in the list of rooms</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0060.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.30.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>optional and missing: collection nodes, and several subscriptions of one JID to a node</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0065.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.8.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>a TCP proxy, off by default. Optional and missing: UDP</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0068.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0077.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>2.4</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>only password changes are on by default. Missing: legacy error codes. Optional and missing: data forms and redirection</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0082.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.1.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>missing: the Date and Time profiles; the server uses only DateTime</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0092.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0106.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.1.1</xmpp:version>
        <xmpp:since>0.1.2</xmpp:since>
        <xmpp:note>escapes login names and names from LDAP, OpenID Connect and Kerberos. Missing: the console does not unescape addresses</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0114.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.6</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>with optional TLS, and several instances per component</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0115.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.6.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0122.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.0.2</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>open lists and integer ranges, in the server's own forms. Missing: other data types, and regular expressions</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0124.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.11.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>optional and missing: key sequences, and several streams in one session</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0128.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0133.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>a front end of the command registry; restart and shutdown apply to the nodes that hold clients</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0156.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.4.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>host-meta as XML and JSON</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0157.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0160.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0163.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.2.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>missing: the recommended `replyto` address in notifications</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0175.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>on hosts with the provider `anonymous`</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0178.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>clients by `xmppAddr`, servers by DNS name. Missing: checks for revoked certificates</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0185.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0191.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.3</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>in a room, block the occupant's JID</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0198.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.6.3</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>clients resume at any connection manager. Optional and missing: resumption between servers; unacknowledged stanzas are sent again on a new stream</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0199.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>2.0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0202.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0203.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>on offline messages</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0206.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.4</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0215.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>STUN and TURN, with time-limited credentials; changes are not pushed</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0220.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>only where the operator allows it; outgoing streams carry one pair of domains</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0222.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0223.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0227.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>`vesta import xep0227` and `vesta export`</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0233.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.2</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0280.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>deviation: an error without the original content is copied only if it answers one of the account's last 64 eligible messages</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0288.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>with peers that have a valid certificate</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0292.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.12.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>the text properties are converted from and to vcard-temp</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0297.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0307.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0313.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.1.3</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>archives of users and of rooms, with `urn:xmpp:mam:2#extended`. Optional and missing: the field `include-groupchat`</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0317.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.3.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>missing: the recommended `hats#hash` in a room's information</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0334.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>for offline messages, archives and carbons</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0344.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.4</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>a valid certificate replaces the dialback connection. Missing: the same-certificate shortcut, and DNSSEC</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0352.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>buffers the latest presence and chat state of each sender</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0355.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.5</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>missing: the component's own features in service discovery (nesting). Optional and missing: client mode, and filters by attribute</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0356.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.4.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>roster, message and IQ privileges, and the presence of the host's users. Missing: presence from before the component connected. Optional and missing: the presence of their contacts</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0357.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.4.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>the user's server, and an app server for APNs, FCM and Web Push; no message text by default</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0359.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.7.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>a retransmission (same sender, recipient, origin-id and content) is neither stored nor delivered again; a room adds an origin-id to a private message for several devices</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0363.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>optional and missing: upload purposes; all files have the same retention</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0368.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>direct TLS, with ALPN</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0377.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.4.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>reports reach this server's administrators. Optional and missing: forwarding to the origin or to third parties</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0379.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.3.3</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0384.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.9.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>the server's part: persistent, open PEP nodes with publish options. Clients encrypt</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0386.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>stream management, carbons and CSI inline. Deviation: offline messages are delivered instead of discarded</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0388.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.4</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>for clients, inside TLS</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0390.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.3.2</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>SHA-256 and SHA-512. Optional and missing: gratuitous capabilities</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0398.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0401.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.6.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0402.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0410.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>answered by the room itself</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0411.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.1.0</xmpp:version>
        <xmpp:since>0.1.4</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0421.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0424.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.4.2</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>archives keep a tombstone</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0425.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.3.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>the archive keeps a tombstone</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0430.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.2</xmpp:since>
        <xmpp:note>off by default; one-to-one conversations and local rooms</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0431.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>users' own archives, with `storage.search_index`. Missing: the archives of rooms</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0433.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>optional and missing: the number of users, in results and as a sort key</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0440.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>1.0.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>`tls-exporter` and `tls-server-end-point` with TLS 1.3. With TLS 1.2, only the latter, and only if channel binding is required. Deviation: it is not offered with an Ed25519 certificate, for which RFC 5929 defines no hash</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0441.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0445.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>off by default. Deviation: a token that expires between its check and the registration is refused</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0463.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>missing: versions for lists of more than 1,000 people</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0474.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.5.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0478.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
        <xmpp:note>optional and missing: limits in the `bidi` element of a stream between servers</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0480.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>to SCRAM-SHA-256 and SCRAM-SHA-512</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0484.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.2.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>`HT-SHA-256-EXPR`, `-ENDP` and `-NONE`. Optional and missing: TLS early data (0-RTT)</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0486.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.1.0</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0487.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>if `web.public_ips` is set. Optional and missing: key pinning</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0490.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>1.0.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>with server assist, which is announced only with `announce_server_assist`</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0493.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.1.1</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>missing: an authorization server; an external OpenID provider issues the tokens and registers the clients</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0494.html"/>
        <xmpp:status>partial</xmpp:status>
        <xmpp:version>0.1.0</xmpp:version>
        <xmpp:since>0.1.1</xmpp:since>
        <xmpp:note>missing: clients that log in without SASL2. Deviation: revoking a client that knows the password succeeds, instead of asking for a new password</xmpp:note>
      </xmpp:SupportedXep>
    </implements>
    <implements>
      <xmpp:SupportedXep>
        <xmpp:xep rdf:resource="https://xmpp.org/extensions/xep-0500.html"/>
        <xmpp:status>complete</xmpp:status>
        <xmpp:version>0.1.1</xmpp:version>
        <xmpp:since>0.1.0</xmpp:since>
      </xmpp:SupportedXep>
    </implements>
  </Project>
</rdf:RDF>
