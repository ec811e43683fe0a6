/**
 * Ansible's community.rabbitmq modules and Puppet's RabbitMQ module configure a node through `rabbitmqctl`,
 * `rabbitmq-plugins` and the HTTP API. A second run must find everything as the first one left it.
 */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { longTest } from '../support/case-count.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { Program, PYTHON } from './program.ts';

const TOOLS = ['rabbitmqctl', 'rabbitmq-plugins', 'rabbitmq-diagnostics', 'rabbitmq-upgrade'];

/** Starts a node. Returns a folder for files, and an environment in which RabbitMQ's tool names reach that node. */
async function start(context: TestContext) {
  const folder = temporaryFolder('provisioning');
  const [dataDir, tools] = [join(folder, 'data'), join(folder, 'tools')];
  const node = await WarrenProcess.start({
    dataDir,
    settings: { 'management.tcp.port': '0', 'prometheus.tcp.port': '0' },
    environment: { RABBITMQ_NODENAME: 'rabbit@localhost' },
  });
  context.after(() => node.stop());
  mkdirSync(tools);
  for (const name of TOOLS) {
    const line = `exec '${join(repositoryRoot, 'bin', name)}' "$@" --data-dir '${dataDir}'`;
    writeFileSync(join(tools, name), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  }
  const environment = { PATH: `${tools}:${process.env['PATH']}`, HOME: folder, LC_ALL: 'C.UTF-8' };
  const run = async (command: string, ...args: string[]) =>
    (await new Program(context, command, args, { environment }).finish()).join('\n');
  return { folder, run };
}

test("Ansible's modules change nothing in their second run", async (context) => {
  const { folder, run } = await start(context);
  const status = await run(join(folder, 'tools/rabbitmqctl'), 'status');
  const http = { login_port: /port: (\d+), protocol: http,/.exec(status)![1], login_host: '127.0.0.1' };
  const node = 'rabbit@localhost';
  const changes = {
    plugin: { names: 'rabbitmq_event_exchange,rabbitmq_shovel,rabbitmq_peer_discovery_aws', new_only: true },
    vhost: { name: 'shop', node },
    vhost_limits: { vhost: 'shop', max_queues: 10, max_connections: -1, node },
    user: { user: 'ana', password: 's3cret', tags: 'monitoring', vhost: 'shop', read_priv: '^a\\.', node },
    user_limits: { user: 'ana', max_connections: 5, max_channels: 50, node },
    policy: { name: 'ha', vhost: 'shop', pattern: '^orders', tags: { 'ha-mode': 'all' }, node },
    parameter: { component: 'vhost-limits', name: 'limits', value: '{"max-queues":-1}', node },
    global_parameter: { name: 'cluster_name', value: '"shop"', node },
    exchange: { name: 'events', type: 'topic', ...http },
    queue: { name: 'orders', message_ttl: 60_000, ...http },
    binding: { name: 'events', destination: 'orders', type: 'queue', routing_key: 'order.#', ...http },
    upgrade: { action: 'drain', node },
  };
  const modules = { ...changes, feature_flag: { name: 'quorum_queue', node } };
  const tasks = Object.entries(modules).map(([name, fields]) => ({ [`community.rabbitmq.rabbitmq_${name}`]: fields }));
  const playbook = join(folder, 'playbook.yml');
  const vars = { ansible_python_interpreter: PYTHON, ansible_pipelining: true };
  writeFileSync(
    playbook,
    JSON.stringify([{ hosts: 'localhost', connection: 'local', gather_facts: false, vars, tasks }]),
  );
  // Ansible refuses the non-blocking pipes that Node.js gives to a child.
  const play = () => run('sh', '-c', 'ansible-playbook "$0" </dev/null 2>&1 | cat', playbook);
  assert.match(await play(), new RegExp(`changed=${Object.keys(changes).length} .*failed=0`));
  assert.match(await play(), new RegExp(`ok=${tasks.length} +changed=0 .*failed=0`));
});

const manifest = (password: string): string => `
  rabbitmq_plugin { ['rabbitmq_event_exchange', 'rabbitmq_shovel', 'rabbitmq_peer_discovery_aws']: ensure => present }
  rabbitmq_vhost { 'shop': ensure => present }
  rabbitmq_user { 'ana': password => '${password}', admin => true, tags => ['monitoring'] }
  rabbitmq_user_permissions { 'ana@shop': configure_permission => '^a\\.', read_permission => '.*', write_permission => '' }
  rabbitmq_policy { 'ha@shop': pattern => '^orders', priority => 1, definition => { 'ha-mode' => 'exactly', 'ha-params' => '2' } }
  rabbitmq_parameter { 'limits@shop': component_name => 'vhost-limits', value => { 'max-queues' => '10' } }
`;

longTest(
  "Puppet's module changes nothing in its second run, and then only a password that differs",
  async (context) => {
    const { folder, run } = await start(context);
    // With stored facts, Puppet does not examine the machine or ask the metadata services of clouds.
    mkdirSync(join(folder, 'facts'));
    writeFileSync(join(folder, 'facts/test.json'), JSON.stringify({ name: 'test', values: {} }));
    const facts = ['--facts_terminus=json', '--certname=test', '--client_datadir', folder];
    const apply = async (password: string): Promise<string[]> => {
      const options = [...facts, '--color=false', '--vardir', folder, '--modulepath', '/usr/share/puppet/modules'];
      const output = await run('sh', '-c', 'puppet apply "$@" 2>&1 | cat', 'sh', ...options, '-e', manifest(password));
      assert.doesNotMatch(output, /^Error/m);
      return [...output.matchAll(/^Notice: \/Stage\[main\]\/Main\/(\S+):/gm)].map(([, changed]) => changed!);
    };
    assert.equal((await apply('winter')).length, 8);
    assert.deepEqual(await apply('winter'), []);
    assert.deepEqual(await apply('summer'), ['Rabbitmq_user[ana]/password']);
  },
);
