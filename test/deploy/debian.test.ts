/**
 * Tests the Debian package. Its script builds it, and dpkg installs it on a temporary machine. There, the
 * node is started with the command of its systemd unit, used by warrenctl, and removed again; its data
 * remains. systemd itself does not run, so the syntax of the unit is checked, but not its restrictions.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { before, test } from 'node:test';
import { warrenVersion } from '../../node/base/version.ts';
import { parseRabbitmqConf } from '../../node/config/rabbitmq-conf.ts';
import { brokenLinks } from '../support/broken-links.ts';
import { resolveConfig } from '../support/config.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { isBuilt } from '../support/stomp/presence.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { Machine } from './support/machine.ts';

const scratch = temporaryFolder('debian-test');
const hasDpkg = spawnSync('dpkg-deb', ['--version']).status === 0;
const skip = hasDpkg ? false : 'needs dpkg-deb';
let unitText = '';
const alias = '/usr/lib/systemd/system/rabbitmq-server.service';
let file = '';

const dpkgDeb = (...words: readonly string[]): string => execFileSync('dpkg-deb', words, { encoding: 'utf8' });
/** Returns the values of a key in the unit, in order. */
const unit = (key: string): readonly string[] =>
  [...unitText.matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, value]) => value!);

before(() => {
  if (!hasDpkg) return;
  const script = join(repositoryRoot, 'deploy/debian/build.mjs');
  file = execFileSync(process.execPath, [script, '--to', scratch], { encoding: 'utf8' }).trim();
  dpkgDeb('--extract', file, join(scratch, 'files'));
  unitText = readFileSync(join(scratch, 'files/usr/lib/systemd/system/warren.service'), 'utf8');
});

test('the package contains its description, dependencies, programs, unit, configuration and documentation', {
  skip,
}, () => {
  assert.equal(dpkgDeb('--field', file, 'Package', 'Version'), `Package: warren\nVersion: ${warrenVersion}\n`);
  assert.match(dpkgDeb('--field', file, 'Depends'), /\bnodejs \(>= 26\.14\)/);
  const rows = dpkgDeb('--contents', file).trim().split('\n');
  assert.deepEqual(
    rows.filter((row) => !row.includes(' root/root ')),
    [],
  );
  const paths = rows.map((row) => row.split(/\s+/)[5]!);
  for (const path of [
    './etc/warren/warren.conf',
    './etc/warren/conf.d/',
    './usr/bin/warren',
    './usr/bin/warrenctl',
    './usr/lib/systemd/system/warren.service',
    './usr/lib/warren/node_modules/classic-level/LICENSE',
    './usr/share/doc/warren/copyright',
    './usr/share/doc/warren/docs/operating/deployment.md',
    './usr/lib/warren/dist/sbom.cdx.json',
    './usr/lib/warren/node_modules/fastify/package.json',
  ]) {
    assert.ok(paths.includes(path), `${path} is not in the package`);
  }
  assert.ok(unit('Documentation').every((place) => paths.includes(place.replace('file:', '.'))));
  assert.deepEqual(
    paths.filter((path) =>
      /^\.\/usr\/lib\/.*\/(test|bench|classic-level\/deps)\/|\.map$|\/(win32|darwin|android)/.test(path),
    ),
    [],
  );
});

test('the installed documentation has no broken link', { skip }, () => {
  assert.deepEqual(brokenLinks(join(scratch, 'files/usr/share/doc/warren')), []);
  const [path] = /\/usr\/share\/doc\S+\.md/.exec(readFileSync(join(scratch, 'files/etc/warren/warren.conf'), 'utf8'))!;
  assert.ok(existsSync(join(scratch, 'files', path)), path);
});

test('every dependency loads from the files of the package', { skip }, () => {
  const program = "for (const name in require('./package.json').dependencies) import(name)";
  execFileSync(process.execPath, ['--input-type=commonjs', '-e', program], {
    cwd: join(scratch, 'files/usr/lib/warren'),
  });
});

