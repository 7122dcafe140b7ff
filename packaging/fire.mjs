// Fires one event with the standard library of Node.js 26: node fire.mjs HOME NODE HOST PORT NAME < PAYLOAD
import { createHash, createPublicKey, randomBytes, sign, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { json } from "node:stream/consumers";

const [home, servername, host, port, name] = process.argv.slice(2);
const [ca, cert, key, token] = ["bundle.pem", "client/client.crt", "client/client.key", "client/token"]
  .map((file) => readFileSync(`${home}/${file}`, "utf8").trim());
const sha256 = (bytes) => createHash("sha256").update(bytes).digest();
const keyBytes = (publicKey) => Buffer.from(publicKey.export({ format: "jwk" }).x, "base64url");
const keyHash = (publicKey) => sha256(keyBytes(publicKey));

function head(type, n) {
  if (n < 24) return Buffer.of((type << 5) | n);
  const i = [2 ** 8, 2 ** 16, 2 ** 32, Infinity].findIndex((limit) => n < limit);
  return Buffer.of((type << 5) | (24 + i), ...Buffer.from(n.toString(16).padStart(2 << i, "0"), "hex"));
}
function cbor(v) {
  if (typeof v === "number") return v < 0 ? head(1, -1 - v) : head(0, v);
  if (typeof v === "string") return Buffer.concat([head(3, Buffer.byteLength(v)), Buffer.from(v)]);
  if (Buffer.isBuffer(v)) return Buffer.concat([head(2, v.length), v]);
  if (Array.isArray(v)) return Buffer.concat([head(4, v.length), ...v.map(cbor)]);
  return Buffer.concat([head(5, Object.keys(v).length), ...Object.entries(v).flatMap(([k, x]) => [cbor(+k), cbor(x)])]);
}
function newEventID() { // the id names this client, so that no other client can use it
  const random = randomBytes(7);
  const hash = sha256(Buffer.concat([Buffer.from("secgossip/1 event"), keyBytes(createPublicKey(key)), random]));
  return Buffer.concat([random, Buffer.from("5ec9051d", "hex"), hash.subarray(0, 4), randomBytes(1)]);
}
async function call(procedure, body) {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  const options = { host, port, servername, ca, cert, key, headers, method: "POST", path: `/secgossip.v1.AgentService/${procedure}` };
  const response = await new Promise((done, fail) => request(options, done).on("error", fail).end(JSON.stringify(body)));
  const answer = await json(response);
  if (response.statusCode !== 200) throw new Error(`${answer.code}: ${answer.message}`);
  return answer;
}

const payload = readFileSync(0), isLarge = payload.length > 512, now = Date.now();
const { ltime = 1 } = await call("PrepareEvent", {});
const fields = { 1: newEventID(), 2: name, 5: Number(ltime), 6: now, 7: now + 300_000, 9: Buffer.from(token.slice(4), "base64url") };
const header = cbor({ 1: -8, 4: keyHash(createPublicKey(key)).subarray(0, 16) });
const context = Buffer.concat([Buffer.from("secgossip/1 event\0"), keyHash(new X509Certificate(ca).publicKey)]);
function signEvent(payloadFields) {
  const body = cbor({ ...fields, ...payloadFields });
  return Buffer.concat([Buffer.of(0xd2), cbor([header, {}, body, sign(null, cbor(["Signature1", header, context, body]), key)])]);
}

const digest = { 11: sha256(payload), 12: payload.length };
let event = signEvent(isLarge ? digest : payload.length ? { 3: payload } : {});
if (!isLarge && event.length > 1100) event = Buffer.concat([signEvent(digest), payload]); // a long token leaves no room
console.log(await call("FireEvent", { event: event.toString("base64"), payload: isLarge ? payload.toString("base64") : "" }));
