/** Fuzzes the names in client certificates, which become user names. */
import { X509Certificate } from 'node:crypto';
import { certificateNames } from '../../../proto/x509/certificate-names.ts';
import { MalformedDer } from '../../../proto/x509/der.ts';
import { certificates as samples } from '../../cluster/drivers/support/tls-certificates.ts';
import { REFUSED, refusedOr, type Target } from '../core/target.ts';

export const certificates: Target = {
  name: 'certificates',
  claim: 'a certificate yields its names or is refused',
  casesInTests: 20_000,
  corpus: [samples.node.cert, samples.elsewhere.cert, samples.kubernetes.cert].map(
    (pem) => new X509Certificate(pem).raw,
  ),
  dictionary: [Buffer.from('0603550403', 'hex'), Buffer.from('0603551d11', 'hex'), Buffer.from('84ffffffff', 'hex')],
  bytesMax: 600,
  generate: null,
  // A byte that is escaped becomes three characters; alternative names are counted as well.
  growth: { factor: 8, constant: 0 },
  check: (input) => {
    const names = refusedOr(
      () => certificateNames(input),
      (error) => error instanceof MalformedDer,
    );
    if (names === null) return REFUSED;
    const texts = [
      names.subject,
      names.issuer,
      ...names.commonNames,
      ...names.alternativeNames.map(({ value }) => value),
    ];
    return texts.join('').length;
  },
};
