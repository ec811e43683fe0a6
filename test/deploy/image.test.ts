/**
 * Tests the container image without a container engine. The instructions of the Dockerfile run on temporary
 * machines. The result is started with the restrictions of the strictest engine: an unprivileged user and a
 * read-only system with one volume. Messages must pass, and the node must stop normally.
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { buildImage } from './support/image.ts';
import { Machine } from './support/machine.ts';

const installedBytesMax = 8_000_000;

test('an image built from the checkout works for an unprivileged user on a read-only system', {
  skip: Machine.isImpossible(),
}, (context) => {
  const scratch = mkdtempSync(join(tmpdir(), 'warren-volume-'));
  context.after(() => rmSync(scratch, { recursive: true, force: true }));
  const volume = join(scratch, 'volume');
  const configuration = join(scratch, 'configuration');
  mkdirSync(volume);
  mkdirSync(join(configuration, 'conf.d'), { recursive: true });
  writeFileSync(join(configuration, 'rabbitmq.conf'), 'default_user = of-the-file\ndefault_vhost = shop\n');
  writeFileSync(join(configuration, 'conf.d/10.conf'), 'default_user = of-the-folder\n');
  writeFileSync(join(configuration, 'enabled_plugins'), '[].\n');

  const {
    machine,
    entrypoint,
    user,
    folder,
    environment,
    volume: place,
  } = buildImage(context, repositoryRoot, 'deploy/docker/Dockerfile');
  assert.ok(user > 0, 'not root');
  const installed = Number(machine.run('du -sb /usr/lib/warren').split('\t')[0]);
  assert.ok(installed < installedBytesMax, `${installed} bytes, at most ${installedBytesMax}`);
  // A derived image enables plugins. The path is given because the base system may have RabbitMQ's own tools.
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
  assert.doesNotMatch(said, /can be written to/);
  assert.match(said, /^ended with 0$/m);
  assert.equal(statSync(volume).uid, user);
  assert.ok(readdirSync(volume).includes('messages'), 'what it keeps is in the volume');
});
