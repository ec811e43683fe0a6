// Measures how long the access control of one node lets MQTT devices wait: `node bench/fleet-logins.mjs`, after
// `npm run build`. Each device has a user of its own. Needs Linux.
import { pbkdf2, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Crowd } from './crowds/crowd.mjs';
import { Site } from './crowds/site.mjs';
import { Client } from './support/client.mjs';
import { less, neutral } from './support/figures.mjs';
import * as frames from './support/frames.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

/** The lifetime of the login server's answers. Devices that are idle for longer are checked before a delivery. */
const cacheMs = 3000;
const latenciesMs = [0, 20, 50];

const time = less('time', 's', 'seconds');
const events = {
  broadcast: {
    title: 'idle devices get one message; the login server answers after',
    figures: latenciesMs.flatMap((ms) => [
      less(`${ms} ms`, 's', `seconds${ms}`),
      neutral(`${ms} ms, CPU of the node`, 's', `cpuSeconds${ms}`),
    ]),
    run: broadcast,
  },
  passwords: {
    title: 'devices log in with PBKDF2 passwords',
    figures: [time, neutral('the hashes alone on all cores', 's', 'floorSeconds')],
    run: logIn,
  },
};

const options = option.read('node bench/fleet-logins.mjs [options]', {
  only: option.someOf(Object.keys(events), 'events'),
  devices: option.whole(2000, 'number of devices'),
  warren: option.text('CHECKOUT', 'a built checkout to measure instead of this one'),
  rounds: option.rounds(1),
});
const { devices: count } = options;

const workshop = new Workshop();
await runSuite({
  options,
  subjects: [{ title: options.warren ?? 'Warren', checkout: options.warren }],
  scenarios: options.only.map((name) => ({ ...events[name], title: `**${name}** ${count} ${events[name].title}` })),
  async run(subject, { run }) {
    const stage = { site: new Site(workshop, subject, 1), crowd: null };
    try {
      return await run(stage);
    } finally {
      await stage.site.discard();
      await stage.crowd?.discard();
    }
  },
  each: 'one event',
});

async function broadcast(stage) {
  const { site } = stage;
  let latencyMs = 0;
  using server = closing(
    createServer((_request, response) => {
      if (latencyMs === 0) response.end('allow');
      else setTimeout(() => response.end('allow'), latencyMs);
    }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${server.address().port}`;
  const paths = ['user', 'vhost', 'resource', 'topic'].map((name) => `auth_http.${name}_path=${url}/${name}`);
  await site.start('mqtt', 'none', ['auth_backends.1=http', `auth_cache.cache_ttl=${cacheMs}`, ...paths]);
  await arrive(stage, { isSubscribing: true, filter: 'all' });
  const client = await Client.open({ port: site.cluster.ports[0] });
  const result = {};
  for (latencyMs of latenciesMs) {
    await sleep(cacheMs);
    const [cpuSeconds, expected] = [site.cpuSeconds, stage.crowd.sumOf('messages') + count];
    client.write(frames.publish(1, { exchange: 'amq.topic', routingKey: 'all' }));
    result[`seconds${latencyMs}`] = await secondsUntil(() => stage.crowd.sumOf('messages') >= expected);
    result[`cpuSeconds${latencyMs}`] = site.cpuSeconds - cpuSeconds;
  }
  client.close();
  return result;
}

function closing(server) {
  return Object.assign(server, { [Symbol.dispose]: () => server.close().closeAllConnections() });
}

async function logIn(stage) {
  const { cluster } = stage.site;
  const names = Array.from({ length: count }, (_, index) => `device-${index}`);
  const before = process.cpuUsage();
  const users = await Promise.all(names.map(userOf));
  const floorSeconds = process.cpuUsage(before).user / 1e6 / availableParallelism();
  const permissions = names.map((user) => ({ user, vhost: '/', configure: '.*', write: '.*', read: '.*' }));
  const file = join(cluster.folder, 'users.json');
  writeFileSync(file, JSON.stringify({ users, permissions }));
  await stage.site.start('mqtt', 'none', []);
  await cluster.control(0, 'import_definitions', file);
  return { seconds: await arrive(stage, { isSubscribing: false }), floorSeconds };
}

/** The password is the name. */
async function userOf(name) {
  const salt = randomBytes(16);
  const hash = Buffer.concat([salt, await promisify(pbkdf2)(name, salt, 600_000, 32, 'sha256')]).toString('base64');
  return { name, password_hash: hash, hashing_algorithm: 'rabbit_password_hashing_pbkdf2_sha256', tags: [] };
}

function arrive(stage, plan) {
  const common = { protocol: 'mqtt', ports: stage.site.ports, loginMsMax: 60_000, hasOwnUser: true };
  stage.crowd = new Crowd(workshop, count, { ...common, ...plan });
  return secondsUntil(() => stage.crowd.sumOf('ready') === count);
}

async function secondsUntil(isDone) {
  const startMs = performance.now();
  while (!isDone()) await sleep(20);
  return (performance.now() - startMs) / 1000;
}
