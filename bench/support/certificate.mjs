// Creates a self-signed certificate for localhost. Needs the program openssl.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

export function makeCertificate(workshop) {
  const folder = workshop.makeFolder('tls');
  const [certFile, keyFile] = [join(folder, 'cert.pem'), join(folder, 'key.pem')];
  const key = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve';
  const request = `req -x509 ${key} -nodes -subj /CN=localhost`.split(' ');
  execFileSync('openssl', [...request, '-out', certFile, '-keyout', keyFile], { stdio: 'pipe' });
  return { certFile, keyFile };
}
