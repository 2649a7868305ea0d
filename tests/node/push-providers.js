// APNs, FCM and a Web Push service on loopback, over HTTP/2 and TLS: node push-providers.js DIRECTORY
//
// It writes new keys and `push.toml`, which configures the app `chat`, into DIRECTORY. It prints its control URL, and then each
// notification. The control URL takes JSON by POST; a `token` is a device token or an endpoint:
//
//   /subscribe {name}            returns a Web Push subscription: {endpoint, p256dh, auth}
//   /state                       returns {requests, violations, connections}
//   /unregister {token}          makes the token dead
//   /script {token, responses}   sets its next responses, each {status, headers, body} or {stall: true}
//   /down {down}                 closes all connections and resets new ones, or ends that
//   /rotate                      writes a new APNs key with its id, and revokes the old one
import { execFileSync } from "node:child_process";
import { createECDH, createPublicKey, generateKeyPairSync, randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createSecureServer } from "node:http2";
import { resolve } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { EMAIL, PROJECT, TEAM_ID, TOPIC, checkApns, checkAssertion, checkFcm, checkWebPush, demand } from "./push-rules.js";

if (process.argv.length !== 3) {
  console.error("usage: node push-providers.js DIRECTORY");
  process.exit(2);
}
mkdirSync(process.argv[2], { recursive: true });
process.chdir(process.argv[2]);

const state = { requests: [], violations: [], connections: 0 };
const [subscriptions, scripts, deadSince, apnsKeys] = [new Map(), new Map(), new Map(), new Map()];
const [accessTokens, sockets] = [new Set(), new Set()];
let apnsKeyId;
let isDown = false;

const openssl = (command) => execFileSync("openssl", command.split(/\s+/), { stdio: "pipe" });
const pem = (key) => key.export({ type: "pkcs8", format: "pem" });
openssl(`req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout tls.key -out ca.pem -subj /CN=push
  -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE`);
openssl("ecparam -name prime256v1 -genkey -noout -out vapid.pem");
const vapidKey = createPublicKey(readFileSync("vapid.pem"));
const serviceAccountKey = generateKeyPairSync("rsa", { modulusLength: 2048 });

const RESPONSES = {
  apns: {
    accepted: () => ({ status: 200, headers: { "apns-id": randomUUID() } }),
    dead: (timestamp) => ({ status: 410, body: { reason: "Unregistered", timestamp } }),
  },
  fcm: {
    accepted: () => ({ status: 200, body: { name: `projects/${PROJECT}/messages/${randomUUID()}` } }),
    dead() {
      const details = [{ "@type": "type.googleapis.com/google.firebase.fcm.v1.FcmError", errorCode: "UNREGISTERED" }];
      return { status: 404, body: { error: { code: 404, status: "NOT_FOUND", details } } };
    },
  },
  webpush: {
    accepted: () => ({ status: 201, headers: { location: `${origin}/message/${randomUUID()}` } }),
    dead: () => ({ status: 410 }),
  },
};

function respond(provider, token, { headers }, payload) {
  const { accepted, dead } = RESPONSES[provider];
  const response = scripts.get(token)?.shift() ?? (deadSince.has(token) ? dead(deadSince.get(token)) : accepted());
  state.requests.push({ provider, token, headers, payload, status: response.status, at: Date.now() });
  console.log(provider, token, response.status, JSON.stringify(payload));
  return response;
}

async function route(request, body) {
  const { url, headers } = request;
  demand(request.method === "POST", 405, "MethodNotAllowed");
  if (url.startsWith("/3/device/")) {
    const token = url.slice("/3/device/".length);
    const payload = await checkApns(request, body, token, apnsKeys);
    const { kid } = JSON.parse(Buffer.from(headers.authorization.split(/[ .]/)[1], "base64url"));
    return kid === apnsKeyId ? respond("apns", token, request, payload) : { status: 403, body: { reason: "InvalidProviderToken" } };
  }
  if (url === "/token") {
    await checkAssertion(request, body, serviceAccountKey.publicKey, `${origin}/token`);
    const token = randomUUID();
    accessTokens.add(token);
    return { status: 200, body: { access_token: token, token_type: "Bearer", expires_in: 3599 } };
  }
  if (url === `/v1/projects/${PROJECT}/messages:send`) {
    const message = checkFcm(request, body, accessTokens);
    return respond("fcm", message.token, request, message);
  }
  demand(subscriptions.has(origin + url), 404, "BadPath");
  return respond("webpush", origin + url, request, await checkWebPush(request, body, subscriptions.get(origin + url), vapidKey));
}

