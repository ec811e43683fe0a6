/** The queue of a link outlives a change of that link. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { eventually } from '../../support/wait-for.ts';
import { numbers } from '../shovel/support.ts';
import { commandOf, findingOf, LINKS, leftQueueTests, queuesOf, watchesOf, withWrongPassword } from './left-queues.ts';
import { NEWS, Site, startBroker } from './support.ts';

const { shovel, federation } = LINKS;
const far = await startBroker({ after }, 'far');

async function pair(t: TestContext, vhost: string, upstream = far) {
  const near = await startBroker(t, 'near');
  const [up, down] = [await Site.open(t, upstream, vhost), await Site.open(t, near, vhost)];
  await down.bind('q', '#');
  return { near, up, down };
}

test('the queue that a link leaves', { concurrency: true }, async (suite) => {
  const tests: Record<string, (t: TestContext) => Promise<void>> = {
    ...Object.fromEntries(leftQueueTests(far, await startBroker(suite, 'shared'))),

    async 'an unrelated policy with a higher priority costs no message'(t) {
      const { up, down } = await pair(t, 'policy');
      await federation.set(down, up.uri);
      await federation.set(down, withWrongPassword(up), 'error');
      await up.publish(numbers(190));
      await down.set('federation-upstream', 'up', { uri: up.uri, 'prefetch-count': 1 });
      const definition = { 'alternate-exchange': 'amq.fanout' };
      await down.api.ok('PUT', '/api/policies/policy/other', { pattern: NEWS, priority: 1, definition });
      await down.untilLinks([]);
      await eventually(['running'], () => watchesOf(down));
      await up.publish(numbers(200).slice(190));
      await down.api.ok('DELETE', '/api/policies/policy/other');
      const bodies = new Set<string>();
      await down.channel.consume('q', (it) => bodies.add(String(it?.content)), { noAck: true });
      await eventually(200, () => bodies.size);
    },

    async 'the backlog of an exchange that is declared again waits for its first binding'(t) {
      const { up, down } = await pair(t, 'replaced');
      await federation.set(down, up.uri);
      await up.untilBound(['#']);
      await federation.set(down, withWrongPassword(up), 'error');
      await up.publish(numbers(20));
      await down.channel.deleteExchange(NEWS);
      await down.channel.assertExchange(NEWS, 'topic');
      await federation.set(down, up.uri);
      const [queue = ''] = await queuesOf(up);
      assert.equal((await up.channel.checkQueue(queue)).messageCount, 20);
      await down.bind('q', '#');
      await down.expect('q', numbers(20));
    },

    async 'the queue at the former URI of an upstream stops growing, and is forgotten when it is deleted'(t) {
      const { near, up, down } = await pair(t, 'uri');
      await federation.set(down, up.uri);
      await federation.set(down, withWrongPassword(up), 'error');
      await up.publish(numbers(190));
      const next = await Site.open(t, far, 'uri-next');
      await federation.set(down, next.uri);
      await near.anHourLater('uri', [], () => up.api.ok('GET', `/api/exchanges/uri/${NEWS}/bindings/source`));
      const finding = await findingOf(down, /'federation: news -> near' at amqp:.*\/uri .*190 messages.* no new/);
      await up.channel.deleteQueue(commandOf(finding, 'delete_queue').at(-1)!);
      await eventually([], () => watchesOf(down));
      await next.publish(['a']);
      await down.expect('q', ['a']);
    },

    async 'a shovel that is created again with another key keeps its backlog, but not its former binding'(t) {
      const { up, down } = await pair(t, 'key');
      await shovel.set(down, up.uri, 'running', { 'src-exchange-key': 'old' });
      await shovel.remove(down);
      await eventually(['running'], () => watchesOf(down));
      await up.publish(['old']);
      await shovel.set(down, up.uri, 'running', { 'src-exchange-key': 'new' });
      await up.publish(['old', 'new']);
      await down.expect('q', ['old', 'new']);
    },

    async 'a shovel that has moved its number of messages deletes its queue at once'(t) {
      const { up, down } = await pair(t, 'sample');
      await shovel.set(down, up.uri, 'running', { 'src-delete-after': 2 });
      await up.publish(numbers(5));
      await down.expect('q', numbers(2));
      await eventually([[], []], async () => [await queuesOf(up), await watchesOf(down)]);
    },

    async 'explain queue names a left queue of this cluster'(t) {
      const { near, down } = await pair(t, 'local');
      const other = await Site.open(t, near, 'source');
      await federation.set(down, 'amqp:///source');
      await federation.remove(down);
      await eventually(['running'], () => watchesOf(down));
      await other.publish(['a']);
      const [, , , queue = ''] = commandOf(await findingOf(down, /in this cluster/), 'delete_queue');
      const { findings } = await down.api.ok('GET', `/api/explain/queue/source/${encodeURIComponent(queue)}`);
      assert.match(findings[0].sentence, /no consumers\. Its link has ended/);
      assert.match(findings[0].advice, /explain cluster/);
    },

    async 'a queue on a broker that is gone is reported without credentials, until an operator forgets it'(t) {
      const gone = await startBroker(t, 'gone');
      const { up, down } = await pair(t, 'gone', gone);
      await federation.set(down, up.uri.replace('//', '//guest:guest@'));
      await gone.node.stop();
      await federation.remove(down);
      await down.api.ok('DELETE', '/api/parameters/federation-upstream/gone/up');
      const finding = await findingOf(down, /cannot be checked/);
      const lists = await Promise.all(
        ['definitions', 'parameters', 'tasks'].map((it) => down.api.ok('GET', `/api/${it}`)),
      );
      assert.doesNotMatch(JSON.stringify([finding, lists]), /guest:guest/);
      const [operation, id] = commandOf(finding, 'forget_link_queue');
      assert.equal((await down.api.request('POST', `/api/operations/${operation}`, { id: 'id' })).status, 404);
      await down.api.ok('POST', `/api/operations/${operation}`, { id });
      await eventually([], () => watchesOf(down));
    },

    async 'explain names the queue of a link whose virtual host was deleted'(t) {
      const { up, down } = await pair(t, 'orphan');
      await federation.set(down, up.uri);
      await down.api.ok('DELETE', '/api/vhosts/orphan');
      await eventually(['running'], () => watchesOf(down));
      await up.publish(['a']);
      await eventually(true, async () =>
        /has 1 message/.test((await down.api.request('GET', '/api/explain/cluster')).text),
      );
    },

    async 'with resource-cleanup-mode never, the queue is left alone'(t) {
      const { up, down } = await pair(t, 'never');
      await federation.set(down, up.uri);
      await federation.set(down, withWrongPassword(up), 'error'); // so that only the new link can be running
      await federation.set(down, up.uri, 'running', { 'resource-cleanup-mode': 'never' });
      await federation.remove(down);
      await down.untilLinks([]);
      assert.deepEqual(await watchesOf(down), []);
    },
  };
  await Promise.all(Object.entries(tests).map(([title, run]) => suite.test(title, run)));
});
