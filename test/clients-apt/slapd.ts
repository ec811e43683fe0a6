/** An OpenLDAP server (Debian's slapd) on free ports of 127.0.0.1, with StartTLS and LDAPS, below the suffix `o=test`. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { freePort } from '../support/broker/ports.ts';
import { TestAuthority } from '../support/certificates.ts';
import { eventually } from '../support/wait-for.ts';

export class Slapd {
  readonly authority = TestAuthority.create();
  port = 0;
  tlsPort = 0;
  private readonly configFile = join(this.authority.folder, 'slapd.conf');
  private child: ChildProcess | null = null;

  /** @param entries in LDIF */
  constructor(entries: readonly string[]) {
    const { certFile, keyFile } = this.authority.issue('slapd', {
      subject: '/CN=slapd',
      alternativeNames: 'IP:127.0.0.1',
    });
    const lines = [
      'include /etc/ldap/schema/core.schema',
      'modulepath /usr/lib/ldap',
      'moduleload back_mdb',
      // Like Active Directory, the server accepts any name with an empty password.
      'allow bind_anon_dn',
      `TLSCertificateFile ${certFile}`,
      `TLSCertificateKeyFile ${keyFile}`,
      'database mdb',
      'suffix o=test',
      `directory ${this.authority.folder}`,
      // The group `hidden` is unreadable, and so is the member list of `veiled`.
      'access to dn.exact=cn=hidden,o=test by * none',
      'access to dn.exact=cn=veiled,o=test attrs=member by * none',
      'access to attrs=userPassword by self write by anonymous auth',
      'access to * by users read by anonymous auth',
    ];
    writeFileSync(this.configFile, `${lines.join('\n')}\n`);
    const input = `dn: o=test\nobjectClass: organization\n\n${entries.join('\n\n')}\n`;
    execFileSync('/usr/sbin/slapadd', ['-f', this.configFile], { input });
  }

  /** A restart uses the same ports. */
  async start(): Promise<void> {
    this.port ||= await freePort();
    this.tlsPort ||= await freePort();
    const urls = `ldap://127.0.0.1:${this.port} ldaps://127.0.0.1:${this.tlsPort}`;
    const child = spawn('/usr/sbin/slapd', ['-f', this.configFile, '-h', urls, '-d', '0'], { stdio: 'ignore' });
    this.child = child;
    while (!(await isListening(this.tlsPort))) {
      if (child.exitCode !== null) throw new Error(`slapd ended with ${child.exitCode}`);
      await setTimeout(20);
    }
  }

  /** A frozen server accepts connections, but does not answer. */
  async setFrozen(isFrozen: boolean): Promise<void> {
    const child = this.child!;
    child.kill(isFrozen ? 'SIGSTOP' : 'SIGCONT');
    // One thread takes the signal. Until it gets a processor, the others still answer.
    const threads = `/proc/${child.pid}/task`;
    const isStopped = (thread: string) => /^State:\sT/m.test(readFileSync(join(threads, thread, 'status'), 'utf8'));
    await eventually(isFrozen, () => readdirSync(threads).every(isStopped));
  }

  async stop(): Promise<void> {
    if (this.child?.kill('SIGKILL') === true) await once(this.child, 'exit');
    this.child = null;
  }
}

function isListening(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
