// Logs in to the admin API with the cookie, and lists the queues. Needs `npm install @grpc/grpc-js protobufjs`.
//
//   node admin.mjs 127.0.0.1:25672 /var/lib/warren/.erlang.cookie admin.proto
import { createHmac, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';
import grpc from '@grpc/grpc-js';
import protobuf from 'protobufjs';

const [address, cookieFile, protoFile] = process.argv.slice(2);
const service = protobuf.loadSync(protoFile).lookupService('warren.admin.v1.Admin');
const client = new grpc.Client(address, grpc.credentials.createInsecure());
const metadata = new grpc.Metadata();

function call(name, request) {
  const method = service.methods[name].resolve();
  const { resolvedRequestType: input, resolvedResponseType: output } = method;
  const write = (fields) => Buffer.from(input.encode(input.fromObject(fields)).finish());
  const read = (bytes) => output.toObject(output.decode(bytes), { longs: Number, defaults: true });
  const path = `/warren.admin.v1.Admin/${name}`;
  if (method.responseStream) return client.makeServerStreamRequest(path, write, read, request, metadata);
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, write, read, request, metadata, (error, reply) =>
      error ? reject(error) : resolve(reply),
    );
  });
}

const cookie = readFileSync(cookieFile, 'utf8').replace(/[\r\n]+$/, '');
const key = Buffer.from(hkdfSync('sha256', cookie, 'warren-cluster', 'peer-auth-v1', 32));

function proof(side, clientNonce, serverNonce) {
  const hmac = createHmac('sha256', key);
  for (const field of [side, clientNonce, serverNonce, 'warrenctl', 'warren-admin']) {
    const bytes = Buffer.from(field);
    const length = Buffer.alloc(4);
    length.writeUInt32BE(bytes.length);
    hmac.update(length).update(bytes);
  }
  return hmac.digest();
}

const clientNonce = randomBytes(32);
const { serverNonce, serverProof } = await call('Challenge', { clientNonce });
if (!timingSafeEqual(proof('server', clientNonce, serverNonce), serverProof)) throw new Error('not our node');
const clientProof = proof('client', clientNonce, serverNonce);
const { token, lifetimeSeconds } = await call('Authenticate', { clientNonce, serverNonce, clientProof });
metadata.set('warren-token', token);

console.log(await call('Ping', {}), `token for ${lifetimeSeconds} s`);
for await (const page of call('ListQueues', { vhost: '/', columns: ['name', 'messages'] })) {
  for (const row of page.rows) console.log(row.cells.map((cell) => cell.text ?? cell.number));
}
client.close();
