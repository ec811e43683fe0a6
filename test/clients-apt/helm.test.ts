/** Renders the chart in deploy/helm with helm, and starts a node with the files that a pod would get. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { StatefulSet } from 'kubernetes-types/apps/v1.js';
import type { ConfigMap, Service } from 'kubernetes-types/core/v1.js';
import { warrenVersion } from '../../node/base/version.ts';
import { standbySettings } from '../../node/plugins/standby/settings.ts';
import { control } from '../clustered/support/local-cluster.ts';
import { type Resource, readResources, readYaml } from '../deploy/support/manifests.ts';
import { server } from '../network/tls/support/tls-node.ts';
import { moduleText } from '../plugin-host/support.ts';
import { freePort } from '../support/broker/ports.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { chart, find, podOf, render } from './support/chart.ts';

test('the default values give the plain manifests', () => {
  const byName = (resources: readonly Resource[]) =>
    Object.fromEntries(resources.map((resource) => [`${resource.kind} ${resource.metadata.name}`, resource]));
  assert.deepEqual(byName(render({}, 'warren')), byName(readResources()));
  assert.equal(readYaml<{ version: string }>(join(chart, 'Chart.yaml')).version, warrenVersion);
});

test('another release shares no name or label with the default one', () => {
  const text = JSON.stringify(render({ serviceMonitor: { enabled: true } }));
  // The name of the container and the program remain.
  assert.deepEqual(text.match(/[^"]*":\[?"warren(-nodes)?"/g), ['name":"warren"', 'command":["warren"']);
});

test('the values reach the StatefulSet and the ServiceMonitor', () => {
  const resources = render({
    replicas: 5,
    resources: { limits: { memory: '8Gi' } },
    storage: { size: '1Ti', className: 'fast' },
    cookieSecret: 'c',
    userSecret: 'u',
    nodeSelector: { disk: 'ssd' },
    networkPolicy: { enabled: false },
    serviceMonitor: { enabled: true, labels: { release: 'p' } },
  });
  const { replicas, template, volumeClaimTemplates } = find<StatefulSet>(resources, 'StatefulSet').spec!;
  const { env, resources: needs } = template.spec!.containers[0]!;
  const { storageClassName, resources: volume } = volumeClaimTemplates![0]!.spec!;
  assert.deepEqual(
    [replicas, needs!.limits, storageClassName, volume!.requests, template.spec!.nodeSelector],
    [5, { memory: '8Gi' }, 'fast', { storage: '1Ti' }, { disk: 'ssd' }],
  );
  assert.deepEqual(
    env!.flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? []),
    [
      { name: 'c', key: 'cookie' },
      { name: 'c', key: 'secondary-cookie', optional: true },
      { name: 'u', key: 'username', optional: false },
      { name: 'u', key: 'password', optional: false },
    ],
  );
  assert.ok(!resources.some(({ kind }) => kind === 'NetworkPolicy'));
  const monitor = find<Resource & { spec: unknown }>(resources, 'ServiceMonitor');
  const matchLabels = { 'app.kubernetes.io/name': 'mq' };
  assert.deepEqual(monitor.metadata.labels, { ...matchLabels, release: 'p' });
  assert.deepEqual(monitor.spec, { selector: { matchLabels }, endpoints: [{ port: 'prometheus', interval: '15s' }] });
});

test('the number of replicas does not change the configuration, and foundingReplicas is the size hint', () => {
  const configOf = (values: object) => find<ConfigMap>(render(values), 'ConfigMap').data!['warren.conf']!;
  assert.equal(configOf({ replicas: 1 }), configOf({ replicas: 5 }));
  assert.match(configOf({ replicas: 3, foundingReplicas: 1 }), /^cluster_formation.target_cluster_size_hint = 1$/m);
});

test('a variable of the chart does not override the same setting in config', () => {
  const config = 'feature_flags.auto_enable = true\ncluster_formation.k8s.service_name = other';
  assert.doesNotMatch(JSON.stringify(render({ config })), /WARREN_AUTO_ENABLE_DELAY|"service_name":/);
  const commented = JSON.stringify(render({ config: config.replaceAll(/^/gm, '# ') }));
  assert.match(commented, /WARREN_AUTO_ENABLE_DELAY/);
  assert.match(commented, /"service_name":/);
});

test('each change of the configuration restarts the pods', () => {
  const changes = [
    {},
    { config: 'heartbeat = 5' },
    { plugins: [] },
    { advancedConfig: '[].' },
    { pluginFiles: { 'a.js': '' } },
    { definitions: { vhosts: [{ name: 'a' }] } },
  ];
  const pods = changes.map((values) => find<StatefulSet>(render(values), 'StatefulSet').spec!.template.metadata);
  assert.equal(new Set(pods.map((pod) => JSON.stringify(pod))).size, changes.length);
});

test('numbers in labels and annotations keep their digits', () => {
  const given = { build: 1234567, time: 20270131030000, share: 1.5, on: true, text: '1e6' };
  const texts = { build: '1234567', time: '20270131030000', share: '1.5', on: 'true', text: '1e6' };
  const { metadata } = podOf(render({ commonLabels: given, podAnnotations: given }));
  assert.deepEqual([metadata.labels, metadata.annotations], [{ ...texts, 'app.kubernetes.io/name': 'mq' }, texts]);
});

test('wrong values are refused', () => {
  for (const [values, message] of [
    [{ replica: 5 }, /replica/],
    [{ fullnameOverride: 'n'.repeat(53) }, /has 53 characters, expected at most 52/],
    [{ nameOverride: 'n'.repeat(50) }, /mq-n+ has 53 characters/],
    [{ pluginFiles: { 'warren.conf': '' } }, /warren\.conf/],
    [{ replicas: 1, foundingReplicas: 3 }, /replicas is 1, expected at least foundingReplicas \(3\)/],
    [{ policies: [{ name: 'ha', definition: {} }] }, /pattern/],
    [{ plugins: [], serviceMonitor: { enabled: true } }, /expected rabbitmq_prometheus/],
    [{ podLabels: { 'app.kubernetes.io/name': 'other' } }, /which the selectors use/],
    [{ commonLabels: { 'app.kubernetes.io/name': 'other' } }, /commonLabels has/],
    [{ image: { digest: '4f53' } }, /digest/],
    [{ image: { pullPolicy: 'always' } }, /pullPolicy/],
    [{ livenessProbe: { period: 5 } }, /period/],
    [{ sidecars: [{ name: 'logs' }] }, /image/],
    [{ service: { ports: ['amqp', 'ampqs'] } }, /service.ports has \[ampqs\]/],
    [{ ingress: { enabled: true } }, /expected ingress.host/],
    [{ ingress: { enabled: true, host: 'a' }, service: { ports: ['amqp'] } }, /management in service.ports/],
    [{ backup: { enabled: true } }, /expected backup.claimName/],
    [{ backup: { keep: 0 } }, /keep/],
    [{ backup: { enabled: true, claimName: 'b' }, config: 'cluster.tls.certfile = a' }, /expected clusterTls/],
  ] as const) {
    assert.throws(() => render(values), message);
  }
});

test('a node serves with the TLS, plugins, settings, users and policies of the values', async (context) => {
  const resources = render({
    tls: { secretName: 'tls' },
    plugins: ['rabbitmq_management', 'rabbitmq_mqtt', 'my-plugin'],
    pluginFiles: { 'my-plugin.js': `// <&>\n${moduleText('my-plugin')}\n` },
    definitions: { vhosts: [{ name: 'shop' }] },
    definitionsSecret: 'users',
    configSecret: 'settings',
    advancedConfig: '[{rabbit, [{heartbeat, 17}]}].',
    policies: [{ name: 'ha', pattern: '^ha\\.', definition: { 'ha-mode': 'all' } }],
    config: 'management.ssl.port = 0\nmqtt.listeners.tcp = none\n',
  });
  const secrets: Record<string, Record<string, unknown>> = {
    tls: { 'tls.crt': server.cert, 'tls.key': server.key },
    mq: { cookie: 'secret', username: 'admin', password: 'summer' },
    settings: { 'warren.conf': 'channel_max = 23' },
    users: { 'users.json': JSON.stringify({ users: [{ name: 'lena', password: 'secret', tags: [] }] }) },
  };
  const root = temporaryFolder('helm');
  const { containers, volumes } = find<StatefulSet>(resources, 'StatefulSet').spec!.template.spec!;
  for (const { name, configMap, secret, projected } of volumes!) {
    const folder = join(root, containers[0]!.volumeMounts!.find((mount) => mount.name === name)!.mountPath);
    mkdirSync(folder, { recursive: true });
    for (const source of projected?.sources ?? [{ configMap, secret: { name: secret?.secretName } }]) {
      const files = source.configMap
        ? find<ConfigMap>(resources, 'ConfigMap', source.configMap.name).data
        : secrets[source.secret!.name!];
      for (const [file, text] of Object.entries(files!)) {
        // A single node on free ports stands in for the pod.
        const local = String(text)
          .replaceAll('/etc/', `${root}/etc/`)
          .replace(/^cluster_formation.*$/gm, '')
          .replace(/= (5671|8883)$/gm, '= 0');
        writeFileSync(join(folder, file), local);
      }
    }
  }
  const dataDir = join(root, 'data');
  const variables = containers[0]!.env!.flatMap(({ name, value, valueFrom }) => {
    const text = value?.replaceAll('/etc/', `${root}/etc/`) ?? secrets['mq']![valueFrom!.secretKeyRef?.key ?? ''];
    return text === undefined ? [] : [[name, text]];
  });
  const environment = Object.fromEntries(variables);
  const node = await WarrenProcess.start({
    dataDir,
    words: ['--config', join(root, 'etc/warren/warren.conf')],
    environment,
  });
  context.after(() => node.kill());
  const control = (command: string) =>
    execFileSync(join(repositoryRoot, 'bin/warrenctl'), ['--data-dir', dataDir, '-s', command], {
      encoding: 'utf8',
      env: { ...process.env, ...environment },
    });
  const status = control('status');
  for (const protocol of ['amqp/ssl', 'mqtt/ssl', 'https'])
    assert.ok(status.includes(`protocol: ${protocol},`), status);
  assert.match(status, /^ \* my-plugin$/m);
  assert.match(control('list_vhosts'), /^shop$/m);
  assert.match(control('list_users'), /^admin\t\[administrator\]\nlena\t/m);
  const settings = control('environment');
  for (const setting of [/heartbeat\W+17/, /channel_max\W+23/]) assert.match(settings, setting);
  assert.match(control('list_policies'), /^\/\tha\t.*"ha-mode":"all"/m);
});

test('the values of a standby give a node that knows the other site, and a Service that reaches it', async (context) => {
  const otherSite = [`127.0.0.1:${await freePort()}`];
  assert.throws(() => render({ standby: { otherSite } }), /expected standby.secretName/);
  const resources = render({ standby: { otherSite, secretName: 'sites', exclude: '^replay$' } });
  const { args, env, ports } = podOf(resources).container;
  assert.deepEqual(env!.find(({ name }) => name === 'STANDBY_COOKIE')!.valueFrom!.secretKeyRef, {
    name: 'sites',
    key: 'cookie',
  });
  const [port] = find<Service>(resources, 'Service', 'mq-standby').spec!.ports!;
  assert.equal(
    ports!.find(({ name }) => name === port!.targetPort)!.containerPort,
    standbySettings.listener.default.port,
  );
  assert.match(JSON.stringify(find(resources, 'NetworkPolicy')), /"port":"standby"/);
  // The kubelet replaces references to variables, and doubled dollar signs.
  const words = args!.map((word) => word.replace('$(STANDBY_COOKIE)', 'a secret for the two sites').replace('$$', '$'));
  const dataDir = join(temporaryFolder('standby'), 'data');
  const warren = await WarrenProcess.start({ dataDir, words, settings: { 'standby.listener': '127.0.0.1:0' } });
  context.after(() => warren.kill());
  assert.match(await control(warren.ready, 'standby', 'status'), new RegExp(`does not answer: ${otherSite[0]}`));
});
