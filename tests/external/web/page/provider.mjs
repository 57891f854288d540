// A real OpenID Connect provider for the tests: node provider.mjs ISSUER REDIRECT_URL CLIENT_SECRET CERTIFICATE KEY
//
// Any name signs in without a password. For the names in DEFECTS, the ID token is spoiled on its way out.

import { generateKeyPairSync, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import Provider from "oidc-provider";

const [issuer, redirectUrl, clientSecret, certificate, key] = process.argv.slice(2);
const newKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
const signingKey = newKey();

/** @type {Record<string, {groups?: string[], email?: string, email_verified?: boolean}>} */
const PEOPLE = {
  ann: { groups: ["staff", "platform"] },
  bob: { email: "Bob@Partner.example" },
  dora: { groups: ["data-eng"] },
  eve: { email: "bob@partner.example", email_verified: false, groups: ["email:*@partner.example"] },
};

/** @type {Record<string, {claims?: object, header?: object, key?: import("node:crypto").KeyObject | null}>} */
const DEFECTS = {
  forged: { key: newKey() },
  unsigned: { header: { alg: "none" }, key: null },
  expired: { claims: { exp: 1_000_000_000 } },
  audience: { claims: { aud: "another-client" } },
  issuer: { claims: { iss: "https://another.example" } },
  nonce: { claims: { nonce: "another-sign-in" } },
  // Signed again without a change, which shows that the others fail because of their defect.
  intact: {},
};

const provider = new Provider(issuer, {
  clients: [
    { client_id: "stint", client_secret: clientSecret, redirect_uris: [redirectUrl] },
    { client_id: "public", token_endpoint_auth_method: "none", redirect_uris: [redirectUrl] },
  ],
  jwks: { keys: [signingKey.export({ format: "jwk" })] },
  cookies: { keys: [clientSecret] },
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], profile: ["groups"] },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.org`, email_verified: true, ...(PEOPLE[sub] ?? { groups: ["platform"] }) }),
  }),
});

// The sign-in form, which also grants consent.
provider.use(async (context, next) => {
  if (!context.path.startsWith("/interaction/")) return next();
  const accountId = context.query.name;
  if (typeof accountId !== "string") {
    context.body = '<!doctype html><title>Provider</title><form><input id="name" name="name"><button>Go</button></form>';
    return;
  }
  const { params } = await provider.interactionDetails(context.req, context.res);
  const grant = new provider.Grant({ accountId, clientId: String(params.client_id) });
  grant.addOIDCScope("openid email profile");
  const accepted = { login: { accountId }, consent: { grantId: await grant.save() } };
  const result = accountId === "denied" ? { error: "access_denied" } : accepted;
  context.redirect(await provider.interactionResult(context.req, context.res, result));
});

provider.use(async (context, next) => {
  await next();
  const body = /** @type {{id_token?: string} | undefined} */ (context.body);
  if (context.path === "/token" && body?.id_token) body.id_token = spoil(body.id_token);
});

/** @param {string} token */
function spoil(token) {
  const [header, claims] = token.split(".", 2).map((part) => JSON.parse(Buffer.from(part, "base64url").toString()));
  const defect = DEFECTS[claims.sub];
  if (!defect) return token;
  const parts = [{ ...header, ...defect.header }, { ...claims, ...defect.claims }];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  const signature = defect.key === null ? "" : sign("sha256", Buffer.from(text), defect.key ?? signingKey).toString("base64url");
  return `${text}.${signature}`;
}

const { hostname, port } = new URL(issuer);
const server = createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, provider.callback());
server.listen(Number(port || 443), hostname, () => console.log("listening"));
