/**
 * Tests single containers of the image: with the restrictions of the strictest engine, with the volumes of RabbitMQ's
 * image, and as the base of another image.
 */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { buildah, Container, IMAGE, volumeOf } from './container.ts';

const installedBytesMax = 15_500_000;
const container = new Container({ after });

/** Runs a script with an empty /tmp. */
function run(script: string, mounts: Readonly<Record<string, string>>, user = 1000): string {
  return container.run(script, { user, mounts: { '/tmp': volumeOf(user), ...mounts } });
}

const START = `docker-entrypoint.sh rabbitmq-server -detached --ready-file /tmp/ready 2>&1
  until [ -e /tmp/ready ]; do sleep 0.1; done`;

test('the image works for an unprivileged user on a read-only system', () => {
  const volume = container.newVolume('/var/lib/warren');
  const configuration = volumeOf(0);
  mkdirSync(join(configuration, 'conf.d'));
  writeFileSync(join(configuration, 'rabbitmq.conf'), 'default_user = of-the-file\ndefault_vhost = shop\n');
  writeFileSync(join(configuration, 'conf.d/10.conf'), 'default_user = of-the-folder\n');
  writeFileSync(join(configuration, 'enabled_plugins'), '[].\n');

  assert.equal(container.run('id -u; node --print "parseInt(process.versions.node)"'), '1000\n26\n');
  assert.deepEqual([container.defaultCommand, container.volumes], [['start-warren'], ['/var/lib/warren']]);
  const installed = Number(container.run('du -sb /usr/lib/warren').split('\t')[0]);
  assert.ok(installed < installedBytesMax, `${installed} bytes, at most ${installedBytesMax}`);
  const said = container.run(
    `start-warren --ready-file ready.json 2>log &
    until [ -e ready.json ]; do kill -0 $! || { cat log; exit 1; }; sleep 0.1; done
    rabbitmq-plugins enable rabbitmq_event_exchange
    rabbitmq-plugins list --offline -E
    rabbitmqctl -q list_permissions -p shop --no-table-headers
    warren perf --uri "amqp://of-the-folder:secret@127.0.0.1/shop" --count 100 --durable --persistent --confirm 10 --quiet
    if touch /tmp/x 2>/dev/null; then echo 'the system can be written to'; fi
    cat log
    kill $!
    wait $!
    echo "ended with $?"`,
    {
      isRestricted: true,
      mounts: { '/var/lib/warren': volume, '/etc/rabbitmq': configuration },
      environment: { RABBITMQ_DEFAULT_PASS: 'secret', RABBITMQ_ERLANG_COOKIE: 'of the environment' },
    },
  );
  assert.match(said, /^of-the-folder\t\.\*\t\.\*\t\.\*$/m);
  assert.match(said, /^\[E \] rabbitmq_event_exchange/m);
  assert.ok(readdirSync(volume).includes('enabled_plugins.override'));
  assert.match(said, / 0 lost, 0 repeated/);
  assert.doesNotMatch(said, /can be written to|guest can log in/);
  assert.match(said, /^ended with 0$/m);
  assert.equal(statSync(volume).uid, 1000);
  assert.ok(readdirSync(volume).includes('messages'), 'what it keeps is in the volume');
});

test('the node uses jemalloc and its background thread, unless LD_PRELOAD is empty', () => {
  const script = `${START}; cd /proc/$(node --print 'JSON.parse(fs.readFileSync("/tmp/ready")).pid'); cat maps task/*/comm`;
  for (const [prefix, expected] of [
    ['', true],
    ['export LD_PRELOAD=; ', false],
  ] as const) {
    const said = run(prefix + script, { '/var/lib/warren': volumeOf(1000) });
    assert.deepEqual([said.includes('/libjemalloc.so.2'), /^jemalloc_bg_thd$/m.test(said)], [expected, expected]);
  }
});

