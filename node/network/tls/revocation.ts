/**
 * Checks the certificates of a client against revocation lists (`crl_check`), after OpenSSL has verified them.
 *
 * OpenSSL's own check is not used. Node.js enables it for whole chains only and reports only the last error, so a
 * missing list could hide another error. `peer` and `best_effort` need that distinction.
 *
 * Source: Erlang's manual of ssl, `crl_check`.
 */
import { constants, type KeyObject, verify, type X509Certificate } from 'node:crypto';
import { MalformedDer } from '../../../proto/x509/der.ts';
import { type RevocationList, revocableCertificate, revocationStatus } from '../../../proto/x509/revocation-list.ts';
import type { Warnings } from '../../alarms/warnings.ts';
import type { CrlCheck, TlsSettings } from '../../config/settings/tls.ts';
import { CrlSources } from './crl-sources.ts';
import { TlsFault } from './tls-files.ts';

/** The hash of each algorithm, by object identifier. EdDSA needs none. */
const hashes: ReadonlyMap<string, string | null> = new Map([
  ['1.2.840.113549.1.1.5', 'sha1'],
  ['1.2.840.113549.1.1.11', 'sha256'],
  ['1.2.840.113549.1.1.12', 'sha384'],
  ['1.2.840.113549.1.1.13', 'sha512'],
  ['1.2.840.10045.4.1', 'sha1'],
  ['1.2.840.10045.4.3.2', 'sha256'],
  ['1.2.840.10045.4.3.3', 'sha384'],
  ['1.2.840.10045.4.3.4', 'sha512'],
  ['1.3.101.112', null],
  ['1.3.101.113', null],
]);

/** The same for RSA-PSS, whose lists name the hash itself. */
const pssHashes: ReadonlyMap<string, string> = new Map([
  ['1.3.14.3.2.26', 'sha1'],
  ['2.16.840.1.101.3.4.2.1', 'sha256'],
  ['2.16.840.1.101.3.4.2.2', 'sha384'],
  ['2.16.840.1.101.3.4.2.3', 'sha512'],
]);

export class Revocation {
  readonly warningName: string;
  private readonly prefix: string;
  private readonly mode: CrlCheck;
  private readonly sources: CrlSources;
  private readonly wallMs: () => number;
  /** The key that signed a list, once it is known. Hashing a long list for each client would be slow. */
  private readonly signers = new WeakMap<RevocationList, KeyObject>();

  private constructor(prefix: string, settings: TlsSettings, wallMs: () => number) {
    this.warningName = `tls-revocation ${prefix}`;
    this.prefix = prefix;
    this.mode = settings.crlCheck;
    this.sources = new CrlSources(settings.crlSources, wallMs);
    this.wallMs = wallMs;
  }

  /** @throws TlsFault if a file or directory can't be used */
  static async load(prefix: string, settings: TlsSettings, wallMs: () => number): Promise<Revocation> {
    const revocation = new Revocation(prefix, settings, wallMs);
    const fault = await revocation.sources.refresh();
    if (fault !== null) throw new TlsFault(`${prefix}.crl_sources: ${fault}`);
    return revocation;
  }

  /** Reads changed lists, and warns of unusable and expired ones. */
  async check(warnings: Warnings): Promise<void> {
    const fault = (await this.sources.refresh()) ?? this.lack();
    if (fault === null) warnings.clear(this.warningName);
    else warnings.raise(this.warningName, `${this.prefix}.crl_sources: ${fault}`);
  }

  /**
   * Returns why the client is refused, as the rest of a sentence about its certificate, or null.
   * @param presented the client's certificate, followed by its supposed issuers
   */
  async refusalOf(
    presented: readonly X509Certificate[],
    authorities: readonly X509Certificate[],
  ): Promise<string | null> {
    const chain = verifiedChain(presented, authorities);
    if (chain === null) return "was sent with an authority that did not sign it; correct the client's certificate file";
    try {
      const checked = chain.slice(0, -1).slice(0, this.mode === 'peer' ? 1 : undefined);
      const certificates = checked.map(({ raw }) => revocableCertificate(raw));
      await this.sources.include(certificates.flatMap(({ points }) => points));
      for (const [index, certificate] of certificates.entries()) {
        const { issuer, serial } = certificate;
        const { publicKey } = chain[index + 1]!;
        const lists = this.sources.lists().filter((list) => list.issuer === issuer && this.isSigned(list, publicKey));
        const status = revocationStatus(certificate, chain[index]!.ca, lists, this.wallMs());
        if (status === 'revoked') {
          const what = index === 0 ? 'is revoked' : 'depends on an authority that is revoked';
          return `${what} (serial number ${serial} of ${issuer}); issue a new certificate`;
        }
        if (status === 'good' || this.mode === 'best_effort') continue;
        const cause = status === 'no-list' ? 'there is no complete revocation list' : 'only expired lists are';
        return `can't be checked: ${cause} signed by ${issuer}; provide a current one in ${this.prefix}.crl_sources`;
      }
      return null;
    } catch (error) {
      if (!(error instanceof MalformedDer)) throw error; // OpenSSL accepts encodings that our parser refuses
      return `can't be checked for revocation: ${error.message}; issue a new certificate`;
    }
  }

  private isSigned(list: RevocationList, key: KeyObject): boolean {
    if (this.signers.get(list)?.equals(key) === true) return true;
    if (!hasSignatureOf(list, key)) return false;
    this.signers.set(list, key);
    return true;
  }

  /** Returns a text about an authority whose lists have all expired, or null. */
  private lack(): string | null {
    const lists = this.sources.lists();
    const current = new Set(
      lists.filter(({ expiresAtMs }) => expiresAtMs >= this.wallMs()).map(({ issuer }) => issuer),
    );
    const expired = lists.find(({ issuer }) => !current.has(issuer));
    if (expired === undefined) return null;
    const effect = this.mode === 'best_effort' ? 'later revocations are not known' : 'its clients are refused';
    return `the revocation list of ${expired.issuer} has expired, so ${effect}; publish a new one`;
  }
}

/**
 * Returns the chain from the client's certificate to a root in `authorities`, or null. Node.js links the presented
 * certificates by their names only. Without a check of the signatures, a client could present a forged issuer, for
 * which there is no list, or whose certificate names any address.
 */
function verifiedChain(
  presented: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): readonly X509Certificate[] | null {
  const chain = presented.slice(0, 1);
  const roots = authorities.filter(({ subject, issuer }) => subject === issuer);
  const candidates = [...roots, ...authorities, ...presented.filter(({ ca }) => ca)];
  for (let last = chain[0]!; !roots.some(({ raw }) => raw.equals(last.raw)); last = chain.at(-1)!) {
    const issuer = candidates.find(
      (other) => !chain.includes(other) && last.checkIssued(other) && last.verify(other.publicKey),
    );
    if (issuer === undefined) return null;
    chain.push(issuer);
  }
  return chain;
}

function hasSignatureOf({ algorithm, signed, signature }: RevocationList, key: KeyObject): boolean {
  const pssHash = pssHashes.get(algorithm);
  try {
    if (pssHash !== undefined)
      return verify(pssHash, signed, { key, padding: constants.RSA_PKCS1_PSS_PADDING }, signature);
    return hashes.has(algorithm) && verify(hashes.get(algorithm), signed, key, signature);
  } catch {
    return false; // expected: the algorithm does not fit the type of the key
  }
}
