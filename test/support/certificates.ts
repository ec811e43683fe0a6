/**
 * Creates an authority and certificates for tests of TLS, with openssl.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from './temporary-folder.ts';

export interface TestCertificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: Buffer;
  readonly key: Buffer;
}

export interface CertificateRequest {
  /** In the form of openssl: `/C=DE/CN=client`. */
  readonly subject: string;
  /** `DNS:localhost,IP:127.0.0.1` */
  readonly alternativeNames?: string;
  readonly days?: number;
  /** Extended key usage: `serverAuth`. */
  readonly usage?: string;
  /** The URL of its revocation list. */
  readonly listUrl?: string;
  /** Size of the RSA key. */
  readonly bits?: number;
  /** Hash of the signature. */
  readonly hash?: string;
  /** True: an RSA key instead of an EC key. */
  readonly isRsa?: boolean;
  /** Encrypts the key. */
  readonly password?: string;
  /** True: it may sign other certificates. */
  readonly isAuthority?: boolean;
}

export class TestAuthority implements TestCertificate {
  readonly folder: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: Buffer;
  readonly key: Buffer;

  private constructor(folder: string, { certFile, keyFile, cert, key }: TestCertificate) {
    this.folder = folder;
    this.certFile = certFile;
    this.keyFile = keyFile;
    this.cert = cert;
    this.key = key;
  }

  static create(name = 'test authority', isRsa = false): TestAuthority {
    const folder = temporaryFolder('certificates');
    return new TestAuthority(
      folder,
      issue(folder, 'authority', { subject: `/CN=${name}`, isAuthority: true, isRsa }, null),
    );
  }

  /** @param name base name of the files that are written */
  issue(name: string, request: CertificateRequest): TestCertificate {
    return issue(this.folder, name, request, this);
  }

  /** Returns a certificate that expired in the year 2020. Only `openssl ca` can set such dates. */
  issueExpired(name: string): TestCertificate {
    const valid = this.issue(name, { subject: `/CN=${name}` });
    const path = join(this.folder, name);
    const config = `[ca]\ndatabase = ${path}.index\nserial = ${path}.serial\npolicy = any\n[any]\ncommonName = supplied\n`;
    writeFileSync(`${path}.conf`, config);
    writeFileSync(`${path}.index`, '');
    const signer = ['-config', `${path}.conf`, '-name', 'ca', '-cert', this.certFile, '-keyfile', this.keyFile];
    const dates = ['-startdate', '200101000000Z', '-enddate', '200201000000Z'];
    const files = ['-in', `${path}.csr`, '-out', valid.certFile, '-outdir', this.folder];
    openssl(['ca', '-batch', '-notext', '-create_serial', '-md', 'sha256', ...signer, ...dates, ...files]);
    return { ...valid, cert: readFileSync(valid.certFile) };
  }

  /**
   * Returns a revocation list in PEM format that is valid for a day.
   * @param options further arguments of `openssl ca`
   * @param extensions of the list, in the form of openssl's configuration
   */
  revoke(revoked: readonly TestCertificate[], options: readonly string[] = [], extensions = ''): Buffer {
    const path = join(this.folder, 'revocation');
    const serials = revoked.map(({ cert }) => new X509Certificate(cert).serialNumber);
    const rows = serials.map((serial) => `R\t490101000000Z\t200101000000Z,keyCompromise\t${serial}\tunknown\t/CN=x\n`);
    writeFileSync(`${path}.index`, rows.join(''));
    writeFileSync(`${path}.conf`, `[ca]\ndatabase = ${path}.index\ncrl_extensions = list\n[list]\n${extensions}\n`);
    const signer = ['-config', `${path}.conf`, '-name', 'ca', '-cert', this.certFile, '-keyfile', this.keyFile];
    return openssl(['ca', '-gencrl', '-md', 'sha256', '-crldays', '1', ...signer, ...options]);
  }

  /** Returns an intermediate authority whose certificate is signed by this authority. */
  intermediate(name: string): TestAuthority {
    return new TestAuthority(this.folder, this.issue(name, { subject: `/CN=${name}`, isAuthority: true }));
  }
}

function issue(
  folder: string,
  name: string,
  request: CertificateRequest,
  issuer: TestCertificate | null,
): TestCertificate {
  const { subject, alternativeNames, days = 30, password, isAuthority = false } = request;
  const certFile = join(folder, `${name}.pem`);
  const keyFile = join(folder, `${name}.key`);
  const configFile = join(folder, `${name}.conf`);
  const extensions = [
    `basicConstraints = critical,CA:${isAuthority ? 'TRUE' : 'FALSE'}`,
    ...(request.usage === undefined ? [] : [`extendedKeyUsage = ${request.usage}`]),
    ...(request.listUrl === undefined ? [] : [`crlDistributionPoints = URI:${request.listUrl}`]),
    ...(alternativeNames === undefined ? [] : [`subjectAltName = ${alternativeNames}`]),
  ];
  writeFileSync(configFile, `[req]\ndistinguished_name = name\n[name]\n[extensions]\n${extensions.join('\n')}\n`);
  const requestFile = join(folder, `${name}.csr`);
  const protection = password === undefined ? ['-nodes'] : ['-passout', `pass:${password}`];
  const common = ['-config', configFile, '-utf8', '-multivalue-rdn', '-subj', subject, '-keyout', keyFile];
  const keyType =
    request.isRsa === true ? [`rsa:${request.bits ?? 2048}`] : ['ec', '-pkeyopt', 'ec_paramgen_curve:P-256'];
  const newKey = ['-newkey', ...keyType, ...protection];
  if (issuer === null) {
    openssl([
      'req',
      '-x509',
      '-days',
      String(days),
      '-extensions',
      'extensions',
      ...newKey,
      ...common,
      '-out',
      certFile,
    ]);
  } else {
    openssl(['req', ...newKey, ...common, '-out', requestFile]);
    const signed = ['-CA', issuer.certFile, '-CAkey', issuer.keyFile, '-CAcreateserial', '-days', String(days)];
    const added = [`-${request.hash ?? 'sha256'}`, '-extfile', configFile, '-extensions', 'extensions'];
    openssl(['x509', '-req', '-in', requestFile, ...signed, ...added, '-out', certFile]);
  }
  return { certFile, keyFile, cert: readFileSync(certFile), key: readFileSync(keyFile) };
}

export function openssl(words: readonly string[]): Buffer {
  return execFileSync('openssl', words, { stdio: ['ignore', 'pipe', 'pipe'] });
}
