/**
 * The part of the Kubernetes API that a pod uses: a StatefulSet, its claims and its endpoints, over HTTPS, for clients with
 * the right token. The test chooses the answer, and can also make the server stay silent.
 */
import { chmodSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { PeerTls } from '../../cluster/transport/peer/tls.ts';
import { certificates } from '../cluster/transport/support/tls-certificates.ts';
import { temporaryFolder } from './temporary-folder.ts';

const TOKEN = 'token of the pod';

/** Address, names and certificate of the API server. */
export interface ApiPlace {
  /** Name of the StatefulSet, which is in the namespace `prod`. */
  readonly set: string;
  /** Address on which the server listens. */
  readonly address: string;
  /** Host name that the pods use, and for which the certificate is valid. */
  readonly host: string;
  readonly tls: PeerTls;
}

const HERE: ApiPlace = { set: 'mq', address: '127.0.0.1', host: '127.0.0.1', tls: certificates.node };

export interface ApiAnswer {
  readonly status: number;
  readonly body: string;
}

export interface KubernetesApi {
  /** The answer for the StatefulSet. If null, the server accepts requests but never answers. */
  answer: ApiAnswer | null;
  /** The answer for the endpoints of the service `mq-nodes`. */
  endpoints: ApiAnswer;
  /** The answer for the volume claims with the label of `WITH_VOLUMES`. */
  claims: ApiAnswer;
  /** The answer for the node `machine`. */
  machine: ApiAnswer;
  readonly environment: Readonly<Record<string, string>>;
  /** The files in the directory of a pod's service account. */
  readonly account: Readonly<Record<'token' | 'ca.crt' | 'namespace', string>>;
  /** Path of a directory that contains the files of `account`, for a real process. */
  readonly accountDir: string;
}

/** Returns a StatefulSet as the API describes it, with the fields that Warren reads. */
export function statefulSet(replicas: number, changes: Readonly<Record<string, unknown>> = {}): ApiAnswer {
  const set = {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'mq', namespace: 'prod' },
    spec: { replicas, serviceName: 'mq-nodes' },
    status: { replicas: 3 },
    ...changes,
  };
  return { status: 200, body: JSON.stringify(set) };
}

export const FORBIDDEN: ApiAnswer = { status: 403, body: '{"message":"forbidden"}' };

/** Returns the endpoints of a service with these pods. */
export function endpoints(ready: readonly string[], notReady: readonly string[] = []): ApiAnswer {
  const addresses = ready.map((hostname) => ({ hostname }));
  const notReadyAddresses = notReady.map((name) => ({ targetRef: { kind: 'Pod', name } }));
  return { status: 200, body: JSON.stringify({ kind: 'Endpoints', subsets: [{ addresses, notReadyAddresses }] }) };
}

/** The fields of `spec` that give each pod a volume. */
export const WITH_VOLUMES = {
  selector: { matchLabels: { app: 'mq' } },
  volumeClaimTemplates: [{ metadata: { name: 'data' } }],
};

export function claims(names: readonly string[]): ApiAnswer {
  return { status: 200, body: JSON.stringify({ items: names.map((name) => ({ metadata: { name } })) }) };
}

/** Returns the settings with which a node uses the service account of `api`. */
export function accountSettings({ accountDir }: KubernetesApi): Readonly<Record<string, string>> {
  return {
    'cluster_formation.k8s.token_path': join(accountDir, 'token'),
    'cluster_formation.k8s.cert_path': join(accountDir, 'ca.crt'),
    'cluster_formation.k8s.namespace_path': join(accountDir, 'namespace'),
  };
}

export async function startKubernetesApi(
  context: { after(cleanUp: () => void): void },
  { set, address, host, tls: { ca, cert, key } }: ApiPlace = HERE,
): Promise<KubernetesApi> {
  const path = `/apis/apps/v1/namespaces/prod/statefulsets/${set}`;
  const server = createServer({ cert, key }, (request, response) => {
    const answers: Readonly<Record<string, ApiAnswer | null>> = {
      [path]: api.answer,
      '/api/v1/namespaces/prod/endpoints/mq-nodes': api.endpoints,
      '/api/v1/namespaces/prod/persistentvolumeclaims?labelSelector=app%3Dmq': api.claims,
      '/api/v1/nodes/machine': api.machine,
    };
    const known = request.method === 'GET' ? answers[request.url ?? ''] : undefined;
    const answer = known ?? api.answer;
    if (answer === null) return;
    const isKnown = request.headers.authorization === `Bearer ${TOKEN}`;
    const status = isKnown ? (known?.status ?? 404) : 401;
    response.writeHead(status, { 'content-type': 'application/json' }).end(answer.body);
  });
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  const accountDir = temporaryFolder('service-account');
  chmodSync(accountDir, 0o755); // readable for the user of the pod
  context.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const account = { token: `${TOKEN}\n`, 'ca.crt': ca.toString(), namespace: 'prod' };
  for (const [name, text] of Object.entries(account)) writeFileSync(join(accountDir, name), text);
  const { port } = server.address() as AddressInfo;
  const environment = { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: String(port) };
  const api: KubernetesApi = {
    answer: statefulSet(3),
    endpoints: FORBIDDEN,
    claims: FORBIDDEN,
    machine: FORBIDDEN,
    environment,
    account,
    accountDir,
  };
  return api;
}
