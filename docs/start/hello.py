import asyncio
import sys

import slixmpp


async def log_in(jid, password):
    client = slixmpp.ClientXMPP(jid, password)
    client.ssl_context.load_verify_locations("vesta-data/certificates/localhost.crt.pem")
    client.connect("localhost", 5222)
    await client.wait_until("session_start")
    client.send_presence()
    return client


async def main():
    romeo = await log_in("romeo@localhost", sys.argv[1])
    juliet = await log_in("juliet@localhost", sys.argv[2])
    romeo.send_message("juliet@localhost", "Hello, Juliet", mtype="chat")
    message = await juliet.wait_until("message")
    print(f"{message['from'].bare} says: {message['body']}")
    await asyncio.gather(romeo.disconnect(), juliet.disconnect())


asyncio.run(main())
