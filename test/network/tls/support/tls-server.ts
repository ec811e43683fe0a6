/** A TLS server with the checks of a listener, without a node. The test sets its clock and starts its checks of files. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { type ConnectionOptions, connect, createServer } from 'node:tls';
import { Warnings } from '../../../../node/alarms/warnings.ts';
import { entryOfSet } from '../../../../node/config/config.ts';
import { silentLog } from '../../../../node/logging/log.ts';
import { ServerTls } from '../../../../node/network/tls/server-tls.ts';
import { resolveConfig } from '../../../support/config.ts';

/** @param values the keys of `ssl_options`, without that prefix */
export async function startTlsServer(context: TestContext, values: Readonly<Record<string, string>>) {
  const entries = Object.entries(values).map(([key, text]) => entryOfSet(`ssl_options.${key}=${text}`)!);
  const settings = resolveConfig(entries).values.tlsOptions;
  const clock = { aheadMs: 0 };
  const wallMs = () => Date.now() + clock.aheadMs;
  const tls = await ServerTls.load({ prefix: 'ssl_options', settings, trustStore: null, wallMs });
  const server = createServer(tls.serverOptions(), async (socket) => {
    socket.end((await tls.refusalOf(socket)) ?? 'accepted');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const warnings = new Warnings(silentLog);
  return {
    clock,
    notes: tls.notes,
    /** Reads changed files, and returns the warnings. */
    async check(): Promise<string> {
      await tls.check(warnings);
      return warnings.list().join();
    },
    /** Returns `accepted`, or the reason for the refusal. Rejects if the handshake fails. */
    async verdict(client: ConnectionOptions): Promise<string> {
      const { port } = server.address() as AddressInfo;
      const socket = connect({ port, host: '127.0.0.1', rejectUnauthorized: false, ...client });
      return Buffer.concat(await socket.toArray()).toString();
    },
  };
}
