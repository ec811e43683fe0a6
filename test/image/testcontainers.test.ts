/**
 * Goal: the RabbitMQ modules of Testcontainers work with the image. Method: each row sets the variables, copies the
 * files, waits for the log texts and executes the commands of one module. The modules themselves need a Docker engine.
 * A client then connects once from another address, as it does through a published port.
 *
 * Source: the modules for Java, Node.js, Go, .NET and Python.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { connect } from 'amqplib';
import { NamespaceWires } from '../chaos/namespaces.ts';
import { patiently } from '../chaos/patiently.ts';
import { authority, server } from '../network/tls/support/tls-node.ts';
import { WAIT_MS_MAX, waitFor } from '../support/wait-for.ts';
import { Container } from './container.ts';

interface Module {
  readonly name: string;
  readonly environment: Readonly<Record<string, string>>;
  /** The files in /etc/rabbitmq. They belong to root and have the mode 644. */
  readonly files?: Readonly<Record<string, string | Buffer>>;
  /** Without texts, the module repeats its connection until it succeeds. */
  readonly texts: readonly string[];
  /** Command lines without quotes, each with a pattern for its output. */
  readonly commands?: readonly (readonly [line: string, output?: RegExp])[];
  /** HOST stands for the container. */
  readonly url: string;
  /** The port of the HTTP API, if the module publishes it. */
  readonly httpPort?: number;
}

const STARTED = 'Server startup complete';
const login = (user: string, password: string) => ({ RABBITMQ_DEFAULT_USER: user, RABBITMQ_DEFAULT_PASS: password });
const GUEST = login('guest', 'guest');
const GO_FILE = { RABBITMQ_CONFIG_FILE: '/etc/rabbitmq/rabbitmq-testcontainers.conf' };
const TLS_FILES = { 'ca_cert.pem': authority.cert, 'rabbitmq_cert.pem': server.cert, 'rabbitmq_key.pem': server.key };
const client = authority.issue('client', { subject: '/CN=client' });

/** One command for each `with...` method of the module for Java. The examples for Go use the same ones. */
const DECLARATIONS: Module['commands'] = [
  ['rabbitmq-plugins enable rabbitmq_shovel rabbitmq_random_exchange rabbitmq_federation'],
  ['rabbitmqadmin declare vhost name=shop tracing=true'],
  ['rabbitmqadmin declare vhost_limit vhost=shop name=max-connections value=1'],
  ['rabbitmqadmin declare user name=clerk password=secret tags='],
  ['rabbitmqadmin declare permission vhost=shop user=clerk configure=.* write=.* read=.*'],
  [
    'rabbitmqadmin --vhost=shop declare exchange name=in type=topic auto_delete=false internal=false durable=true arguments={}',
  ],
  ['rabbitmqadmin --vhost=shop declare queue name=out auto_delete=true durable=false arguments={"x-message-ttl":9}'],
  [
    'rabbitmqadmin --vhost=shop declare binding source=in destination=out routing_key=k destination_type=queue arguments={}',
  ],
  [
    'rabbitmqadmin declare policy --vhost=shop name=copies pattern=.* priority=1 apply-to=queues definition={"ha-mode":"all"}',
  ],
  ['rabbitmqadmin declare operator_policy name=short pattern=^a definition={"max-length":5}'],
  ['rabbitmqadmin declare parameter component=federation-upstream name=up value={"uri":"amqp://localhost"}'],
  ['rabbitmqadmin list bindings', /\| in +\| out +\| k /],
  ['rabbitmqctl list_queues -p shop name arguments policy', /^out\t.*x-message-ttl.*\tcopies$/m],
  ['rabbitmq-plugins is_enabled rabbitmq_shovel --quiet', /rabbitmq_shovel is enabled/],
];