function refuse(request, { status = 400, message }) {
  state.violations.push(`${request.url}: ${message}`);
  console.log("violation", state.violations.at(-1));
  return { status, body: { reason: message, error: { code: status, message } } };
}

const tls = { key: readFileSync("tls.key"), cert: readFileSync("ca.pem"), allowHTTP1: true };
const providers = createSecureServer(tls, async (request, response) => {
  const received = await buffer(request).catch(() => null);
  if (!received || request.aborted || request.stream?.destroyed) return;
  const { status, headers, body, stall } = await route(request, received).catch((error) => refuse(request, error));
  if (!stall) response.writeHead(status, headers).end(JSON.stringify(body));
});
providers.on("connection", (socket) => {
  state.connections += 1;
  sockets.add(socket.on("close", () => sockets.delete(socket)));
  if (isDown) socket.destroy();
});

const commands = {
  state: () => state,
  subscribe({ name = randomUUID() }) {
    const [endpoint, ecdh, auth] = [`${origin}/push/${encodeURIComponent(name)}`, createECDH("prime256v1"), randomBytes(16)];
    subscriptions.set(endpoint, { ecdh, auth, salts: new Set() });
    return { endpoint, p256dh: ecdh.generateKeys("base64url"), auth: auth.toString("base64url") };
  },
  unregister: ({ token }) => void deadSince.set(token, Date.now()),
  script: ({ token, responses }) => void scripts.set(token, responses),
  down({ down }) {
    isDown = down;
    if (down) sockets.forEach((socket) => socket.destroy());
  },
  rotate() {
    const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    apnsKeyId = randomBytes(5).toString("hex").toUpperCase();
    apnsKeys.set(apnsKeyId, publicKey);
    writeFileSync("apns.p8", pem(privateKey));
    writeFileSync("apns-key-id", apnsKeyId);
  },
};
const control = createServer(async (request, response) => {
  try {
    const input = JSON.parse((await text(request)) || "{}");
    response.end(JSON.stringify(commands[request.url.slice(1)](input) ?? {}));
  } catch (error) {
    response.writeHead(400).end(error.message);
  }
});

await Promise.all([providers, control].map((server) => once(server.listen(0, "127.0.0.1"), "listening")));
const origin = `https://127.0.0.1:${providers.address().port}`;
commands.rotate();
const account = { type: "service_account", project_id: PROJECT, client_email: EMAIL, token_uri: `${origin}/token` };
writeFileSync("firebase.json", JSON.stringify({ ...account, private_key_id: "1", private_key: pem(serviceAccountKey.privateKey) }));
const path = (name) => JSON.stringify(resolve(name));
writeFileSync(
  "push.toml",
  `[push]
allow_private = ["127.0.0.1"]

[[push.apps]]
name = "chat"
content = "full"

[push.apps.apns]
team_id = "${TEAM_ID}"
topic = "${TOPIC}"
key_id_file = ${path("apns-key-id")}
private_key_file = ${path("apns.p8")}
url = "${origin}"
ca_file = ${path("ca.pem")}

[push.apps.fcm]
service_account_file = ${path("firebase.json")}
url = "${origin}"
ca_file = ${path("ca.pem")}

[push.apps.webpush]
subject = "mailto:ops@example.com"
private_key_file = ${path("vapid.pem")}
ca_file = ${path("ca.pem")}
`,
);
console.log(`listening; the control URL is http://127.0.0.1:${control.address().port}`);
