// Measures the memory of an idle node that has every plugin, every login backend, TLS and OpenTelemetry enabled: after
// its start, and after one request to the management API and one scrape. Needs Linux and the program openssl.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Catalogue } from '../dist/node/plugin-host/catalogue.js';
import { builtInPlugins } from '../dist/node/wiring/built-in-plugins.js';
import { WarrenNode } from './support/broker-node.mjs';
import { makeCertificate } from './support/certificate.mjs';
import { markdownTable, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { findFreePort } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/idle-memory.mjs [options]', {
  node: option.text('EXECUTABLE', 'the Node.js that runs the broker', process.execPath),
  seconds: option.seconds(30, 'seconds of rest before the memory is read'),
});
WarrenNode.executable = options.node;
const [managementPort, prometheusPort, unusedPort] = [await findFreePort(), await findFreePort(), await findFreePort()];
const workshop = new Workshop();
try {
  const node = new WarrenNode(workshop);
  node.settings = allSettings(makeCertificate(workshop));
  process.env.RABBITMQ_ENABLED_PLUGINS_FILE = join(node.folder, 'enabled_plugins');
  const names = [...new Catalogue(builtInPlugins).available.keys()];
  writeFileSync(process.env.RABBITMQ_ENABLED_PLUGINS_FILE, `[${names}].\n`);
  await node.start();
  const rows = [['after the start', ...(await idleMegabytes(node))]];
  await get(`http://127.0.0.1:${managementPort}/api/overview`);
  await get(`http://127.0.0.1:${prometheusPort}/metrics`);
  rows.push(['after one request to the API and one scrape', ...(await idleMegabytes(node))]);
  console.log(markdownTable([`${options.seconds} s`, 'RSS, MB', 'RssAnon, MB'], rows));
} finally {
  workshop.close();
}

function allSettings({ certFile, keyFile }) {
  // The node is configured with this server, but has no reason to call it.
  const server = `http://127.0.0.1:${unusedPort}`;
  return [
    'listeners.ssl.default = 127.0.0.1:0',
    `ssl_options.certfile = ${certFile}`,
    `ssl_options.keyfile = ${keyFile}`,
    `management.tcp.port = ${managementPort}`,
    `prometheus.tcp.port = ${prometheusPort}`,
    ...['mqtt', 'stomp'].map((protocol) => `${protocol}.listeners.tcp.default = 127.0.0.1:0`),
    ...['web_mqtt.tcp', 'web_stomp.tcp', 'warren.http_publish'].map((listener) => `${listener}.port = 0`),
    ...['internal', 'oauth2', 'ldap', 'cache'].map((backend, index) => `auth_backends.${index + 1} = ${backend}`),
    'auth_cache.cached_backend = http',
    ...['user', 'vhost', 'resource', 'topic'].map((question) => `auth_http.${question}_path = ${server}/${question}`),
    'auth_oauth2.resource_server_id = warren',
    `auth_oauth2.signing_keys.one = ${certFile}`,
    'auth_ldap.servers.1 = 127.0.0.1',
    `auth_ldap.port = ${unusedPort}`,
    `warren.otel.endpoint = ${server}`,
  ];
}

async function idleMegabytes(node) {
  await sleep(options.seconds * 1000);
  const { rssKib, anonKib } = node.memory();
  return [rssKib, anonKib].map((kib) => number((kib * 1024) / 1e6));
}

async function get(url) {
  const response = await fetch(url, { headers: { authorization: `Basic ${btoa('guest:guest')}` } });
  await response.arrayBuffer();
  if (!response.ok) throw new Error(`${url} answered ${response.status}, expected 200`);
}
