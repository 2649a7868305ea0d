// An OpenID provider on loopback: node provider.js PORT [REDIRECT_URI]. Each start has a new signing key, and any password is right.
//
// For tests, GET /mint?user=NAME returns an opaque access token, and with `&jwt={…}` a JWT with these claims replaced.
// With `&refresh`, it returns a refresh token.
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { SignJWT, exportJWK, generateKeyPair } from "jose";
import Provider from "oidc-provider";

const [port, redirectUri = "http://localhost/unused"] = process.argv.slice(2);
const issuer = `http://127.0.0.1:${port}`;
const { privateKey } = await generateKeyPair("RS256", { extractable: true });
const kid = randomUUID();

const claimsOf = (user) => ({
  sub: user,
  preferred_username: user,
  name: `${user} of Verona`,
  groups: { ann: ["staff", "chat-admins"], ben: ["staff"] }[user] ?? [],
});

const provider = new Provider(issuer, {
  clients: [
    { client_id: "vesta", client_secret: "a secret: with & and %", redirect_uris: [redirectUri] },
    { client_id: "other", client_secret: "unused", redirect_uris: [redirectUri] },
    { client_id: "monitor", client_secret: "a secret: with & and %", grant_types: ["client_credentials"], response_types: [] },
  ],
  jwks: { keys: [{ ...(await exportJWK(privateKey)), kid }] },
  claims: { openid: ["sub"], profile: ["preferred_username", "name", "groups"] },
  scopes: ["openid", "offline_access"],
  pkce: { required: () => true },
  cookies: { keys: [kid] },
  features: {
    clientCredentials: { enabled: true },
    introspection: { enabled: true, allowedPolicy: () => true },
    revocation: { enabled: true },
  },
  extraTokenClaims: (_, token) => (token.kind === "ClientCredentials" ? claimsOf(token.clientId) : undefined),
  findAccount: (_, user) => ({ accountId: user, claims: () => claimsOf(user) }),
});

async function mint(query) {
  const [accountId, clientId] = [query.get("user"), query.get("client") ?? "vesta"];
  if (query.has("jwt")) {
    const claims = { ...claimsOf(accountId), iss: issuer, aud: "vesta", exp: Math.floor(Date.now() / 1000) + 600 };
    return new SignJWT({ ...claims, ...JSON.parse(query.get("jwt")) }).setProtectedHeader({ alg: "RS256", kid }).sign(privateKey);
  }
  const grant = new provider.Grant({ accountId, clientId });
  grant.addOIDCScope("openid profile");
  const client = await provider.Client.find(clientId);
  const Token = query.has("refresh") ? provider.RefreshToken : provider.AccessToken;
  return new Token({ accountId, client, grantId: await grant.save(), scope: "openid profile" }).save();
}

const serve = provider.callback();
createServer(async (request, response) => {
  const url = new URL(request.url, issuer);
  return url.pathname === "/mint" ? response.end(await mint(url.searchParams)) : serve(request, response);
}).listen(port, "127.0.0.1", () => console.log("listening"));
