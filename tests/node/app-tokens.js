// An app's back end that signs tokens with `jose`: node app-tokens.js PORT.
//   /mint?alg=&key=&claims=   a token. For HS*, `key` is the shared key. Otherwise it names a key pair, which is created at first use
//   /pem?alg=&key=            that pair's public key
//   /jwks                     all public keys
import { createServer } from "node:http";
import { SignJWT, exportJWK, exportSPKI, generateKeyPair } from "jose";

const pairs = {};

async function respond({ pathname, searchParams }) {
  if (pathname === "/jwks") {
    const keys = Object.entries(pairs).map(async ([kid, pair]) => ({ kid, ...(await exportJWK(pair.publicKey)) }));
    return JSON.stringify({ keys: await Promise.all(keys) });
  }
  const { alg, key, claims } = Object.fromEntries(searchParams);
  const pair = alg.startsWith("HS") ? undefined : (pairs[key] ??= await generateKeyPair(alg));
  if (pathname === "/pem") return exportSPKI(pair.publicKey);
  const iat = Math.floor(Date.now() / 1000);
  const entries = Object.entries({ aud: "vesta.example", iat, exp: iat + 600, ...JSON.parse(claims) });
  const token = new SignJWT(Object.fromEntries(entries.filter(([, value]) => value !== null)));
  return token.setProtectedHeader({ alg, kid: pair && key }).sign(pair?.privateKey ?? Buffer.from(key));
}

const server = createServer(async (request, response) => response.end(await respond(new URL(request.url, "http://localhost"))));
server.listen(Number(process.argv[2]), "127.0.0.1", () => console.log("listening"));