const MODULES: readonly Module[] = [
  {
    name: 'Java',
    environment: GUEST,
    texts: [STARTED],
    commands: DECLARATIONS,
    url: 'amqp://guest:guest@HOST',
    httpPort: 15672,
  },
  {
    name: 'Java, with a configuration file',
    environment: { RABBITMQ_DEFAULT_PASS: 'secret', RABBITMQ_CONFIG_FILE: '/etc/rabbitmq/rabbitmq-custom' },
    files: { 'rabbitmq-custom.conf': 'listeners.tcp.default = 5700\n' },
    texts: [STARTED],
    url: 'amqp://guest:secret@HOST:5700',
  },
  {
    name: 'Java, with a file in the format of Erlang',
    environment: { ...GUEST, RABBITMQ_CONFIG_FILE: '/etc/rabbitmq/rabbitmq-custom.config' },
    files: {
      'rabbitmq-custom.config': `[{rabbitmq_management, [{listener, [{ssl, false}, {port, 15700}]}]},
        {rabbit, [{default_vhost, <<"shop">>}, {hipe_compile, false}, {ssl_listeners, []}, {tcp_listeners, [5700]}]}].`,
    },
    texts: [STARTED],
    url: 'amqp://guest:guest@HOST:5700/shop',
    httpPort: 15700,
  },
  {
    name: 'Java, with TLS',
    environment: {
      ...GUEST,
      RABBITMQ_SSL_CACERTFILE: '/etc/rabbitmq/ca_cert.pem',
      RABBITMQ_SSL_CERTFILE: '/etc/rabbitmq/rabbitmq_cert.pem',
      RABBITMQ_SSL_KEYFILE: '/etc/rabbitmq/rabbitmq_key.pem',
      RABBITMQ_SSL_VERIFY: 'verify_peer',
      RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT: 'true',
      RABBITMQ_SSL_DEPTH: '1',
    },
    files: TLS_FILES,
    texts: [STARTED],
    commands: [
      ['rabbitmqadmin declare queue name=out'],
      ['rabbitmqadmin --ssl --port=15671 --ssl-ca-cert-file=/etc/rabbitmq/ca_cert.pem list queues', /\| out /],
    ],
    url: 'amqps://guest:guest@HOST:5671',
  },
  { name: 'Node.js', environment: GUEST, texts: [STARTED], url: 'amqp://guest:guest@HOST', httpPort: 15672 },
  {
    name: 'Go',
    environment: { ...login('admin', 'secret'), ...GO_FILE },
    files: { 'rabbitmq-testcontainers.conf': 'default_user = admin\ndefault_pass = secret' },
    texts: [STARTED],
    url: 'amqp://admin:secret@HOST',
    httpPort: 15672,
  },
  {
    name: 'Go, with TLS',
    environment: { ...GUEST, ...GO_FILE },
    files: {
      ...TLS_FILES,
      'rabbitmq-testcontainers.conf': Object.entries({
        default_user: 'guest',
        default_pass: 'guest',
        'listeners.tcp': 'none',
        'listeners.ssl.default': 5671,
        'ssl_options.cacertfile': '/etc/rabbitmq/ca_cert.pem',
        'ssl_options.certfile': '/etc/rabbitmq/rabbitmq_cert.pem',
        'ssl_options.keyfile': '/etc/rabbitmq/rabbitmq_key.pem',
        'ssl_options.depth': 0,
        'ssl_options.verify': 'verify_peer',
        'ssl_options.fail_if_no_peer_cert': true,
      })
        .map((pair) => pair.join(' = '))
        .join('\n'),
    },
    texts: [STARTED, 'started TLS (SSL) listener on [::]:5671'],
    url: 'amqps://guest:guest@HOST:5671',
    httpPort: 15672,
  },
  { name: '.NET', environment: login('rabbitmq', 'rabbitmq'), texts: [STARTED], url: 'amqp://rabbitmq:rabbitmq@HOST' },
  {
    name: 'Python',
    environment: { ...GUEST, RABBITMQ_NODE_PORT: '5700' },
    texts: [],
    url: 'amqp://guest:guest@HOST:5700',
  },
];

let wires: NamespaceWires;
before(async () => {
  wires = await NamespaceWires.open(1);
});
after(() => wires.close());

for (const { name, environment, files = {}, texts, commands = [], url, httpPort } of MODULES) {
  test(`the image serves the module for ${name}`, async (t) => {
    const cleanUps: (() => unknown)[] = [];
    t.after(async () => {
      for (const cleanUp of cleanUps) await cleanUp();
    });
    const container = new Container({ after: (cleanUp: () => unknown) => cleanUps.push(cleanUp) });
    for (const [file, content] of Object.entries(files)) {
      writeFileSync(join(container.root, 'etc/rabbitmq', file), content, { mode: 0o644 });
    }
    const { address, launcher } = wires.placeOf(1);
    const mounts = { '/var/lib/warren': container.newVolume('/var/lib/warren') };
    const options = { environment, mounts, network: launcher };
    const child = container.start([], options, 'pipe');
    const ended = once(child, 'close');
    cleanUps.unshift(() => {
      child.kill('SIGKILL');
      return ended;
    });
    let log = '';
    child.stdout!.on('data', (part) => void (log += part)); // some modules read only this stream
    child.stderr!.pipe(process.stderr);

    await waitFor(() => child.exitCode !== null || texts.every((text) => log.includes(text)));
    assert.equal(child.exitCode, null, log);
    const target = url.replace('HOST', address);
    const tls = { ca: [authority.cert], servername: 'localhost' };
    const open = () => connect(target, { ...tls, cert: client.cert, key: client.key });
    const connection = await (texts.length > 0 ? open() : patiently(WAIT_MS_MAX, open));
    const channel = await connection.createConfirmChannel();
    const { queue } = await channel.assertQueue('', { exclusive: true });
    channel.sendToQueue(queue, Buffer.from('hello'));
    await channel.waitForConfirms();
    const message = await channel.get(queue, { noAck: true });
    await connection.close();
    assert.equal(message && String(message.content), 'hello');

    const { protocol, username, password } = new URL(target);
    if (protocol === 'amqps:') await assert.rejects(connect(target, tls), 'a client without a certificate is refused');
    if (httpPort !== undefined) {
      const headers = { authorization: `Basic ${btoa(`${username}:${password}`)}`, connection: 'close' };
      assert.equal((await fetch(`http://${address}:${httpPort}/api/overview`, { headers })).status, 200);
    }
    for (const [line, output] of commands) {
      const said = container.execute(line.split(' '), options);
      if (output !== undefined) assert.match(said, output);
    }
    for (const text of texts) assert.equal(log.split(text).length - 1, 1, text);
    assert.doesNotMatch(log, /RABBITMQ_\w+ has no effect/);
  });
}
