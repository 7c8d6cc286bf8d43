// An OpenID Connect provider on a free loopback port, which prints its issuer URL.
// Arguments: the folder into which oidc-provider is installed, and a JSON file of users and their claims.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const [installed, usersFile] = process.argv.slice(2);
const { default: Provider } = await import(`${installed}/node_modules/oidc-provider/lib/index.js`);
const server = createServer().listen(0, "127.0.0.1");
await new Promise((resolve) => server.on("listening", resolve));
const issuer = `http://127.0.0.1:${server.address().port}`;

const provider = new Provider(issuer, {
  // A native client may use any loopback port in its redirect URI.
  clients: [{
    client_id: "wattloom",
    client_secret: "test-secret",
    application_type: "native",
    redirect_uris: ["http://localhost/sign-in/oidc/back"],
  }],
  claims: { openid: ["sub"], profile: ["preferred_username", "upn", "groups"], email: ["email"] },
  conformIdTokenClaims: false,
  pkce: { required: () => true },
  findAccount: (_, sub) => ({
    accountId: sub,
    // A user's claims under "userinfo" are given only at that endpoint.
    claims: (use) => {
      const user = JSON.parse(readFileSync(usersFile, "utf8"))[sub];
      return { sub, ...user, ...user?.[use] };
    },
  }),
});
// Its sample pages would load a font from the internet.
provider.use(async (context, next) => {
  await next();
  if (typeof context.body === "string") context.body = context.body.replace(/@import url\([^)]*\);/g, "");
});
server.on("request", provider.callback());
console.log(`issuer ${issuer}`);
process.stdin.on("end", () => process.exit()).resume();
