/**
 * A real Kubernetes control plane: etcd, the API server with RBAC, and the controllers that the chart needs. It has no
 * scheduler and no nodes. It uses fixed ports and is never stopped, because it ends with the namespaces of `main.ts`.
 */
import { execFile, spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { patiently } from '../../../chaos/patiently.ts';
import { NAMESPACE } from '../cluster-dns.ts';
import type { Stage } from '../rehearsal.ts';

export const CORE = `/api/v1/namespaces/${NAMESPACE}`;

const PORT = 6443;
const START_MS = 180_000;
const CERTIFICATE = 'certificates/apiserver.crt';
const CONTROLLERS = [
  ...['statefulset', 'job', 'endpoint', 'disruption', 'garbagecollector'],
  ...['serviceaccount', 'pvc-protection', 'root-ca-cert-publisher'],
];

export class ApiRefusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export class ControlPlane {
  /** The variables with which a pod finds the API. */
  readonly environment: Readonly<Record<string, string>>;
  private readonly folder: string;
  private readonly address: string;
  private readonly token = randomUUID();

  private constructor(folder: string, address: string) {
    this.folder = folder;
    this.address = address;
    this.environment = { KUBERNETES_SERVICE_HOST: address, KUBERNETES_SERVICE_PORT: String(PORT) };
  }

  /** Resolves when the namespace exists. It enforces the Pod Security Standard "restricted". */
  static async start(stage: Stage, address: string): Promise<ControlPlane> {
    const plane = new ControlPlane(join(stage.folder, 'control-plane'), address);
    plane.writeFiles();
    plane.launch('etcd', '--data-dir=etcd', '--unsafe-no-fsync');
    plane.launch(
      'kube-apiserver',
      ...['--etcd-servers=http://127.0.0.1:2379', '--cert-dir=certificates', `--advertise-address=${address}`],
      ...['--token-auth-file=tokens.csv', '--authorization-mode=RBAC', '--service-cluster-ip-range=10.200.0.0/24'],
      ...['--service-account-key-file=accounts.key', '--service-account-signing-key-file=accounts.key'],
      '--service-account-issuer=https://kubernetes.default.svc',
    );
    await patiently(START_MS, () => plane.send('GET', '/readyz'));
    plane.launch(
      'kube-controller-manager',
      ...['--kubeconfig=kubeconfig', '--leader-elect=false', '--secure-port=0', `--root-ca-file=${CERTIFICATE}`],
      `--controllers=${CONTROLLERS.join()}`,
    );
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await plane.call('POST', '/api/v1/namespaces', { metadata: { name: NAMESPACE, labels } });
    await patiently(START_MS, () => plane.call('GET', `${CORE}/serviceaccounts/default`));
    return plane;
  }

  /** Runs a client as the administrator, and returns its output. @throws Error with the output if it fails */
  async run(program: 'helm' | 'kubectl' | 'sh', ...words: readonly string[]): Promise<string> {
    return (await promisify(execFile)(program, words, this.surroundings)).stdout;
  }

  /** The body of a PATCH is a JSON merge patch. @throws ApiRefusal */
  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    return JSON.parse(await this.send(method, path, body));
  }

  async list<T>(path: string): Promise<readonly T[]> {
    return (await this.call<{ readonly items: readonly T[] }>('GET', path)).items;
  }

  private async send(method: string, path: string, body?: unknown): Promise<string> {
    const content = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      authorization: `Bearer ${this.token}`,
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      'content-length': Buffer.byteLength(content),
    };
    const options = { host: this.address, port: PORT, method, path, headers };
    const ca = readFileSync(join(this.folder, CERTIFICATE));
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ ...options, ca }, resolve)
        .on('error', reject)
        .end(content);
    });
    const [status, answer] = [response.statusCode!, await text(response)];
    if (status >= 300) throw new ApiRefusal(status, `${method} ${path}: ${status} ${answer}`);
    return answer;
  }

  private writeFiles(): void {
    const { folder, token } = this;
    const cluster = { server: `https://${this.address}:${PORT}`, 'certificate-authority': CERTIFICATE };
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'here', cluster }],
      users: [{ name: 'admin', user: { token } }],
      contexts: [{ name: 'here', context: { cluster: 'here', user: 'admin', namespace: NAMESPACE } }],
      'current-context': 'here',
    };
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    mkdirSync(folder);
    writeFileSync(join(folder, 'kubeconfig'), JSON.stringify(kubeconfig), { mode: 0o600 });
    writeFileSync(join(folder, 'tokens.csv'), `${token},admin,1,system:masters\n`);
    writeFileSync(join(folder, 'accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
  }

  private launch(program: string, ...words: readonly string[]): void {
    const log = openSync(join(this.folder, `${program}.log`), 'a');
    spawn(program, words, { ...this.surroundings, stdio: ['ignore', log, log] });
    closeSync(log);
  }

  /** The programs must not find the user's own clusters and settings. */
  private get surroundings(): { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
    const { folder } = this;
    return { cwd: folder, env: { PATH: process.env['PATH'], HOME: folder, KUBECONFIG: join(folder, 'kubeconfig') } };
  }
}
