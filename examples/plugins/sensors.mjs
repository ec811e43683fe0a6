// A plugin in one file. A sensor connects, sends the line "NAME TOKEN READING", and gets the outcome of the publish.
//
//   auth_backends.1 = internal
//   auth_backends.2 = sensors
//   plugins.sensors.token = a-long-secret
//   plugins.sensors.listeners.tcp.default = 7000
import { createHash, timingSafeEqual } from 'node:crypto';

const digest = (text) => createHash('sha256').update(text).digest();

async function readLine(socket) {
  let text = '';
  for await (const chunk of socket.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    text += chunk;
    if (text.length > 1000) break;
    if (text.includes('\n')) return text.split('\n')[0].trim();
  }
  throw new Error('expected one line of at most 1000 characters');
}

export default {
  name: 'sensors',
  api: 1,
  settings: {
    token: { type: 'string', isRequired: true, isSecret: true },
    exchange: { type: 'string', default: 'amq.topic' },
    limit: { type: 'number', default: 37.5 },
  },
  start(host) {
    const { token, exchange, limit } = host.settings;
    let readings = 0;

    // An exchange of this type passes on only the readings above the limit.
    host.exchangeType({
      name: 'x-above-limit',
      createTable() {
        const bindings = new Set();
        return {
          add: (binding) => bindings.add(binding),
          remove: (binding) => bindings.delete(binding),
          match(_routingKey, route) {
            if (Number(route.headers.reading) > limit) for (const binding of bindings) route.take(binding);
          },
        };
      },
    });

    host.authBackend('sensors', {
      authenticate: ({ password }) => (timingSafeEqual(digest(password), digest(token)) ? {} : null),
      mayEnterVhost: (_user, vhost) => vhost === '/',
      mayUseResource: (_user, { name, permission }) => name === exchange && permission === 'write',
    });

    host.listener({
      protocol: 'sensor',
      async serve(socket, client) {
        const [user, password = '', body = ''] = (await readLine(socket)).split(' ');
        const channel = await client.logIn({ user, password });
        const outcome = await channel.publish({ exchange, routingKey: user, headers: { reading: body }, body });
        readings++;
        socket.end(`${outcome}\n`);
      },
    });

    host.operation({
      name: 'count_readings',
      summary: 'Counts the readings that this node has received',
      tag: 'monitoring',
      isChange: false,
      run: () => ({ readings }),
    });

    host.metrics('sensors', () => [
      { name: 'sensor_readings_total', type: 'counter', help: 'Readings', samples: [{ labels: {}, value: readings }] },
    ]);
  },
};
