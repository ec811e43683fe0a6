/** Describes an open port in the lists of listeners. */
import type { CertificateStatus } from './tls/server-tls.ts';

export interface ListenerStatus {
  readonly interface: string;
  readonly port: number;
  readonly protocol: string;
  readonly purpose: string;
  /** Only for a listener with TLS. */
  readonly certificates?: readonly CertificateStatus[];
}
