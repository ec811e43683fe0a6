/**
 * Goal: on every port, an exception before the login closes only its connection, and never hides a fault of the broker.
 *
 * Method: a real node runs with stranger-traps.ts. First, clients hold all conversations of test/fuzz/ports, and the broker
 * must not work for any of them before its login. Then each port gets names that make its code throw.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { validCases } from '../fuzz/ports/cases.ts';
import { conversationsOf, say } from '../fuzz/ports/conversations.ts';
import { OpenNode } from '../fuzz/ports/open-node.ts';
import { play } from '../fuzz/ports/play.ts';
import { eventually, waitFor } from '../support/wait-for.ts';

const skip = process.platform === 'linux' ? false : 'only Linux tells on which ports a process listens';

/** All that may run for strangers outside `asNode`: methods that only read, and timers that serve one socket. */
const FOR_STRANGERS = [
  /^(SharedClock\.\w+|LongSteps\.(nowMs|onBegin)|NotifiedView\.get)$/,
  // The sums of the memory of all sockets. They call no other code, and a violated invariant ends the node for a stranger too.
  /^(Claim\.add|Share\.(add|roomOf))$/,
  / of cluster\/transport\/peer\/(guarded-listener|stream)\.ts$/,
  / of node\/(http|plugins\/http-publish)\/connection\.ts$/,
  / of node\/.*\/(websocket-client|smtp-service)\.ts$/,
];

test('on every port, a bug before the login closes one connection, and after the login it ends the node', {
  skip,
}, async (t) => {
  const node = await OpenNode.start('member', {
    isFromSource: true,
    nodeFlags: ['--import', new URL('stranger-traps.ts', import.meta.url).href],
    environment: { WARREN_TEST_CHECKS: '0' },
  });
  t.after(() => node.stop());
  const portOf = (name: string) => node.ports.find((port) => port.name === name)!;
  const playAll = async (cases: ReturnType<typeof validCases>) => {
    for (let at = 0; at < cases.length; at += 48) {
      await Promise.all(cases.slice(at, at + 48).map((one) => play({ ...one, port: portOf(one.port).number })));
    }
  };

  await playAll(validCases(node.ports));
  await playAll(
    validCases(node.ports, conversationsOf({ user: 'guest', password: 'wrong' })).map((one) => ({
      ...one,
      validSteps: 0,
    })),
  );
  const done: readonly string[] = node.process.output.match(/(?<=^for a stranger: ).*/gm) ?? [];
  assert.ok(done.includes('SharedClock.monotonicMs'), node.process.output);
  assert.deepEqual(
    done.filter((work) => !FOR_STRANGERS.some((allowed) => allowed.test(work))),
    [],
  );

  // smtp-server catches what a command throws at once. For `serve` of a plugin, that is a way to close the connection.
  const pairs = node.ports
    .flatMap((port) => ['now', 'tick', 'timer', 'promise'].map((way) => ({ port, way })))
    .filter(({ port, way }) => way !== 'now' || !/smtp|sensor/.test(port.kinds[0]!));
  const trapped = pairs.flatMap(({ port, way }, index) =>
    port.kinds.map(
      (kind, at) =>
        validCases(
          [{ ...port, kinds: [kind] }],
          conversationsOf({ user: `trap-${way}-${index}${at}`, password: 'wrong' }),
        )[0]!,
    ),
  );
  // Each client waits until the node closes its connection.
  await playAll(trapped.map((one) => ({ ...one, steps: [...one.steps, say('', /no answer/)], validSteps: Infinity })));
  await eventually(trapped.length, async () =>
    Number(/^warren_connection_faults_total (\d+)/m.exec(await node.metrics())?.[1]),
  );
  assert.ok(await node.serves());
  assert.equal(node.process.output.match(/closed after an exception before its login/g)?.length, 1);

  const { number, opening } = portOf('stomp.listeners.tcp.1');
  const [login] = conversationsOf({ user: 'guest', password: 'guest' }).stomp.STOMP;
  const steps = [...opening, login!, say('SEND\ndestination:/topic/trap-now-1\n\n\0', /no answer/)];
  await play({ port: number, steps, validSteps: Infinity, disturbance: null });
  await waitFor(() => !node.process.isRunning);
  assert.equal(node.process.ending, 'code 1');
});
