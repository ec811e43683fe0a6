/**
 * Reads certificate revocation lists (CRLs) and the parts of a certificate that refer to them, and decides what the
 * lists say about a certificate. The caller checks signatures.
 *
 * Source: RFC 5280, sections 4.2.1.13, 5 and 6.3.
 */
import { distinguishedName } from './certificate-names.ts';
import { type DerValue, derChildren, derValues, eachDerValue, MalformedDer, objectIdText, Tag } from './der.ts';

export interface RevocationList {
  readonly issuer: string;
  readonly issuedAtMs: number;
  /** Infinity if the list names no time for its successor. */
  readonly expiresAtMs: number;
  /** Serial numbers of the revoked certificates, in hexadecimal. */
  readonly serials: ReadonlySet<string>;
  readonly scope: Scope;
  readonly signed: Buffer;
  /** Object identifier of the signature algorithm. For RSA-PSS, that of its hash. */
  readonly algorithm: string;
  readonly signature: Buffer;
}

/** The certificates of its issuer for which a list is complete. */
interface Scope {
  /** `none` for a delta list, a list for some reasons only, and one with an unknown critical extension. */
  readonly kind: 'all' | 'users' | 'authorities' | 'none';
  /** If there are any, the certificate must name one of these distribution points. */
  readonly points: readonly string[];
}

export interface RevocableCertificate {
  readonly issuer: string;
  readonly serial: string;
  /** The names of its distribution points. Most are URLs. */
  readonly points: readonly string[];
}

export type RevocationStatus = 'good' | 'revoked' | 'expired-list' | 'no-list';

interface Extension {
  readonly id: string;
  readonly isCritical: boolean;
  readonly value: DerValue | undefined;
}

export const ENTRIES_PER_STEP = 250;

const DISTRIBUTION_POINTS = '2.5.29.31';
const ISSUING_POINT = '2.5.29.28';
const REASON = '2.5.29.21';
/** The reason with which a delta list ends the suspension of a certificate. */
const REMOVE_FROM_LIST = 8;
const RSA_PSS = '1.2.840.113549.1.1.10';
const SHA1 = '1.3.14.3.2.26';

/** Yields after every `ENTRIES_PER_STEP` certificates, so that the event loop can run. @throws MalformedDer */
export function* readRevocationList(der: Buffer): Generator<void, RevocationList> {
  const [list] = derValues(der);
  const [signed, algorithm, signature] = derChildren(list, Tag.sequence);
  if (list === undefined || signature?.tag !== Tag.bits) throw new MalformedDer('expected a signature');
  const fields = derChildren(signed, Tag.sequence);
  const [, issuer, issuedAt, ...rest] = fields[0]?.tag === Tag.integer ? fields.slice(1) : fields;
  const expiresAt = rest.find(({ tag }) => tag === Tag.utcTime || tag === Tag.generalTime);
  const serials = new Set<string>();
  let count = 0;
  for (const entry of eachDerValue(rest.find(({ tag }) => tag === Tag.sequence)?.content ?? Buffer.alloc(0))) {
    if (++count % ENTRIES_PER_STEP === 0) yield;
    const [serial, , extensions] = derChildren(entry, Tag.sequence);
    const reason = extensionsIn(extensions).find(({ id }) => id === REASON)?.value?.content[0];
    if (reason !== REMOVE_FROM_LIST) serials.add(serialText(serial));
  }
  const { content } = signed!;
  return {
    issuer: distinguishedName(issuer),
    issuedAtMs: timeMs(issuedAt),
    expiresAtMs: expiresAt === undefined ? Infinity : timeMs(expiresAt),
    serials,
    scope: scopeOf(extensionsIn(childrenAt(rest, 0xa0)[0])),
    signed: list.content.subarray(0, content.byteOffset - list.content.byteOffset + content.length),
    algorithm: algorithmOf(algorithm),
    signature: signature.content.subarray(1),
  };
}

/** @throws MalformedDer */
export function revocableCertificate(der: Buffer): RevocableCertificate {
  const fields = derChildren(derChildren(derValues(der)[0], Tag.sequence)[0], Tag.sequence);
  const [serial, , issuer] = fields[0]?.tag === 0xa0 ? fields.slice(1) : fields;
  const points = extensionsIn(childrenAt(fields, 0xa3)[0]).find(({ id }) => id === DISTRIBUTION_POINTS)?.value;
  return {
    issuer: distinguishedName(issuer),
    serial: serialText(serial),
    points: derValues(points?.content ?? Buffer.alloc(0)).flatMap((point) => pointNames(derValues(point.content))),
  };
}

