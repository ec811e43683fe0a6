/**
 * Goal: confirmed messages survive the replacement of a container, wherever its volume is mounted. Method: the entry point
 * runs in two containers that share only that volume. These tests run on the imitated image and on the real one.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chmodSync, chownSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryFolder } from '../../support/temporary-folder.ts';

type Texts = Readonly<Record<string, string>>;
/** Runs a script as the user of the image, in a new container with its own network. */
export type RunContainer = (script: string, options: { readonly mounts: Texts; readonly environment: Texts }) => string;

interface Setup {
  readonly volume: string;
  readonly dataDir: string;
  readonly environment?: Texts;
  /** The files in /etc/rabbitmq. */
  readonly files?: Texts;
  readonly words?: string;
}

const NODE = '/var/lib/rabbitmq/mnesia/rabbit@mq';
const SETUPS: Readonly<Record<string, Setup>> = {
  RABBITMQ_MNESIA_BASE: { volume: '/data', dataDir: '/data/warren', environment: { RABBITMQ_MNESIA_BASE: '/data/' } },
  'MNESIA_DIR in rabbitmq-env.conf': {
    volume: '/my data',
    dataDir: '/my data/one/warren',
    files: { 'rabbitmq-env.conf': 'MNESIA_DIR="/my data/one"\n' },
  },
  'warren.data_dir in a file': {
    volume: '/data',
    dataDir: '/data/mq',
    environment: { DISK: '/data' },
    files: { 'rabbitmq.conf': 'warren.data_dir = $(DISK)/mq\n' },
  },
  'warren.data_dir as an argument': { volume: '/data', dataDir: '/data', words: '--set warren.data_dir=/data' },
};

const PUBLISH =
  'warren perf --queue-prefix kept --preload 100 --no-drain --keep --durable --persistent --confirm 10 --quiet';
const COUNT = 'rabbitmqctl -q list_queues name messages';
/** This option makes every start of Node.js fail. */
const QUICK_PROBE = 'until NODE_OPTIONS=--unknown warrenctl -q ping; do [ $((tries += 1)) -lt 5 ]; done';

/** Starts the node, and waits for the line on standard output for which Testcontainers waits. */
const start = (words = ''): string => `tries=0
  docker-entrypoint.sh rabbitmq-server ${words} >/var/log/rabbitmq/out 2>/var/log/rabbitmq/err &
  until grep -qs 'Server startup complete' /var/log/rabbitmq/*; do
    kill -0 $! || { cat /var/log/rabbitmq/* >&2; exit 1; }
    sleep 0.05
  done
  grep 'Server startup complete' /var/log/rabbitmq/out
  cat /var/log/rabbitmq/*`;

/** @param isComplete false defines only the first test */
export function testVolumes(runContainer: RunContainer, isComplete: boolean, skip: string | false = false): void {
  const run = (script: string, mounts: Texts, environment: Texts = {}): string => {
    const anonymous = { '/var/lib/warren': newVolume(), '/var/log/rabbitmq': newVolume() };
    return runContainer(script, { mounts: { ...anonymous, ...mounts }, environment });
  };

  const setups = {
    "a volume at the node's folder": { volume: NODE, dataDir: `${NODE}/warren` },
    ...(isComplete && SETUPS),
  };
  for (const [name, { volume, dataDir, environment, files, words }] of Object.entries<Setup>(setups)) {
    test(`with ${name}, the next container has the messages, and its tools find the node`, { skip }, () => {
      const kept = newVolume();
      const mounts = { [volume]: kept, '/etc/rabbitmq': newVolume(files) };
      run(`${start(words)}; ${PUBLISH}`, mounts, environment);
      execFileSync('chmod', ['-R', 'g+rwX', kept]); // as the kubelet does for fsGroup
      const said = run(`${start(words)}; ${QUICK_PROBE}; ${COUNT}`, mounts, environment);
      assert.match(said, /^kept0\t100$/m);
      assert.ok(said.includes(`data in ${dataDir},`), said);
      assert.doesNotMatch(said, /is not used|has no effect/);
    });
  }
  if (!isComplete) return;

  test('data in /var/lib/warren is used with a warning, until it is moved to the volume', { skip }, () => {
    const mounts = { '/var/lib/warren': newVolume(), [NODE]: newVolume() };
    run(`${start('--data-dir /var/lib/warren')}; ${PUBLISH}`, mounts);
    assert.match(run(`${start()}; ${COUNT}`, mounts), /rabbit@mq\/warren is not used.*^kept0\t100$/ms);
    const refusal = run(`cp -a /var/lib/warren ${NODE}/; start-warren 2>&1 || echo "ended with $?"`, mounts);
    assert.match(refusal, /^warren: .* each contain the data of a node.*\nended with 1\n$/);
    assert.match(run(`${start()}; ${COUNT}`, { [NODE]: mounts[NODE] }), /^kept0\t100$/m);
  });

  test('warrenctl finds the node if only its data volume is writable', { skip }, () => {
    const mounts = { '/var/lib/warren': newVolume({}, 0), [NODE]: newVolume() };
    assert.match(run(`${start()}; rabbitmqctl status`, mounts), /Node data directory: \S+rabbit@mq\/warren/);
  });

  test('a container does not start with a data volume that it cannot use', { skip }, () => {
    const foreign = newVolume({}, 999);
    execFileSync('sh', ['-c', 'mkdir raft && chmod 700 .'], { cwd: foreign });
    for (const [mounts, expected] of [
      [{ [`${NODE}/quorum`]: newVolume() }, /not in the volume at \S+quorum/],
      [{ [NODE]: newVolume({}, 0) }, /chown -R 1000:1000 \S+rabbit@mq\/warren\n/],
      [{ [NODE]: foreign }, /chmod a\+x \S+rabbit@mq\n/],
      [{ '/var/lib/warren': foreign, [NODE]: newVolume() }, /chown -R 1000:1000 \/var\/lib\/warren\n/],
    ] as const) {
      const said = run('start-warren 2>&1 || echo "ended with $?"', mounts);
      assert.match(said, expected);
      assert.match(said, /^ended with 1$/m);
    }
  });
}

function newVolume(files: Texts = {}, owner = 1000): string {
  const folder = temporaryFolder('volume');
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  chownSync(folder, owner, owner);
  chmodSync(folder, 0o755);
  return folder;
}
