"""Logs in over direct TLS with the ticket in KRB5CCNAME. Prints the bound account, or the SASL error condition."""

import argparse
import hmac
import socket
import ssl
from base64 import b64decode, b64encode
from xml.etree.ElementTree import XMLPullParser

import gssapi

TIMEOUT_S = 60
FAST_MECHANISM = "HT-SHA-256-NONE"


class Refused(Exception):
    pass


class Stream:
    def __init__(self, options):
        self.options = options
        self.namespace = "urn:xmpp:sasl:2" if options.sasl2 else "urn:ietf:params:xml:ns:xmpp-sasl"
        tcp = socket.create_connection(tuple(options.address.split(":")), TIMEOUT_S)
        self.socket = ssl.create_default_context(cafile=options.ca).wrap_socket(tcp, server_hostname=options.domain)
        self.features = self.open()

    def open(self):
        self.parser, self.depth = XMLPullParser(("start", "end")), 0
        namespaces = "xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'"
        return self.request(f"<stream:stream {namespaces} to='{self.options.domain}' version='1.0'>")

    def request(self, xml):
        self.socket.sendall(xml.encode())
        while data := self.socket.recv(65536):
            self.parser.feed(data)
            for event, element in self.parser.read_events():
                self.depth += 1 if event == "start" else -1
                if event == "end" and self.depth == 1:
                    if element.tag.endswith(("}failure", "}error")):
                        raise Refused(element[0].tag.split("}")[1])
                    return element
        raise EOFError

    def authenticate(self, token, mechanism="GSSAPI"):
        name, content = "auth", b64encode(token).decode()
        if self.options.sasl2:
            name, content = "authenticate", f"<initial-response>{content}</initial-response><bind xmlns='urn:xmpp:bind:0'/>"
        if self.options.fast:
            request = "fast" if mechanism == FAST_MECHANISM else f"request-token mechanism='{FAST_MECHANISM}'"
            content += f"<user-agent id='desktop'/><{request} xmlns='urn:xmpp:fast:0'/>"
        return self.request(f"<{name} xmlns='{self.namespace}' mechanism='{mechanism}'>{content}</{name}>")

    def respond(self, token):
        return self.request(f"<response xmlns='{self.namespace}'>{b64encode(token).decode()}</response>")


def log_in(options):
    stream = Stream(options)
    hostname = stream.features.findtext(f"{{{stream.namespace}}}*/{{urn:xmpp:domain-based-name:1}}hostname")
    service = gssapi.Name(options.service or f"xmpp/{hostname}", gssapi.NameType.kerberos_principal)
    flags = gssapi.RequirementFlag.integrity | (0 if options.one_way else gssapi.RequirementFlag.mutual_authentication)
    context = gssapi.SecurityContext(name=service, flags=flags, mech=gssapi.MechType.kerberos)
    ticket = context.step()
    assert len(ticket) >= options.ticket_bytes_min, len(ticket)
    challenge = stream.authenticate(ticket)
    if not context.complete:
        challenge = stream.respond(context.step(b64decode(challenge.text)) or b"")
    assert context.unwrap(b64decode(challenge.text)).message == b"\1\0\0\0"
    selection = b"\1\0\0\0" + options.authzid.encode()
    selection = selection if options.unsigned else context.wrap(selection, False).message
    success = stream.respond(selection)
    if options.replay_at:
        options.address = options.replay_at
        stream = Stream(options)
        stream.authenticate(ticket)
        if not options.one_way:
            stream.respond(b"")
        success = stream.respond(selection)
    if options.fast:
        user = success.findtext("{*}authorization-identifier").split("@")[0]
        proof = hmac.digest(success.find("{*}token").get("token").encode(), b"Initiator", "sha256")
        success = Stream(options).authenticate(user.encode() + b"\0" + proof, FAST_MECHANISM)
    if options.sasl2:
        return success.findtext("{*}authorization-identifier")
    stream.open()
    jid = stream.request("<iq type='set' id='b'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>").findtext(".//{*}jid")
    if options.set_password:
        fields = f"<username>{jid.split('@')[0]}</username><password>{options.set_password}</password>"
        reply = stream.request(f"<iq type='set' id='p'><query xmlns='jabber:iq:register'>{fields}</query></iq>")
        if reply.get("type") == "error":
            raise Refused(reply.findtext(".//{*}text"))
    return jid


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("address", "ca", "domain", "--service", "--authzid", "--replay-at", "--set-password"):
        parser.add_argument(name, default="")
    for name in ("--sasl2", "--fast", "--one-way", "--unsigned"):
        parser.add_argument(name, action="store_true")
    parser.add_argument("--ticket-bytes-min", type=int, default=0)
    try:
        print(log_in(parser.parse_args()).split("/")[0])
    except Refused as condition:
        print(condition)


main()
