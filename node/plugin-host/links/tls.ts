/** Starts TLS on an outgoing connection, with the options of RabbitMQ's URIs. The peer is verified unless they forbid it. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect } from 'node:tls';

const HANDSHAKE_MS_MAX = 10_000;

export async function tlsOptionsOf(host: string, query: URLSearchParams): Promise<ConnectionOptions> {
  const fileOf = (key: string) => (query.has(key) ? readFile(query.get(key)!) : undefined);
  const [ca, cert, key] = await Promise.all(['cacertfile', 'certfile', 'keyfile'].map(fileOf));
  const name = query.get('server_name_indication') ?? host;
  return {
    host,
    servername: name === 'disable' || isIP(name) !== 0 ? '' : name,
    rejectUnauthorized: query.get('verify')?.toLowerCase() !== 'verify_none',
    ca,
    cert,
    key: key ?? cert,
    passphrase: query.get('password') ?? undefined,
  };
}

export async function secured(socket: Socket, host: string, query: URLSearchParams): Promise<Socket> {
  try {
    const secure = connect({ ...(await tlsOptionsOf(host, query)), socket }).on('error', () => {}); // 'close' follows
    secure.setTimeout(HANDSHAKE_MS_MAX, () => secure.destroy(new Error('no answer to the TLS handshake')));
    await once(secure, 'secureConnect');
    return secure.setTimeout(0);
  } catch (fault) {
    socket.destroy();
    throw fault;
  }
}
