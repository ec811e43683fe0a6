/** An operation that a plugin declares once, used through warrenctl, the HTTP API and gRPC of a real node. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { callOperation, OPERATION_MS_MAX, RESULT_BYTES_MAX } from '../../../node/admin/declared/call.ts';
import { LinkFault } from '../../../node/cli/admin-link.ts';
import { silentLog } from '../../../node/logging/log.ts';
import type { LogFields, Operation, Plugin } from '../../../node/plugin-api/index.ts';
import { operationMistake } from '../../../node/plugin-host/operation-checks.ts';
import { builtInPlugins } from '../../../node/wiring/built-in-plugins.ts';
import { controlOf } from '../../cli/support/real-node.ts';
import { run } from '../../cli/support/run-line.ts';
import { userWithTag } from '../../plugins/management/administration/steps.ts';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const ECHO: Operation = {
  name: 'echo',
  summary: 'Returns its input',
  tag: 'monitoring',
  isChange: false,
  fields: {
    vhost: { type: 'vhost' },
    queue: { type: 'string', isRequired: true, summary: 'The name of a queue' },
    page_size: { type: 'integer', default: 10, min: 1, max: 99 },
    all: { type: 'boolean' },
    wait: { type: 'boolean', default: true },
    filter: { type: 'json' },
  },
  run: (input) => input,
};

const RESULTS: Readonly<Record<string, Operation['run']>> = {
  nothing: () => {},
  lines: () => ['a\x1b', 2],
  rows: async () => [{ a: 1 }, { a: 2, b: ['x'] }],
  refusal: (_input, { refuse }) => refuse('not today'),
  fault: () => Promise.reject(Object.assign(new Error('planted secret'), { statusCode: 418 })),
  bigint: () => 1n,
  large: () => 'x'.repeat(RESULT_BYTES_MAX),
};

const ACT: Operation = {
  name: 'act',
  summary: 'Ends as it is told',
  tag: 'administrator',
  isChange: true,
  fields: { result: { type: 'string', isRequired: true, isAudited: true }, token: { type: 'string' } },
  run: (input, call) => RESULTS[String(input['result'])]?.(input, call),
};

function pluginWith(name: string, operations: readonly Operation[]): Plugin {
  const start: Plugin['start'] = (host) => {
    for (const operation of operations) host.operation(operation);
  };
  return { name, api: 1, start };
}

async function start(context: TestContext, others: readonly Plugin[] = []) {
  const dataDir = temporaryFolder('operations');
  const logged: string[] = [];
  const write = (text: string, fields: LogFields = {}): void =>
    void logged.push([text, ...Object.values(fields)].join(' '));
  const log = { ...silentLog, info: write, warn: write, error: write };
  const { node, api } = await startApiNode(context, {
    dataDir,
    admin: true,
    log,
    plugins: [pluginWith('sample', [ECHO, ACT]), ...others],
  });
  return { api, logged, control: controlOf(node.ports.admin, join(dataDir, '.erlang.cookie')) };
}

test('warrenctl learns arguments, options and help from the node, and prints the result in every format', async (context) => {
  const { control } = await start(context);
  const cases: readonly (readonly [line: string, code: number, output: RegExp])[] = [
    [
      'list_operations',
      0,
      /^name\tsummary\n(.*\n)*echo\tReturns its input\nact\tEnds as it is told\n((migration_|standby_|\w*_stream).*\n)*$/,
    ],
    ['echo q', 0, /^vhost\tqueue\tpage_size\tall\twait\tfilter\n\/\tq\t10\tfalse\ttrue\t\n$/],
    [
      '--formatter json echo --all q --page-size 7 --wait false --filter {"a":[1]}',
      0,
      /^{"vhost":"\/","queue":"q","page_size":7,"all":true,"wait":false,"filter":{"a":\[1\]}}\n$/,
    ],
    [
      'help echo',
      0,
      /echo \[--vhost <vhost>\] <queue> \[--page-size <integer>\] \[--all\].*The name of a queue.*default: 10/s,
    ],
    ['echo --help', 0, /Returns its input/],
    ['echo', 64, /not enough arguments/],
    ['echo q --page-size 100', 64, /page_size: expected a whole number from 1 up to 99/],
    ['echo q --filter {', 64, /filter: not_json/],
    ['echo q --nope', 64, /Invalid options for this command:\n--nope/],
    ['echo q -p gone', 65, /Virtual host 'gone' does not exist/],
    ['ecko', 64, /Did you mean 'echo'/],
    ['act nothing', 0, /^$/],
    ['act lines', 0, /^a\\033\n2\n$/],
    ['act rows --formatter csv', 0, /^"a","b"\n"1",""\n"2","\[x\]"\n$/],
    ['act refusal', 69, /^Error:\nnot today\n$/],
    ['act fault', 70, /^Error:\nthe node failed at this, see its log\n$/],
    ['act bigint', 70, /see its log/],
    ['act large', 69, /the result of act has 1048578 bytes, expected at most 1048576/],
  ];
  for (const [line, code, output] of cases) {
    const outcome = await control(line);
    assert.match(outcome.out + outcome.err, output, line);
    assert.equal(outcome.code, code, line);
  }
});

test('the HTTP API checks tag, virtual host and fields, and describes the operation', async (context) => {
  const { api } = await start(context);
  await api.ok('PUT', '/api/vhosts/team');
  for (const tag of ['management', 'monitoring']) await userWithTag(api, tag);
  const cases: readonly (readonly [user: string, request: string, body: unknown, status: number, text: RegExp])[] = [
    ['monitoring', 'GET echo/%2F?queue=q&page_size=2&all=true', undefined, 200, /"page_size":2,"all":true/],
    ['monitoring', 'GET echo/%2F?queue=q&vhost=team', undefined, 200, /"vhost":"\/"/],
    ['monitoring', 'GET echo/team?queue=q', undefined, 401, /not authorised to access virtual host/],
    ['monitoring', 'GET echo?queue=q&vhost=team', undefined, 400, /expected GET \/api\/operations\/echo\/:vhost/],
    ['management', 'GET echo/%2F?queue=q', undefined, 401, /Not monitor user/],
    ['monitoring', 'POST act', { result: 'rows' }, 401, /Not administrator user/],
    ['guest', 'GET act?result=rows', undefined, 400, /expected POST/],
    ['guest', 'GET echo/gone?queue=q', undefined, 404, /Not Found/],
    ['guest', 'GET nope', undefined, 404, /Not Found/],
    ['guest', 'GET echo/%2F', undefined, 400, /queue: missing, expected a string/],
    ['guest', 'GET echo/%2F?queue=q&all=1', undefined, 400, /all: expected true or false/],
    ['guest', 'POST act', { result: 1 }, 400, /result: expected a string/],
    ['guest', 'POST act', '{"result":"rows","__proto__":1}', 400, /__proto__: unknown field, expected result, token/],
    ['guest', 'POST act', { result: 'fault' }, 500, /its log says more/],
    ['guest', 'POST act', { result: 'refusal' }, 400, /not today/],
    ['guest', 'POST act', { result: 'nothing' }, 204, /^$/],
  ];
  for (const [user, request, body, status, text] of cases) {
    const [method = '', path] = request.split(' ');
    const response = await (user === 'guest' ? api : api.as(user, 'pw')).request(
      method,
      `/api/operations/${path}`,
      body,
    );
    assert.match(response.text, text, request);
    assert.equal(response.status, status, request);
  }
  const { paths } = await api.ok('GET', '/api/openapi.json');
  const { requestBody, 'x-user-tag': tag } = paths['/api/operations/act'].post;
  assert.deepEqual([tag, requestBody.content['application/json'].schema.required], ['administrator', ['result']]);
  assert.equal(paths['/api/operations/echo/{vhost}'].get.summary, 'Returns its input.');
  assert.equal(paths['/api/operations/list_operations'].get.parameters.length, 1, 'it has no parameters of lists');
});

test('the audit log has only the chosen fields of a plugin, and the log has the text of a fault', async (context) => {
  const { api, control, logged } = await start(context);
  await control('echo q');
  await control('act fault --token hidden');
  await api.ok('POST', '/api/operations/act', { result: 'nothing', token: 'hidden' });
  const audit = logged.filter((line) => line.includes('audit'));
  assert.equal(audit.length, 2);
  assert.match(audit[0]!, / act result=fault internal error$/);
  assert.match(audit[1]!, / POST \/api\/operations\/act result=nothing ok$/);
  assert.match(logged.join(), /the operation act failed: planted secret/);
  assert.doesNotMatch(logged.join(), /hidden/);
});

test('the audit log names the object of an operation, also if it is refused', async (context) => {
  const { api, control, logged } = await start(context);
  await api.ok('PUT', '/api/queues/%2F/orders', {});
  await control('pause_queue orders');
  await api.ok('POST', '/api/operations/resume_queue/%2F', { queue: 'orders', vhost: 'ignored' });
  await api.request('POST', '/api/operations/retry_delayed/%2F', { queue: 'gone', unknown: 'hidden' });
  await control('disable_vhost_deletion_protection /');
  await control('delete_super_stream invoices');
  const actions = logged.filter((line) => line.includes('audit')).map((line) => line.replace(/^.*? (grpc|http) /, ''));
  assert.deepEqual(actions.slice(1, -1), [
    'pause_queue vhost=/ queue=orders ok',
    'POST /api/operations/resume_queue/%2F queue=orders ok',
    'POST /api/operations/retry_delayed/%2F queue=gone status 400',
    'disable_vhost_deletion_protection name=/ ok',
  ]);
  assert.match(actions.at(-1)!, /^delete_super_stream vhost=\/ name=invoices /);
});

test('a call that does not end is refused after its time limit, and its signal is aborted', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] });
  const signals: AbortSignal[] = [];
  const hanging: Operation = { ...ACT, run: (_input, { signal }) => new Promise(() => signals.push(signal)) };
  const call = callOperation(
    hanging,
    {},
    { records: { get: () => null, rows: () => [] }, changes: () => assert.fail() },
  );
  context.mock.timers.tick(OPERATION_MS_MAX);
  await assert.rejects(call, /act did not end within 30000 ms/);
  assert.equal(signals[0]?.aborted, true);
});

test('an invalid declaration or a taken name fails the plugin, and only running plugins have operations', async (context) => {
  const cases: readonly (readonly [changes: object, reason: RegExp])[] = [
    [{ name: 'list_queues' }, /already has a command/],
    [{ name: 'list_traces' }, /already has a command/],
    [{ name: 'help' }, /already has a command/],
    [{ name: 'act' }, /already declared/],
    [{ name: '../users' }, /name: expected/],
    [{ tag: undefined }, /tag: expected one of/],
    [{ isChange: undefined }, /isChange: expected/],
    [{ fields: { a: { type: 'date' } } }, /field a: expected one of the types/],
    [{ fields: { a: { type: 'integer', default: 'x' } } }, /default: expected a whole number/],
    [{ fields: { a: { type: 'string', summary: 1 } } }, /field a: summary: expected text/],
    [{ fields: { timeout: { type: 'integer' } } }, /own meaning for --timeout/],
    [{ fields: { vhost: { type: 'string', isRequired: true } } }, /expected the type vhost/],
  ];
  const plugins = cases.map(([changes], index) =>
    pluginWith(`wrong_${index}`, [
      { ...ECHO, name: `good_${index}` },
      { ...ECHO, name: 'other', ...changes },
    ]),
  );
  const { control, logged } = await start(context, plugins);
  for (const [index, [, reason]] of cases.entries()) {
    assert.match(logged.find((line) => line.includes(`plugin wrong_${index} has failed`)) ?? '', reason);
  }
  assert.match(
    (await control('list_operations -s')).out,
    /^((?!good_).*\n)*echo\t.*\nact\t.*\n((migration_|standby_|\w*_stream).*\n)*$/,
  );
  await control('plugins disable sample');
  assert.equal((await control('echo q')).code, 64);
  await control('plugins enable sample');
  assert.equal((await control('echo q')).code, 0);
});

test('the operations of built-in plugins pass the checks for third parties', async (context) => {
  const { api } = await startApiNode(context);
  const operations: Operation[] = await api.ok('GET', '/api/operations/list_operations?verbose=true');
  assert.notEqual(operations.length, 0);
  for (const operation of operations) {
    assert.equal(await operationMistake({ ...operation, run() {} }, builtInPlugins), null, operation.name);
  }
});

test('an unknown command says that the node could not be asked for the commands of its plugins', async () => {
  const { code, err } = await run(['echo', '--nope'], { fault: new LinkFault('unreachable', 'no node answers') });
  assert.match(err, /Command 'echo' not found.*plugins.*no node answers/s);
  assert.equal(code, 64);
});
