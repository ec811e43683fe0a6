/**
 * Tests the container image without a container engine. The instructions of the Dockerfile run on temporary
 * machines. The result is started with the restrictions of the strictest engine: an unprivileged user and a
 * read-only system with one volume. Messages must pass, and the node must stop normally.
 */
import assert from 'node:assert/strict';
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { buildImage, type Image } from './support/image.ts';
import { Machine } from './support/machine.ts';

const installedBytesMax = 15_500_000;
const skip = Machine.isImpossible();
const cleanUps: (() => void)[] = [];
let built: Image | null = null;

after(() => {
  for (const cleanUp of cleanUps) cleanUp();
});

function image(): Image {
  built ??= buildImage({ after: (cleanUp) => cleanUps.push(cleanUp) }, repositoryRoot, 'deploy/docker/Dockerfile');
  // The base system may have RabbitMQ's own tools in sbin.
  const PATH = '/usr/local/bin:/usr/bin:/usr/sbin';
  return { ...built, environment: { ...built.environment, PATH, WARREN_JOIN_PORT: '' } };
}

/** Runs a script in a new container. */
function run(script: string, mounts: Readonly<Record<string, string>>, user: number | null = image().user): string {
  const { machine, environment } = image();
  const container = new Machine({ after: (cleanUp) => cleanUps.push(cleanUp) }, machine);
  return container.run(script, {
    user,
    mounts,
    environment: { ...environment, RABBITMQ_ENABLED_PLUGINS_FILE: '/dev/null' },
  });
}

function volumeOf(user: number): string {
  const folder = temporaryFolder('volume');
  chownSync(folder, user, user);
  chmodSync(folder, 0o755);
  return folder;
}

const START = `docker-entrypoint.sh rabbitmq-server -detached --port 127.0.0.1:0 --ready-file /tmp/ready 2>&1
  until [ -e /tmp/ready ]; do sleep 0.1; done`;

test('an image built from the checkout works for an unprivileged user on a read-only system', {
  skip,
}, () => {
  const scratch = temporaryFolder('volume');
  const volume = join(scratch, 'volume');
  const configuration = join(scratch, 'configuration');
  mkdirSync(volume);
  mkdirSync(join(configuration, 'conf.d'), { recursive: true });
  writeFileSync(join(configuration, 'rabbitmq.conf'), 'default_user = of-the-file\ndefault_vhost = shop\n');
  writeFileSync(join(configuration, 'conf.d/10.conf'), 'default_user = of-the-folder\n');
  writeFileSync(join(configuration, 'enabled_plugins'), '[].\n');

  const { machine, entrypoint, user, folder, environment, volume: place } = image();
  assert.ok(user > 0, 'not root');
  const installed = Number(machine.run('du -sb /usr/lib/warren').split('\t')[0]);
  assert.ok(installed < installedBytesMax, `${installed} bytes, at most ${installedBytesMax}`);
  // A derived image enables plugins.
  const derived =
    '/usr/bin/rabbitmq-plugins set --offline rabbitmq_tracing >/dev/null; cat /etc/rabbitmq/enabled_plugins';
  assert.equal(machine.run(derived, { user, environment }), '[rabbitmq_tracing].\n');
  // As Docker does, a new volume starts with the files that the image has in its place.
  machine.run(
    `cp -a ${place}/. /tmp/volume; chown --reference=${place} /tmp/volume; chmod --reference=${place} /tmp/volume`,
    {
      mounts: { '/tmp/volume': volume },
    },
  );
  const said = machine.run(
    `${entrypoint.join(' ')} --port 0 --ready-file ready.json 2>log &
    until [ -e ready.json ]; do kill -0 $! || { cat log; exit 1; }; sleep 0.1; done
    /usr/bin/rabbitmq-plugins enable rabbitmq_event_exchange
    /usr/bin/rabbitmq-plugins list --offline -E
    /usr/bin/rabbitmqctl -q list_permissions -p shop --no-table-headers
    port=$(node -p 'JSON.parse(fs.readFileSync("ready.json")).ports.amqp')
    warren perf --uri "amqp://of-the-folder:secret@127.0.0.1:$port/shop" --count 100 --durable --persistent --confirm 10 --quiet
    if touch /tmp/x 2>/dev/null; then echo 'the system can be written to'; fi
    cat log
    kill $!
    wait $!
    echo "ended with $?"`,
    {
      user,
      folder,
      isReadOnly: true,
      mounts: { [place]: volume, '/etc/rabbitmq': configuration },
      environment: { ...environment, RABBITMQ_DEFAULT_PASS: 'secret', RABBITMQ_ERLANG_COOKIE: 'of the environment' },
    },
  );
  assert.match(said, /^of-the-folder\t\.\*\t\.\*\t\.\*$/m);
  assert.match(said, /^\[E \] rabbitmq_event_exchange/m);
  assert.ok(readdirSync(volume).includes('enabled_plugins.override'));
  assert.match(said, / 0 lost, 0 repeated/);
  assert.doesNotMatch(said, /can be written to|guest can log in/);
  assert.match(said, /^ended with 0$/m);
  assert.equal(statSync(volume).uid, user);
  assert.ok(readdirSync(volume).includes('messages'), 'what it keeps is in the volume');
});

