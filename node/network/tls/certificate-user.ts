/**
 * Finds the user name in the verified certificate of a client, for the login mechanism EXTERNAL.
 *
 * Source: RabbitMQ's settings `ssl_cert_login_from`, `ssl_cert_login_san_type` and `ssl_cert_login_san_index`.
 */
import type { AlternativeNameType, CertificateNames } from '../../../proto/x509/certificate-names.ts';
import type { NodeConfig } from '../../config/config.ts';

export interface CertificateLogin {
  readonly from: NodeConfig['certificateLoginFrom'];
  readonly sanType: AlternativeNameType;
  /** The index among the alternative names of type `sanType`. */
  readonly sanIndex: number;
}

/** Returns null if the certificate does not contain the configured name. */
export function certificateUser(names: CertificateNames, login: CertificateLogin): string | null {
  const name = nameOf(names, login);
  return name === '' ? null : name;
}

function nameOf(names: CertificateNames, { from, sanType, sanIndex }: CertificateLogin): string {
  if (from === 'distinguished_name') return names.subject;
  if (from === 'common_name') return names.commonNames.join(',');
  return names.alternativeNames.filter(({ type }) => type === sanType)[sanIndex]?.value ?? '';
}
