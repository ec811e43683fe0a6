/** The tests of the queue that a link leaves on its source. The source can be Warren, an older release, or RabbitMQ. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import type { TestContext } from 'node:test';
import type { Finding } from '../../../node/admin/explain/finding-types.ts';
import { eventually } from '../../support/wait-for.ts';
import { numbers } from '../shovel/support.ts';
import { type Broker, NEWS, Site, type startBroker } from './support.ts';

type Downstream = Awaited<ReturnType<typeof startBroker>>;

/** Each creates, changes and removes a link from the exchange at `uri` to the queue `q` of `down`. */
export const LINKS = {
  shovel: {
    async set(down: Site, uri: string, state = 'running', keys: object = {}) {
      const source = { 'src-uri': uri, 'src-exchange': NEWS, 'src-exchange-key': '#' };
      await down.set('shovel', 's', { ...source, 'dest-uri': `amqp:///${down.vhost}`, 'dest-queue': 'q', ...keys });
      await eventually(state, async () => {
        const shovels: { name: string; state: string }[] = await down.api.ok('GET', `/api/shovels/${down.vhost}`);
        return shovels.find(({ name }) => name === 's')?.state.replace('terminated', 'error');
      });
    },
    remove: (down: Site) => down.api.ok('DELETE', `/api/parameters/shovel/${down.vhost}/s`),
  },
  federation: {
    async set(down: Site, uri: string, state = 'running', keys: object = {}) {
      await down.set('federation-upstream', 'up', { uri, ...keys });
      await down.setPolicy({ 'federation-upstream': 'up' });
      await down.untilLinks([[state]], 'status');
    },
    remove: (down: Site) => down.clearPolicy(),
  },
};

export async function queuesOf({ api, vhost }: Site): Promise<string[]> {
  return (await api.ok('GET', `/api/queues/${vhost}`)).map(({ name }: { name: string }) => name);
}

export const withWrongPassword = ({ uri }: Site): string => uri.replace('//', '//guest:wrong@');

/** Returns the states of the tasks that watch left queues. */
export async function watchesOf({ api, vhost }: Site): Promise<string[]> {
  const tasks: Record<string, string>[] = await api.ok('GET', '/api/tasks');
  return tasks.flatMap((task) => (task['kind'] === 'link-queue' && task['vhost'] === vhost ? task['state']! : []));
}

/** Waits until `explain cluster` has such a sentence about a left queue. */
export async function findingOf({ api, vhost }: Site, sentence: RegExp): Promise<Finding> {
  let found: Finding | undefined;
  await eventually(true, async () => {
    const findings: Finding[] = (await api.ok('GET', `/api/explain/cluster/${vhost}`)).findings;
    found = findings.find((it) => it.code === 'left-queue' && it.object?.vhost === vhost && sentence.test(it.sentence));
    return found !== undefined;
  });
  return found!;
}

/** Returns the arguments of a command in the evidence of a finding, as a shell reads them. */
export function commandOf({ evidence }: Finding, name: string): string[] {
  const line = evidence.find((it) => it.includes(`ctl ${name} `))?.replace(/^.*?ctl /, '');
  return execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    .trim()
    .split('\n');
}

/** Returns the tests by their titles. They can run at the same time. */
export function leftQueueTests(far: Broker, near: Downstream): [string, (t: TestContext) => Promise<void>][] {
  let count = 0;
  return Object.entries(LINKS).flatMap(([kind, link]) => {
    /** Returns the two ends of a link that has connected, and now cannot. */
    const interrupted = async (t: TestContext, keys: object = {}) => {
      const vhost = `left-${++count}`;
      const [up, down] = [await Site.open(t, far, vhost), await Site.open(t, near, vhost)];
      await down.bind('q', '#');
      await link.set(down, up.uri, 'running', keys);
      await link.set(down, withWrongPassword(up), 'error', keys);
      const [queue = ''] = await queuesOf(up);
      const length = async () => (await up.channel.checkQueue(queue)).messageCount;
      const bindings = () => up.api.ok('GET', `/api/exchanges/${vhost}/${NEWS}/bindings/source`);
      return { vhost, up, down, queue, length, bindings };
    };
    const tests: Record<string, (t: TestContext) => Promise<void>> = {
      async 'a link that returns within an hour gets its backlog, and the messages of its absence'(t) {
        const { up, down } = await interrupted(t);
        await link.set(down, up.uri);
        await link.remove(down);
        await eventually(['running'], () => watchesOf(down));
        await up.publish(numbers(190));
        await findingOf(down, /190 messages.* gets new messages/);
        await up.publish(numbers(200).slice(190));
        await link.set(down, up.uri);
        await down.expect('q', numbers(200));
        assert.deepEqual(await watchesOf(down), []);
      },
      async 'after an hour, the queue only keeps its messages, and the command of explain moves them'(t) {
        const { vhost, up, down, queue, length, bindings } = await interrupted(t);
        await up.publish(numbers(20));
        await link.remove(down);
        await near.anHourLater(vhost, [], bindings);
        await up.publish(['late']);
        const finding = await findingOf(down, /20 messages.* gets no new messages/);
        assert.equal(await length(), 20);
        assert.deepEqual(commandOf(finding, 'delete_queue'), ['delete_queue', '-p', vhost, queue]);
        const [, , place, component, name, value] = commandOf(finding, 'set_parameter');
        assert.equal(place, vhost);
        await down.set(component!, name!, JSON.parse(value!.replace('USER:PASSWORD', 'guest:guest')));
        await down.expect('q', numbers(20));
        const rest = async () => [await queuesOf(up), await up.leftovers(), await watchesOf(down)];
        await near.anHourLater(vhost, [[], [], []], rest);
      },
      async 'an empty quorum queue is deleted after an hour, even if the virtual host of its link is gone'(t) {
        const keys =
          kind === 'shovel' ? { 'src-queue-args': { 'x-queue-type': 'quorum' } } : { 'queue-type': 'quorum' };
        const { vhost, up, down } = await interrupted(t, keys);
        await down.api.ok('DELETE', `/api/vhosts/${vhost}`);
        await near.anHourLater(vhost, [[], []], async () => [await queuesOf(up), await watchesOf(down)]);
      },
      async 'a link keeps its bindings when its URI becomes another address of the same broker'(t) {
        const { vhost, up, down } = await interrupted(t);
        await up.publish(['a']);
        await link.set(down, up.uri.replace('127.0.0.1', 'localhost'));
        await down.expect('q', ['a']);
        await near.anHourLater(vhost, [], () => watchesOf(down));
        await up.publish(['b']);
        await down.expect('q', ['b']);
      },
      async 'a link that is back from a mistyped address has missed nothing'(t) {
        const { up, down } = await interrupted(t);
        await link.set(down, up.uri);
        await link.set(down, `${up.uri}-typo`, 'error');
        await up.publish(['a']);
        await findingOf(down, /1 message/);
        await link.set(down, up.uri);
        await down.expect('q', ['a']);
      },
    };
    return Object.entries(tests).map(([title, run]): [string, typeof run] => [`${kind}: ${title}`, run]);
  });
}
