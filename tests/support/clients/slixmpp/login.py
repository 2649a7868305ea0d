"""Logs in with slixmpp, which applies SASLprep to the password, once with each mechanism.

    login.py PORT CERTIFICATE JID PASSWORD
"""

import asyncio
import sys

import slixmpp

MECHANISMS = ("SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN")
TIMEOUT_S = 60


async def logs_in(port, certificate, jid, password, mechanism):
    client = slixmpp.ClientXMPP(jid, password, sasl_mech=mechanism)
    client.ssl_context.load_verify_locations(certificate)
    client.ca_certs = certificate
    outcome = asyncio.Queue()
    client.add_event_handler("session_start", lambda _: outcome.put_nowait(True))
    client.add_event_handler("failed_all_auth", lambda _: outcome.put_nowait(False))
    client.connect("127.0.0.1", int(port))
    has_session = await asyncio.wait_for(outcome.get(), TIMEOUT_S)
    await client.disconnect()
    return has_session


async def main():
    failed = [mechanism for mechanism in MECHANISMS if not await logs_in(*sys.argv[1:], mechanism)]
    if failed:
        sys.exit(f"no login with {failed}")


asyncio.run(main())
