/**
 * Starts the admin service of a node: reads the cookie, loads grpc-js and listens. A node without an admin port does
 * not load grpc-js for it.
 *
 * An ephemeral node has no data directory, so its cookie goes into a temporary folder that is removed at the stop.
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadCookie, loadSecondaryCookie } from '../../../cluster/transport/cookie.ts';
import { readPem } from '../../../cluster/transport/peer/pem.ts';
import { StartError } from '../../base/start-error.ts';
import type { Basics } from '../../config/basics.ts';
import type { NodeConfig } from '../../config/config.ts';
import type { ListenerStatus } from '../../network/listener-status.ts';
import type { GrpcTls } from '../../network/tls/grpc-tls.ts';
import type { WatchedTls } from '../../network/tls/node-tls.ts';
import type { AdminOperations } from '../operations.ts';
import { adminStrangers as strangers } from '../reach/admin-strangers.ts';
import type { AdminServer, AdminTls } from './admin-server.ts';

interface EncryptedServer {
  readonly server: AdminServer;
  /** Null: all interfaces. */
  readonly host: string | null;
  readonly tls: WatchedTls;
}

export class AdminListener {
  readonly cookieFile: string | null;
  readonly instanceId: string;
  private server: AdminServer;
  private readonly listen: (port: number | null) => Promise<AdminServer>;
  /** The TLS server for remote administrators, or null if none is configured. */
  private readonly encrypted: EncryptedServer | null;
  private readonly temporaryFolder: string | null;

  private constructor(
    server: AdminServer,
    encrypted: EncryptedServer | null,
    listen: (port: number | null) => Promise<AdminServer>,
    cookieFile: string | null,
    temporaryFolder: string | null,
    instanceId: string,
  ) {
    this.instanceId = instanceId;
    this.server = server;
    this.encrypted = encrypted;
    this.listen = listen;
    this.cookieFile = cookieFile;
    this.temporaryFolder = temporaryFolder;
  }

  /** Loads the modules of the service. The node calls it early, while it waits for its disk. */
  static load(): Promise<[typeof import('./admin-auth.ts'), typeof import('./admin-server.ts')]> {
    return Promise.all([import('./admin-auth.ts'), import('./admin-server.ts')]);
  }

  get port(): number {
    return this.server.port;
  }

  /** The certificate of the TLS port, or null if there is no such port. */
  get tls(): WatchedTls | null {
    return this.encrypted?.tls ?? null;
  }

  status(): readonly ListenerStatus[] {
    const local = {
      interface: '127.0.0.1',
      port: this.port,
      protocol: 'clustering',
      purpose: 'CLI tool communication',
    };
    if (this.encrypted === null) return [local];
    const { server, host, tls } = this.encrypted;
    const remote = {
      interface: host ?? '[::]',
      port: server.port,
      protocol: 'admin/ssl',
      purpose: 'admin API over TLS',
    };
    return [local, { ...remote, certificates: tls.status() }];
  }

  /**
   * @param standbyPort a port whose listener already forwards connections to this service, or null
   * @throws StartError if the cookie is unusable, or a configured port is in use
   */
  static async start(
    options: Basics,
    amqpPort: number | null,
    operations: AdminOperations,
    standbyPort: number | null,
  ): Promise<AdminListener> {
    const { config, clock, log } = options;
    const { cookieFile, cookie: environment, adminPort, adminTlsPort, adminTlsInterface: host } = config.values;
    const needsFolder = config.values.isEphemeral && cookieFile === null && environment === null;
    const temporaryFolder = needsFolder ? mkdtempSync(join(tmpdir(), 'warren-')) : null;
    let encrypted: EncryptedServer | null = null;
    try {
      const dataDir = temporaryFolder ?? config.values.dataDir;
      const cookie = await loadCookie({ dataDir, file: cookieFile, environment: environment?.expose() ?? null });
      const [{ AdminAuth }, { AdminServer, usualAdminPort }] = await AdminListener.load();
      const { secondaryCookieFile, secondaryCookie } = config.values;
      const secondary = await loadSecondaryCookie(secondaryCookieFile, secondaryCookie?.expose() ?? null);
      const auth = new AdminAuth(cookie.text, clock, randomBytes, secondary);
      const listen = (port: number | null): Promise<AdminServer> => {
        const isStrict = port !== null;
        const place = { host: '127.0.0.1', port: port ?? usualAdminPort(amqpPort), isStrict };
        return AdminServer.start({ ...place, tls: null, strangers }, auth, operations, log);
      };
      if (adminTlsPort !== null) {
        const tls = await loadAdminTls(config.values);
        const place = { host: host ?? '::', port: adminTlsPort, isStrict: true };
        const server = await AdminServer.start({ ...place, tls: tls.pems, strangers }, auth, operations, log);
        tls.keepCurrent(server);
        encrypted = { server, host, tls };
        log.info(`administrators reach the admin service with TLS on port ${server.port}`);
      }
      const server = await listen((adminPort ?? usualAdminPort(amqpPort)) === standbyPort ? 0 : adminPort);
      return new AdminListener(server, encrypted, listen, cookie.file, temporaryFolder, auth.instanceId);
    } catch (error) {
      await encrypted?.server.stop();
      if (temporaryFolder !== null) rmSync(temporaryFolder, { recursive: true, force: true });
      if (!(error instanceof Error)) throw error;
      throw new StartError(error.message, error); // a fault: an unusable cookie or port
    }
  }

  adopt(socket: Socket): void {
    this.server.adopt(socket);
  }

  /** Moves the service to a free port. Calls in progress finish on the old port. */
  async move(): Promise<void> {
    const before = this.server;
    this.server = await this.listen(0);
    before.retire();
  }

  async stop(): Promise<void> {
    await Promise.all([this.server.stop(), this.encrypted?.server.stop()]);
    if (this.temporaryFolder !== null) rmSync(this.temporaryFolder, { recursive: true, force: true });
  }
}

/** @throws Error if a file is missing or unreadable */
async function loadAdminTls(config: NodeConfig): Promise<GrpcTls<AdminTls>> {
  const { adminTlsCertFile: certFile, adminTlsKeyFile: keyFile } = config;
  if (certFile === null || keyFile === null) {
    throw new Error('warren.admin_tls.port needs warren.admin_tls.certfile and warren.admin_tls.keyfile');
  }
  const { GrpcTls } = await import('../../network/tls/grpc-tls.ts');
  const read = async (): Promise<AdminTls> => ({ cert: await readPem(certFile), key: await readPem(keyFile) });
  return GrpcTls.load({ prefix: 'warren.admin_tls', certFile, keyFile, caFile: null, read });
}
