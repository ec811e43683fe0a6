/**
 * Commands that show and check the TLS of a node's listeners.
 *
 * Source: rabbitmq-diagnostics 3.13: certificates, check_certificate_expiration, cipher_suites, tls_versions.
 */
import { messagesOf, numberOf, textField } from '../../admin/admin-codec.ts';
import { TLS_VERSIONS } from '../../config/settings/tls.ts';
import { expiryText, MS_BY_UNIT } from '../../network/tls/certificate-expiry.ts';
import { type CommandContext, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { type CliOptions, UsageMistake } from '../options.ts';

const command = commandWith({ group: 'Monitoring, observability and health checks' });

export const tlsCommands = [
  command({
    name: 'certificates',
    summary: 'Lists the certificates that the listeners of the node use',
    banner: (_args, _options, nodeName) => `Certificates of node ${nodeName} ...`,
    run: async (context) => printList(context, await certificatesOf(context, Infinity), certificateLine),
  }),
  command({
    name: 'check_certificate_expiration',
    usage: '[--within <period>] [--unit <unit>]',
    summary: 'Health check that fails if a certificate of a listener expires within the period (4 weeks)',
    check: (_args, options) => void periodOf(options),
    banner: (_args, _options, nodeName) => `Checking certificate expiration on node ${nodeName} ...`,
    run: async (context) => {
      const { within, unit, periodMs } = periodOf(context.options);
      const expiring = await certificatesOf(context, Date.now() + periodMs);
      if (expiring.length > 0) throw new CommandFailure(ExitCode.unavailable, expiring.map(certificateLine).join('\n'));
      if (context.isJson) context.print(`${JSON.stringify({ result: 'ok', within, unit })}\n`);
      else if (!context.options.isSilent) context.print(`No certificates are expiring within ${within} ${unit}.\n`);
    },
  }),
  command({
    name: 'cipher_suites',
    usage: '[--format openssl] [--all]',
    summary: 'Lists all cipher suites that Node.js on this machine supports',
    check: (_args, { own: { format = 'openssl' } }) => {
      if (format !== 'openssl') throw new UsageMistake(`--format ${format}: expected openssl`);
    },
    banner: () => 'Listing available cipher suites in OpenSSL format',
    run: async (context) =>
      printList(context, (await import('../../network/tls/cipher-names.ts')).cipherNames(), String),
  }),
  command({
    name: 'tls_versions',
    summary: 'Lists the TLS versions that can be configured',
    banner: () => 'Listing all TLS versions supported by the runtime...',
    run: async (context) => printList(context, [...TLS_VERSIONS].reverse(), String),
  }),
];

interface CertificateRow {
  readonly protocol: string;
  readonly port: number;
  readonly file: string;
  readonly subject: string;
  readonly issuer: string;
  readonly expires: string;
}

/** Returns the certificates that expire before `untilMs`. */
async function certificatesOf({ link }: CommandContext, untilMs: number): Promise<readonly CertificateRow[]> {
  return messagesOf(await link.call('Status', {}), 'listeners').flatMap((listener) =>
    messagesOf(listener, 'certificates')
      .filter((certificate) => numberOf(certificate, 'expiresAtMs') < untilMs)
      .map((certificate) => ({
        protocol: textField(listener, 'protocol'),
        port: numberOf(listener, 'port'),
        file: textField(certificate, 'file'),
        subject: textField(certificate, 'subject'),
        issuer: textField(certificate, 'issuer'),
        expires: expiryText(numberOf(certificate, 'expiresAtMs')),
      })),
  );
}

function certificateLine({ protocol, port, file, subject, issuer, expires }: CertificateRow): string {
  return `${protocol} on port ${port}: ${file} is valid until ${expires} UTC (subject ${subject}, issuer ${issuer})`;
}

function periodOf({ own }: CliOptions): { within: number; unit: string; periodMs: number } {
  const within = String(own['within'] ?? 4);
  const unit = String(own['unit'] ?? 'weeks').toLowerCase();
  const unitMs = MS_BY_UNIT.get(unit);
  if (!/^\d+$/.test(within)) throw new UsageMistake(`--within ${within}: expected a whole number`);
  if (unitMs === undefined) throw new UsageMistake(`--unit ${unit}: expected days, weeks, months or years`);
  return { within: Number(within), unit, periodMs: Number(within) * unitMs };
}

function printList<T>({ isJson, print }: CommandContext, items: readonly T[], lineOf: (item: T) => string): void {
  print(isJson ? `${JSON.stringify(items)}\n` : items.map((item) => `${lineOf(item)}\n`).join(''));
}
