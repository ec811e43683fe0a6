/** Generates the frames of an AMQP 1.0 client. A few queues are reused, so a client finds messages of earlier ones. */
import { composite } from '../../../../proto/amqp10/composites.ts';
import { encodeValues } from '../../../../proto/amqp10/value-writer.ts';
import { Descriptor, described, pairsOf, typed, type Value } from '../../../../proto/amqp10/values.ts';
import type { Random } from '../../../fuzz/core/random.ts';
import {
  attach,
  begin,
  disposition,
  flow,
  frame,
  handshake,
  list,
  message,
  onChannel,
  transfer,
} from '../../../proto/amqp10/client-frames.ts';
import { decode, randomRheaValue, rheaEncode } from '../../../proto/amqp10/oracle.ts';

export const FRAME_SIZES = [512, 65_536];

export const NUMBERS = [0, 1, 2, 5, 255, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1];
const QUEUES = ['a', 'b', 'c'];
const ADDRESSES = ['/queues/a', '/queues/%', '/amq/queue/b', '/exchanges/amq.topic/k', '/topic/k', '/queue', null];
const PATHS = [
  '/queues/a',
  '/queues/b',
  '/queues/a/messages',
  '/exchanges/x',
  '/bindings',
  '/bindings?src=x&dstq=a&key=',
  '/auth/tokens',
];
/** The handles of the links that every conversation begins with. */
const [SENDER, RECEIVER] = [0, 1];

export function randomValue(random: Random): Value {
  return decode(rheaEncode(randomRheaValue(random, 2)));
}

/** Returns protocol headers and frames. All are well-formed, but the broker refuses some. */
export function conversation(random: Random, stepCount: number): Buffer[] {
  const queue = random.pick(QUEUES);
  let [lastHandle, lastId] = [RECEIVER, -1];
  const links = () => [
    attach('sender', SENDER, queue, {
      target: composite('target', { address: queue, durable: queue === 'a' ? 2 : 0 }),
    }),
    attach('receiver', RECEIVER, `/queues/${queue}`, { sndSettleMode: random.below(3) }),
    flow(RECEIVER, random.pick(NUMBERS)),
  ];
  const publish = (handle = SENDER) => transfers(random, handle, ++lastId);
  const settle = () => [disposition(random.below(2), random.pick([1, 5, 2 ** 30]), outcome(random), !random.oneIn(3))];
  const steps: readonly (() => Buffer[])[] = [
    publish,
    publish,
    settle,
    settle,
    () => [flow(RECEIVER, random.pick(NUMBERS), { isDrain: random.oneIn(2), isEcho: random.oneIn(2) })],
    () => [frame(list('flow', 0, random.pick(NUMBERS), 0, 100))],
    () => [attach('sender', ++lastHandle, random.pick(ADDRESSES)), ...publish(lastHandle)],
    () => [attach('receiver', ++lastHandle, random.pick(ADDRESSES)), flow(lastHandle, 3)],
    () => [dynamicReceiver(random, ++lastHandle), flow(lastHandle, 3, { isDrain: random.oneIn(2) })],
    () => management(random, ++lastHandle, ++lastHandle, ++lastId),
    () => [frame(list('detach', SENDER, true)), frame(list('detach', RECEIVER, random.oneIn(2))), ...links()],
    () => [frame(list('end')), begin(), ...links()],
    () => [begin(), ...links(), ...publish(), frame(list('end'))].map((each) => onChannel(1, each)),
    () => [frame()],
  ];
  return [
    ...handshake({ vhost: 'fuzz', maxFrameSize: random.pick(FRAME_SIZES) }),
    begin(random.pick(NUMBERS)),
    ...links(),
    ...Array.from({ length: stepCount }, () => random.pick(steps)()).flat(),
    ...(random.oneIn(3) ? [] : [frame(list('close'))]),
  ];
}

function transfers(random: Random, handle: number, id: number): Buffer[] {
  const sections = [
    list('header', random.oneIn(2), null, random.pick([null, ...NUMBERS])),
    described(Descriptor['message-annotations'], typed('map', pairsOf('symbol', { 'x-a': randomValue(random) }))),
    composite('properties', { to: random.pick(ADDRESSES), subject: 'a', replyTo: random.pick(ADDRESSES) }),
  ];
  const payload = message(Buffer.alloc(random.pick([0, 5, 1100])), ...sections.filter(() => random.oneIn(2)));
  if (!random.oneIn(3)) return [transfer(handle, id, payload, { isSettled: random.oneIn(3) })];
  const cut = random.below(payload.length);
  return [
    transfer(handle, id, payload.subarray(0, cut), { hasMore: true }),
    transfer(handle, id, payload.subarray(cut), { isAborted: random.oneIn(3) }),
  ];
}

function outcome(random: Random): Value {
  if (!random.oneIn(3)) return list(random.pick(['accepted', 'released', 'rejected'] as const));
  return list(
    'modified',
    random.oneIn(2),
    random.oneIn(3),
    typed('map', pairsOf('symbol', { 'x-a': randomValue(random) })),
  );
}

function dynamicReceiver(random: Random, handle: number): Buffer {
  const capabilities = [random.pick(['temporary-queue', 'rabbitmq:volatile-queue'])];
  const source = composite('source', { dynamic: true, expiryPolicy: 'link-detach', capabilities });
  return attach('receiver', handle, null, { source, sndSettleMode: 1 });
}

function management(random: Random, sender: number, receiver: number, id: number): Buffer[] {
  const pair = {
    name: `pair-${sender}`,
    sndSettleMode: 1,
    source: composite('source', { address: '/management' }),
    target: composite('target', { address: '/management' }),
    properties: pairsOf('symbol', { paired: typed('boolean', true) }),
  };
  const subject = random.pick(['GET', 'PUT', 'PUT', 'POST', 'DELETE']);
  const args = pairsOf('string', { 'x-queue-type': typed('string', 'quorum'), 'x-max-length': randomValue(random) });
  const fields = typed('map', pairsOf('string', { arguments: typed('map', [random.pick(args)]) }));
  const request = encodeValues(
    composite('properties', { messageId: typed('ulong', 1n), subject, to: random.pick(PATHS), replyTo: '$me' }),
    described(Descriptor['amqp-value'], random.pick([null, fields, randomValue(random)])),
  );
  return [
    attach('sender', sender, null, pair),
    attach('receiver', receiver, null, pair),
    flow(receiver, random.below(4)),
    transfer(sender, id, request, { isSettled: true }),
  ];
}