test('any user can write a log file to /var/log/rabbitmq', () => {
  const said = container.run(`${START}; rabbitmqctl stop; cat /var/log/rabbitmq/node.log`, {
    user: '12345',
    mounts: { '/var/lib/warren': container.newVolume('/var/lib/warren'), '/tmp': container.newVolume('/tmp') },
    environment: { RABBITMQ_LOGS: '/var/log/rabbitmq/node.log' },
  });
  assert.match(said, /Server startup complete/);
});

for (const [user, path, data] of [
  ['12345', '/var/lib/warren', '/var/lib/warren'],
  ['12345:12345', '/var/lib/rabbitmq', '/var/lib/rabbitmq/warren'],
  ['rabbitmq', '/var/lib/warren', '/var/lib/warren'],
] as const) {
  test(`--user ${user} starts with a new volume at ${path}, whose data other users can't read`, () => {
    const mounts = { '/var/lib/warren': container.newVolume('/var/lib/warren'), [path]: container.newVolume(path) };
    const said = container.run(
      `${START}; rabbitmq-plugins enable rabbitmq_shovel; rabbitmqadmin declare queue name=kept; rabbitmqctl stop`,
      { user, mounts: { ...mounts, '/tmp': container.newVolume('/tmp') } },
    );
    assert.match(said, /^queue declared$/m);

    const stranger = { user: 23456, mounts };
    const readable = container.run(`cd ${data} 2>/dev/null || exit 0; find . -readable -type f || true`, stranger);
    assert.doesNotMatch(readable, /cookie|messages|raft/);
    const refusal = container.run('start-warren 2>&1 || echo "ended with $?"', stranger);
    assert.match(refusal, new RegExp(`chown -R 23456:23456 ${data}\n.*\nended with 1`));
  });
}

test("RabbitMQ's volume is refused until the printed command has run, and its files stay untouched", () => {
  const volume = volumeOf(999);
  writeFileSync(join(volume, '.erlang.cookie'), 'of RabbitMQ', { mode: 0o400 });
  const mounts = { '/var/lib/rabbitmq': volume };
  const refusal = run('start-warren 2>&1 || echo "ended with $?"', mounts);
  assert.match(refusal, /chown -R 1000:1000 \/var\/lib\/rabbitmq\/warren\n.*\nended with 1/);
  run(`start-warren sh -c '${refusal.split('\n')[1]}'`, mounts, 0);

  assert.match(run(`${START}; rabbitmqctl add_vhost kept`, mounts), /guest can log in from other hosts/);
  assert.match(run(`${START}; rabbitmqctl list_vhosts`, mounts), /^kept$/m);
  assert.deepEqual(readdirSync(volume).sort(), ['.erlang.cookie', 'warren']);
  assert.deepEqual([statSync(volume).uid, statSync(join(volume, '.erlang.cookie')).uid], [999, 0]);
});

test('a derived image has a plugin of a third party, and a private file of the user rabbitmq in conf.d', (context) => {
  const file = join(temporaryFolder('derived'), 'Dockerfile');
  writeFileSync(
    file,
    `FROM ${IMAGE}
    COPY prefix-exchange /opt/warren/plugins/prefix-exchange
    RUN rabbitmq-plugins set --offline prefix-exchange
    USER root
    RUN cd /etc/rabbitmq/conf.d && umask 077 && echo 'default_vhost = shop' >20.conf && chown rabbitmq:rabbitmq 20.conf
    USER rabbitmq`,
  );
  buildah('build', '--pull-never', '--tag=derived', `--file=${file}`, join(repositoryRoot, 'examples/plugins'));
  const derived = new Container(context, 'derived');
  assert.equal(derived.run('cat /etc/rabbitmq/enabled_plugins'), "['prefix-exchange'].\n");
  const said = derived.run(`${START}; rabbitmq-plugins list -E; rabbitmqctl list_vhosts`);
  assert.match(said, /^shop$/m);
  assert.match(said, /^\[E\*\] prefix-exchange 1\.0\.0$/m);
});

test('existing data and the mounts determine the data directory and the cookie', () => {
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

test('guest is accepted from other hosts only with a data directory that this image has created', () => {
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
