/** A node with TLS inside the test process, and its certificates. */
import { connect } from 'amqplib';
import { startNode } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';
import { TestAuthority, type TestCertificate } from '../../../support/certificates.ts';

export const authority = TestAuthority.create();
export const server = authority.issue('server', {
  subject: '/CN=localhost',
  alternativeNames: 'DNS:localhost,IP:127.0.0.1',
});

/** Returns the settings that name the files for one kind of listener. */
export function tlsFiles(prefix: string, { certFile, keyFile } = server): Readonly<Record<string, string>> {
  return {
    [`${prefix}.certfile`]: certFile,
    [`${prefix}.keyfile`]: keyFile,
    [`${prefix}.cacertfile`]: authority.certFile,
  };
}

export type TlsNode = Awaited<ReturnType<typeof startTlsNode>>;

/** Starts a node with AMQP ports with and without TLS. It stops when the test ends. */
export async function startTlsNode(
  context: { after(cleanUp: () => Promise<void>): void },
  settings: Readonly<Record<string, string>>,
) {
  const operables: Operable[] = [];
  const logged: string[] = [];
  const note = (text: string): void => void logged.push(text);
  const node = await startNode({
    config: { 'listeners.ssl.default': '127.0.0.1:0', ...tlsFiles('ssl_options'), ...settings },
    testing: { onOperable: (operable) => operables.push(operable) },
    log: { debug: note, info: note, warn: note, error: note },
  });
  context.after(() => node.stop());
  const { admin } = operables[0]!;
  const portOf = (name: string): number =>
    admin.node.status().listeners.find(({ protocol }) => protocol === name)!.port;
  return { port: node.ports.amqps!, portOf, admin, logged };
}

/** Connects with amqplib and returns the columns that the node lists for its connections. */
export async function listedAs(
  node: TlsNode,
  url: string,
  options: object,
  columns: readonly string[],
): Promise<unknown> {
  const connection = await connect(url, options);
  const rows = [];
  for await (const row of node.admin.tables.list('connections', '', columns, 'all').rows) rows.push(row);
  await connection.close();
  return rows.at(-1);
}

export function clientOptions(certificate: Pick<TestCertificate, 'cert' | 'key'> | null) {
  return { ca: [authority.cert], ...(certificate === null ? {} : { cert: certificate.cert, key: certificate.key }) };
}
