/** A private PostgreSQL server from apt, in a temporary folder and on a free port of 127.0.0.1. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, readdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import pg from 'pg';
import { freePort } from '../../support/broker/ports.ts';
import type { TestCertificate } from '../../support/certificates.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { ServerProcess } from './server-process.ts';

const VERSIONS = '/usr/lib/postgresql';

export class Postgres {
  readonly host = '127.0.0.1';
  readonly user = 'postgres';
  readonly password = 'pg-secret';
  port = 0;
  private readonly folder = temporaryFolder('postgres');
  private readonly programs = join(VERSIONS, String(Math.max(...readdirSync(VERSIONS).map(Number))), 'bin');
  /** PostgreSQL does not run as root. */
  private readonly owner = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : null;
  private readonly settings = [`--listen_addresses=${this.host}`, '--unix_socket_directories=', '--fsync=off'];
  private server: ServerProcess | null = null;

  /** @param certificate enables TLS */
  constructor(certificate?: TestCertificate) {
    if (this.owner !== null) chownSync(this.folder, this.owner.uid, this.owner.gid);
    const login = ['-U', this.user, '-A', 'scram-sha-256', '--pwfile', this.file('password', this.password)];
    const args = ['-D', 'data', '-E', 'UTF8', '--no-locale', '--no-sync', ...login];
    execFileSync(join(this.programs, 'initdb'), args, { ...this.owner, cwd: this.folder });
    if (certificate === undefined) return;
    this.file('data/server.crt', certificate.cert);
    this.file('data/server.key', certificate.key);
    this.settings.push('--ssl=on');
  }

  /** A restart uses the same port and data. */
  async start(): Promise<void> {
    this.port ||= await freePort();
    const args = ['-D', 'data', `--port=${this.port}`, ...this.settings];
    this.server = new ServerProcess(join(this.programs, 'postgres'), args, { ...this.owner, cwd: this.folder });
    await this.server.whenReady(() => this.query('SELECT 1'));
  }

  async stop(): Promise<void> {
    await this.server?.stop('SIGINT');
  }

  /** Starts PgBouncer in front of the server, with one database for each of its modes. Returns its port. */
  async startPooler(context: TestContext): Promise<number> {
    const port = await freePort();
    const target = `host=${this.host} port=${this.port} dbname=postgres`;
    const lines = [
      '[databases]',
      ...['session', 'transaction', 'statement'].map((mode) => `${mode} = ${target} pool_mode=${mode}`),
      `single = ${target} pool_mode=session pool_size=1`,
      '[pgbouncer]',
      `listen_addr = ${this.host}`,
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = scram-sha-256',
      `auth_file = ${this.file('users', `"${this.user}" "${this.password}"`)}`,
    ];
    const pooler = new ServerProcess('/usr/sbin/pgbouncer', [this.file('pooler.ini', lines.join('\n'))], {
      ...this.owner,
    });
    context.after(() => pooler.stop('SIGQUIT'));
    await pooler.whenReady(async () => {
      const socket = connect(port, this.host);
      await once(socket, 'connect');
      socket.destroy();
    });
    return port;
  }

  /** Runs SQL in the database `postgres`, on a new connection. Returns the rows of a single statement. */
  async query(sql: string, values: unknown[] = []): Promise<Record<string, unknown>[]> {
    const { host, port, user, password } = this;
    const client = new pg.Client({ host, port, user, password, database: 'postgres', ssl: false });
    await client.connect();
    return (await client.query(sql, values).finally(() => client.end())).rows ?? [];
  }

  private file(name: string, content: string | Buffer): string {
    const path = join(this.folder, name);
    writeFileSync(path, content, { mode: 0o600 });
    if (this.owner !== null) chownSync(path, this.owner.uid, this.owner.gid);
    return path;
  }
}

function idOf(option: '-u' | '-g'): number {
  return Number(execFileSync('id', [option, 'postgres']));
}
