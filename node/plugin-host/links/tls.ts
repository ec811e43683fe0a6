/** Starts TLS on an outgoing connection, with the options of RabbitMQ's URIs. The peer is verified unless they forbid it. */
import { once } from 'node:events';
import { isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect } from 'node:tls';
import { defaultTlsClientOptions, type TlsClientOptions, withTlsOption } from '../../config/settings/tls-client.ts';
import { checkSupported, secureOptions } from '../../network/tls/secure-options.ts';

const HANDSHAKE_MS_MAX = 10_000;
const QUERY_KEYS = ['cacertfile', 'certfile', 'keyfile', 'password', 'verify', 'server_name_indication'];

/** @param defaults the values of the keys that the query lacks */
export async function tlsOptionsOf(
  host: string,
  query: URLSearchParams,
  defaults = defaultTlsClientOptions,
): Promise<ConnectionOptions> {
  let tls = defaults;
  for (const key of QUERY_KEYS) {
    const text = query.get(key);
    if (text !== null) tls = withTlsOption(tls, key, key === 'verify' ? text.toLowerCase() : text) ?? tls;
  }
  checkSupported(tls);
  const name = tls.serverName ?? host;
  const options = await secureOptions({ ...tls, keyFile: tls.keyFile ?? tls.certFile });
  return { ...options, host, servername: tls.isHostVerified && isIP(name) === 0 ? name : '' };
}

export async function secured(
  socket: Socket,
  host: string,
  query: URLSearchParams,
  defaults?: TlsClientOptions,
): Promise<Socket> {
  try {
    const secure = connect({ ...(await tlsOptionsOf(host, query, defaults)), socket }).on('error', () => {}); // 'close' follows
    secure.setTimeout(HANDSHAKE_MS_MAX, () => secure.destroy(new Error('no answer to the TLS handshake')));
    await once(secure, 'secureConnect');
    return secure.setTimeout(0);
  } catch (fault) {
    socket.destroy();
    throw fault;
  }
}
