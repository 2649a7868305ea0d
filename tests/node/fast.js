// xmpp.js logs in with SASL2 and Bind 2, loses its connection, and resumes with FAST: node fast.js URL DOMAIN USER PASSWORD.
import assert from "node:assert/strict";
import { once } from "node:events";
import { client, xml } from "@xmpp/client";

const [service, domain, username, password] = process.argv.slice(2);
const xmpp = client({ service, domain, username, password, resource: "js" });
const mechanisms = [];
xmpp.on("send", (element) => element.is("authenticate") && mechanisms.push(element.attrs.mechanism));
xmpp.on("error", (error) => console.error(error));
xmpp.reconnect.delay = 10;
xmpp.timeout = 30_000;
// xmpp.js waits for the server's header only once its own is written, so it misses an answer that comes sooner.
const write = xmpp.write.bind(xmpp);
xmpp.write = async (text) => (text.includes("<stream:stream") ? void xmpp.socket.write(text) : write(text));

const address = String(await xmpp.start());
assert.match(address, /\/js\.[0-9a-f]{16}$/);

async function echo(text) {
  const echoed = new Promise((resolve) => xmpp.on("stanza", (stanza) => stanza.getChildText("body") === text && resolve()));
  await xmpp.send(xml("message", { to: address, type: "chat" }, xml("body", {}, text)));
  await echoed;
}

await echo("first");
assert.ok(xmpp.streamManagement.enabled);
for (const text of ["second", "third"]) {
  const resumed = once(xmpp.streamManagement, "resumed");
  (xmpp.socket.socket ?? xmpp.socket).destroy();
  await resumed;
  await echo(text);
}
assert.deepEqual(mechanisms, ["SCRAM-SHA-1", "HT-SHA-256-NONE", "HT-SHA-256-NONE"]);
assert.equal(String(xmpp.jid), address);
await xmpp.stop();
console.log("passed");
