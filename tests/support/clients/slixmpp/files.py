"""Receives a file by stream initiation, and sends it back.

    files.py PORT FULL_JID PASSWORD socks5|in-band
"""

import asyncio
import hashlib
import sys

import slixmpp

METHODS = {"socks5": "http://jabber.org/protocol/bytestreams", "in-band": "http://jabber.org/protocol/ibb"}


async def main(port, jid, password, method):
    client = slixmpp.ClientXMPP(jid, password)
    client.enable_starttls = client.enable_direct_tls = False
    client.enable_plaintext = True
    client["feature_mechanisms"].unencrypted_scram = True
    for plugin in ("xep_0047", "xep_0065"):
        client.register_plugin(plugin, {"auto_accept": True})
    client.register_plugin("xep_0096")
    # slixmpp 1.17 registers this coroutine as a plain callback, which never runs it.
    client.remove_handler("SI Request")
    client.register_handler(slixmpp.CoroutineCallback("SI", slixmpp.StanzaPath("iq@type=set/si"), client["xep_0095"]._handle_request))
    client["xep_0095"].unregister_method(METHODS["in-band" if method == "socks5" else "socks5"])
    offers, chunks = asyncio.Queue(), asyncio.Queue()
    client.add_event_handler("si_request", offers.put_nowait)
    client.add_event_handler("socks5_data", chunks.put_nowait)
    client.add_event_handler("ibb_stream_data", lambda stream: chunks.put_nowait(stream.read()))
    client.connect("127.0.0.1", int(port))
    await client.wait_until("session_start", 60)
    print("ready", flush=True)

    offer, data = await offers.get(), b""
    peer, file = offer["from"], offer["si"]["file"]
    await client["xep_0095"].accept(peer, offer["si"]["id"], ifrom=client.boundjid)
    while len(data) < int(file["size"]):
        data += await chunks.get()

    digest = hashlib.md5(data).hexdigest()
    options = [{"value": METHODS[method]}]
    await client["xep_0096"].request_file_transfer(peer, sid="back", name=file["name"], size=len(data), hash=digest, methods=options)
    if method == "socks5":
        await (await client["xep_0065"].handshake(peer, sid="back")).write(data)
    else:
        stream = await client["xep_0047"].open_stream(peer, sid="back")
        await stream.sendall(data)
        await stream.close()
    await client.disconnected


asyncio.run(main(*sys.argv[1:]))