test('the included configuration is valid, and so are its commented examples', () => {
  const text = readFileSync(join(repositoryRoot, 'deploy/debian/warren.conf'), 'utf8');
  assert.deepEqual(parseRabbitmqConf(text, 'warren.conf'), { entries: [], problems: [] });
  const examples = parseRabbitmqConf(text.replace(/^# (?=\S+ = )/gm, ''), 'warren.conf');
  assert.equal(examples.entries.length, 11);
  assert.deepEqual(
    resolveConfig(
      examples.entries.filter(({ key }) => isBuilt(key)),
      examples.problems,
    ).warnings,
    [],
  );
});

test('the installed package starts a node with its unit; removing the package keeps the data', {
  skip: skip || Machine.isImpossible(),
}, (context) => {
  const machine = new Machine(context);
  const mounts = { '/tmp/package': dirname(file) };
  const environment = { DEBIAN_FRONTEND: 'noninteractive', LC_ALL: 'C' };
  const run = (script: string): string => machine.run(script, { mounts, environment });

  // The temporary machine is a copy of this system, which may have RabbitMQ.
  run(`rm -rf /usr/sbin/rabbitmq* /usr/bin/rabbitmq* /etc/rabbitmq ${alias}`);
  run(`dpkg --force-depends --install /tmp/package/${basename(file)}`);
  assert.equal(run('stat -c "%U %G %a" /var/lib/warren'), 'warren warren 750\n');
  assert.equal(
    run('readlink /etc/systemd/system/multi-user.target.wants/warren.service | xargs basename'),
    'warren.service\n',
  );
  assert.equal(run('if which systemd-analyze >/dev/null; then systemd-analyze verify warren.service 2>&1; fi'), '');

  assert.equal(run(`readlink ${alias}`), 'warren.service\n');

  run(`mkdir -p /etc/rabbitmq/conf.d; cd /etc
    printf 'default_vhost = of-rabbitmq\\ndefault_user = overridden\\n' >rabbitmq/rabbitmq.conf
    echo 'default_permissions.read = ^of-the-folder' >rabbitmq/conf.d/10.conf
    echo '[].' >rabbitmq/enabled_plugins
    echo 'default_user = of-warren' >>warren/warren.conf`);
  run(`cd /tmp; npm pack --silent /usr/share/doc/warren/examples/plugins/prefix-exchange
    npm install --silent --offline --prefix /opt/warren/plugins ./prefix-exchange-1.0.0.tgz`);
  run('rabbitmq-plugins set --offline rabbitmq_event_exchange prefix-exchange');
  const [user] = unit('User');
  const said = run(`
    install -d -o ${user} /run/${unit('RuntimeDirectory')[0]}
    setpriv --reuid ${user} --regid ${unit('Group')[0]} --clear-groups env ${unit('Environment').join(' ')} \\
      WARREN_JOIN_PORT= ${unit('ExecStart')[0]} --port 0 2>/tmp/log &
    export MAINPID=$!
    ${unit('ExecStartPost')[0]}
    rabbitmq-plugins list -e
    rabbitmqctl -q add_vhost shop
    warrenctl -q list_vhosts --no-table-headers
    warrenctl -q list_permissions -p of-rabbitmq
    kill $MAINPID
    wait $MAINPID
    echo "ended with $?"`);
  assert.match(said, /^Warren \S+ serves as rabbit@/m);
  assert.match(said, /^\[E\*\] rabbitmq_event_exchange/m);
  assert.match(said, /^\[E\*\] prefix-exchange +1\.0\.0$/m);
  assert.match(said, /^shop$/m);
  assert.match(said, /^ended with 0$/m);
  assert.match(said, /^of-warren\t.*\^of-the-folder$/m);
  assert.equal(run('cat /etc/rabbitmq/enabled_plugins'), "['prefix-exchange',rabbitmq_event_exchange].\n");

  // A node that root starts runs with the user and the environment variables of the service.
  const detached = run(`printf 'RABBITMQ_NODENAME="other"\\nWARREN_JOIN_PORT=\\n' >/etc/default/warren
    rabbitmq-server -detached --port 127.0.0.1:0 --ready-file /tmp/ready >/dev/null
    until [ -e /tmp/ready ]; do sleep 0.1; done
    find /var/lib/warren ! -user warren; cat /var/lib/warren/node-name`);
  assert.match(detached, /^other@\S+\n$/);

  // With a wrong configuration, the start of the service must fail.
  assert.throws(() => run(`export MAINPID=$(sh -c 'echo $$'); ${unit('ExecStartPost')[0]}`));

  run('dpkg --purge warren');
  run(`test ! -L ${alias}`);
  assert.equal(run('ls /usr/bin/warren /usr/bin/rabbitmq* /usr/lib/warren /etc/warren 2>/dev/null || true'), '');
  assert.ok(run('ls /var/lib/warren').includes('messages'));
});

test('beside RabbitMQ, the package leaves its programs, unit and configuration alone', {
  skip: skip || Machine.isImpossible(),
}, (context) => {
  const said = new Machine(context).run(
    `for path in /usr/sbin/rabbitmqctl /usr/sbin/rabbitmq-server ${alias}; do rm -f $path; echo foreign >$path; done
    mkdir -p /etc/rabbitmq; echo '[].' >/etc/rabbitmq/enabled_plugins
    dpkg --force-depends --install /tmp/package/${basename(file)} >/dev/null
    test ! -e /usr/bin/rabbitmq-server
    warrenctl plugins set --offline rabbitmq_tracing >/dev/null
    dpkg --purge warren >/dev/null
    cat ${alias} /etc/rabbitmq/enabled_plugins`,
    { mounts: { '/tmp/package': dirname(file) } },
  );
  assert.equal(said, 'foreign\n[].\n');
});