test("RabbitMQ's volume is refused until the printed command has run, and its files stay untouched", { skip }, () => {
  const volume = volumeOf(999);
  writeFileSync(join(volume, '.erlang.cookie'), 'of RabbitMQ', { mode: 0o400 });
  const mounts = { '/var/lib/rabbitmq': volume };
  const refusal = run('start-warren --port 127.0.0.1:0 2>&1 || echo "ended with $?"', mounts);
  assert.match(refusal, /chown -R 1000:1000 \/var\/lib\/rabbitmq\/warren\n.*\nended with 1/);
  run(`start-warren sh -c '${refusal.split('\n')[1]}'`, mounts, null);

  assert.match(run(`${START}; rabbitmqctl add_vhost kept`, mounts), /guest can log in from other hosts/);
  assert.match(run(`${START}; rabbitmqctl list_vhosts`, mounts), /^kept$/m);
  assert.deepEqual(readdirSync(volume).sort(), ['.erlang.cookie', 'warren']);
  assert.deepEqual([statSync(volume).uid, statSync(join(volume, '.erlang.cookie')).uid], [999, 0]);
});

test('a derived image has a plugin of a third party', { skip }, (context) => {
  const { machine, user, environment } = image();
  const derived = new Machine(context, machine);
  const mounts = { '/tmp/context': join(repositoryRoot, 'examples/plugins') };
  derived.run('mkdir -p /opt/warren/plugins; cp -r /tmp/context/prefix-exchange /opt/warren/plugins', { mounts });
  derived.run('rabbitmq-plugins set --offline prefix-exchange', { user, environment });
  const said = derived.run(`${START}; rabbitmq-plugins list -E`, { user, environment });
  assert.match(said, /^\[E\*\] prefix-exchange 1\.0\.0$/m);
});

test('existing data and the mounts determine the data directory and the cookie', { skip }, () => {
  const [empty, used, withCookie] = [volumeOf(1000), volumeOf(1000), volumeOf(1000)];
  mkdirSync(join(used, 'lock'));
  run('umask 077; echo shared >/tmp/volume/.erlang.cookie', { '/tmp/volume': withCookie });
  for (const [mounts, expected] of [
    [{}, '/var/lib/warren'],
    [{ '/var/lib/warren': used, '/var/lib/rabbitmq': empty }, '/var/lib/warren'],
    [{ '/var/lib/warren': empty, '/var/lib/rabbitmq': withCookie }, '/var/lib/rabbitmq/warren shared'],
    [{ '/var/lib/rabbitmq/mnesia': empty }, '/var/lib/rabbitmq/mnesia/warren'],
  ] as const) {
    const script = '. /usr/lib/warren/environment.sh; echo $data $(printenv RABBITMQ_ERLANG_COOKIE)';
    assert.equal(run(script, mounts), `${expected}\n`);
  }
});

test('guest is accepted from other hosts only with a data directory that this image has created', { skip }, () => {
  // This warren prints the variable, and does not start a node.
  const fake = `printf '#!/bin/sh\\nprintenv WARREN_REMOTE_GUEST' >/tmp/warren; chmod +x /tmp/warren; PATH=/tmp:$PATH`;
  for (const [script, expected] of [
    ['start-warren; mkdir raft; start-warren', 'true true'],
    ['mkdir raft; start-warren; start-warren', 'false false'],
    ['mkdir raft; WARREN_REMOTE_GUEST=true start-warren; start-warren --ephemeral; start-warren', 'true true false'],
    ['WARREN_REMOTE_GUEST=false start-warren; mkdir raft; start-warren', 'false false'],
    ['mkdir -p old/raft; start-warren --data-dir old; start-warren --data-dir=old', 'false false'],
    ['start-warren --data-dir "a b"; mkdir -p "a b/raft"; start-warren "--data-dir=a b"', 'true true'],
  ]) {
    const said = run(`${fake}; cd /var/lib/warren; ${script}`, { '/var/lib/warren': volumeOf(1000) });
    assert.equal(said.trim().replaceAll('\n', ' '), expected, script);
  }
});
