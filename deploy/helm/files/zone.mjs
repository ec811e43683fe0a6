// Reads the zone of the pod's machine from the Kubernetes API, and writes it to zone.conf in the working directory.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, NODE_NAME, NODE_EXTRA_CA_CERTS } = process.env;
const token = readFileSync(join(dirname(NODE_EXTRA_CA_CERTS), 'token'), 'utf8').trim();
const url = `https://${host.includes(':') ? `[${host}]` : host}:${port}/api/v1/nodes/${NODE_NAME}`;
const reply = await fetch(url, { headers: { authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(30_000) });
if (!reply.ok) throw new Error(`${url} answered ${reply.status}, expected the permission to get nodes`);
const zone = (await reply.json()).metadata.labels?.['topology.kubernetes.io/zone'];
writeFileSync('zone.conf', zone ? `node_tags.az = ${zone}\n` : '');
console.log(`the zone of ${NODE_NAME} is ${zone || 'not set'}`);
