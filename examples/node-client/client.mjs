// Submits a transaction to a Wattloom gateway, or follows a contract's events. Run `npm install` first.
// A home gets only the events that are public or that name it.
import { X509Certificate, createHash, randomBytes, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { credentials, loadPackageDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import protobuf from "protobufjs";

const USAGE = `usage: node client.mjs --ledger HOST:PORT --ledger-ca FILE --as FOLDER [--protos FOLDER] COMMAND
  submit CONTRACT:FUNCTION JSON
  events CONTRACT FROM_HEIGHT [TO_HEIGHT]`;
const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;
const VALID_FOR_S = 300;

// ECDSA has two valid signatures for each message. The ledger accepts only the one with the lower s.
function signWithLowS(body, key) {
  const signature = sign("sha256", body, { key, dsaEncoding: "ieee-p1363" });
  const s = BigInt(`0x${signature.toString("hex", 32)}`);
  if (s > P256_ORDER / 2n) {
    signature.write((P256_ORDER - s).toString(16).padStart(64, "0"), 32, "hex");
  }
  return signature;
}

function signedCall(options, chainId, name, json) {
  const messages = protobuf.loadSync(join(options.protos, "transaction.proto"));
  const chain = readFileSync(join(options.as, "client.pem"), "ascii").split(/(?=-----BEGIN)/);
  const certificates = chain.map((pem) => new X509Certificate(pem).raw);
  const fields = {
    chainId,
    function: name,
    arguments: json ? Buffer.from(json) : undefined, // the canonical encoding leaves out empty fields
    creator: createHash("sha256").update(certificates[0]).digest(),
    certificates,
    nonce: randomBytes(16),
    validUntilS: Math.floor(Date.now() / 1000) + VALID_FOR_S,
  };
  const body = messages.lookupType("TransactionBody").encode(fields).finish();
  const signature = signWithLowS(body, readFileSync(join(options.as, "client.key")));
  return messages.lookupType("Transaction").encode({ body, signature }).finish();
}

async function main() {
  const text = { type: "string" };
  const protos = { ...text, default: fileURLToPath(new URL("../../network/wire", import.meta.url)) };
  const { values: options, positionals } = parseArgs({
    options: { ledger: text, "ledger-ca": text, as: text, protos },
    allowPositionals: true,
  });
  const [command, name, ...rest] = positionals;
  if (!options.ledger || !options["ledger-ca"] || !options.as || !["submit", "events"].includes(command)) {
    throw new Error(USAGE);
  }
  const definition = loadSync(join(options.protos, "gateway.proto"), { longs: Number, defaults: true });
  const { Gateway } = loadPackageDefinition(definition).wattloom.gateway.v1;
  const gateway = new Gateway(options.ledger, credentials.createSsl(readFileSync(options["ledger-ca"])));
  const { chainId } = await promisify(gateway.describe).call(gateway, {});

  // Results stay text here, because JSON.parse would round amounts above 2^53.
  if (command === "submit") {
    // If no answer comes, send these same bytes again. A newly signed call could be executed a second time.
    const transaction = signedCall(options, chainId, name, rest[0]);
    const { committed } = await promisify(gateway.submit).call(gateway, { transaction });
    if (committed.status !== 0) {
      throw new Error(`refused: ${committed.data} ${committed.sentence}`);
    }
    console.log(`${committed.height} ${committed.data}`);
  } else {
    const [fromHeight, toHeight] = rest.map(Number);
    const reader = signedCall(options, chainId, "ledger:read");
    for await (const event of gateway.events({ contract: name, fromHeight, toHeight, reader })) {
      console.log(`${event.height} ${event.name} ${event.payload}`);
    }
  }
}

main().catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
});