/**
 * The newest complete list replaces older lists, so a suspension can end. An expired list still revokes.
 * @param lists those that the certificate's issuer has signed
 */
export function revocationStatus(
  { serial, points }: RevocableCertificate,
  isAuthority: boolean,
  lists: readonly RevocationList[],
  nowMs: number,
): RevocationStatus {
  const complete = lists.filter(
    ({ scope }) =>
      (scope.kind === 'all' || scope.kind === (isAuthority ? 'authorities' : 'users')) &&
      (scope.points.length === 0 || scope.points.some((point) => points.includes(point))),
  );
  const newestMs = Math.max(...complete.map(({ issuedAtMs }) => issuedAtMs));
  const isCurrent = ({ issuedAtMs }: RevocationList): boolean => issuedAtMs >= newestMs;
  if (lists.some((list) => isCurrent(list) && list.serials.has(serial))) return 'revoked';
  if (complete.length === 0) return 'no-list';
  return complete.some((list) => isCurrent(list) && nowMs <= list.expiresAtMs) ? 'good' : 'expired-list';
}

function scopeOf(extensions: readonly Extension[]): Scope {
  const point = extensions.find(({ id }) => id === ISSUING_POINT);
  const fields = point === undefined ? [] : derChildren(point.value, Tag.sequence);
  const has = (wanted: number): boolean => fields.some(({ tag, content }) => tag === wanted && content[0] !== 0);
  // 0x83: only some reasons. 0x85: only attribute certificates.
  const isPartial =
    fields.some(({ tag }) => tag === 0x83) ||
    has(0x85) ||
    extensions.some((other) => other.isCritical && other !== point);
  const kind = has(0x81) ? 'users' : has(0x82) ? 'authorities' : 'all';
  return { kind: isPartial ? 'none' : kind, points: pointNames(fields) };
}

/** Returns the names in the fields of a distribution point. */
function pointNames(fields: readonly DerValue[]): readonly string[] {
  const names = childrenAt(fields, 0xa0).flatMap(({ content }) => derValues(content));
  return names.map(({ content }) => content.toString('latin1'));
}

function algorithmOf(algorithm: DerValue | undefined): string {
  const [id, parameters] = derChildren(algorithm, Tag.sequence);
  if (idText(id) !== RSA_PSS) return idText(id);
  const [hash] = childrenAt(derChildren(parameters, Tag.sequence), 0xa0);
  return hash === undefined ? SHA1 : idText(derChildren(hash, Tag.sequence)[0]);
}

function extensionsIn(list: DerValue | undefined): readonly Extension[] {
  if (list === undefined) return [];
  return derChildren(list, Tag.sequence).map((extension) => {
    const parts = derChildren(extension, Tag.sequence);
    const id = idText(parts[0]);
    return {
      id,
      isCritical: parts.length > 2 && parts[1]!.content[0] !== 0,
      value: derValues(parts.at(-1)!.content)[0],
    };
  });
}

/** Returns the values inside an optional field. */
function childrenAt(fields: readonly DerValue[], wanted: number): readonly DerValue[] {
  const field = fields.find(({ tag }) => tag === wanted);
  return field === undefined ? [] : derValues(field.content);
}

function idText(id: DerValue | undefined): string {
  if (id?.tag !== Tag.objectId) throw new MalformedDer('expected an object identifier');
  return objectIdText(id.content);
}

function serialText(serial: DerValue | undefined): string {
  if (serial?.tag !== Tag.integer) throw new MalformedDer('expected a serial number');
  return serial.content.toString('hex').replace(/^(00)+(?=.)/, '');
}

function timeMs(time: DerValue | undefined): number {
  const text = time?.content.toString('latin1') ?? '';
  const century = time?.tag !== Tag.utcTime ? '' : text < '50' ? '20' : '19';
  const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + text)?.slice(1) ?? [];
  const ms = Date.parse(`${parts.slice(0, 3).join('-')}T${parts.slice(3).join(':')}Z`);
  if (Number.isNaN(ms)) throw new MalformedDer('expected a time');
  return ms;
}
