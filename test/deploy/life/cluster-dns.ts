/**
 * The DNS server of a Kubernetes cluster, for its pods. Answers requests over UDP with the current address of
 * a name.
 *
 * Source: RFC 1035; Kubernetes, "DNS for Services and Pods".
 */
import { createSocket } from 'node:dgram';
import type { Owner } from '../support/machine.ts';

/** The namespace of all pods. */
export const NAMESPACE = 'prod';
export const DOMAIN = `${NAMESPACE}.svc.cluster.local`;

const PORT = 53;
const HEADER_BYTES = 12;
const TYPE_A = 1;
const NO_SUCH_NAME = 3;

/** Returns the contents of /etc/resolv.conf for a pod. */
export function resolverOf(server: string): string {
  const search = `${DOMAIN} svc.cluster.local cluster.local`;
  return `nameserver ${server}\nsearch ${search}\noptions ndots:5\n`;
}

/** @param addressOf returns the address of a complete name, or null if the name does not exist */
export async function startClusterDns(
  context: Owner,
  address: string,
  addressOf: (name: string) => string | null,
): Promise<void> {
  const socket = createSocket('udp4');
  context.after(() => socket.close());
  socket.on('message', (question, { port, address: asker }) => {
    socket.send(answerTo(question, addressOf), port, asker);
  });
  await new Promise<void>((resolve, reject) => {
    socket.once('error', reject);
    socket.bind(PORT, address, resolve);
  });
}

function answerTo(question: Buffer, addressOf: (name: string) => string | null): Buffer {
  const labels: string[] = [];
  let at = HEADER_BYTES;
  for (let length = question[at]!; length > 0; length = question[at]!) {
    labels.push(question.toString('latin1', at + 1, at + 1 + length));
    at += 1 + length;
  }
  const end = at + 5; // skips the zero byte that ends the name, the type and the class
  const address = addressOf(labels.join('.').toLowerCase());
  const isAnswered = address !== null && question.readUInt16BE(at + 1) === TYPE_A;
  const header = Buffer.alloc(HEADER_BYTES);
  question.copy(header, 0, 0, 2);
  header.writeUInt16BE(0x8580 | (address === null ? NO_SUCH_NAME : 0), 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(Number(isAnswered), 6);
  const asked = question.subarray(HEADER_BYTES, end);
  if (!isAnswered) return Buffer.concat([header, asked]);
  // The requested name, type A, class IN, time to live 0 s, 4 bytes.
  const record = Buffer.from([
    0xc0,
    HEADER_BYTES,
    0,
    TYPE_A,
    0,
    1,
    0,
    0,
    0,
    0,
    0,
    4,
    ...address.split('.').map(Number),
  ]);
  return Buffer.concat([header, asked, record]);
}
