/** Finds out which of the first messages of a queue would be lost if a get rejected them. */

import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import { Slices } from '../../base/slices.ts';
import { count, names } from '../../base/words.ts';
import { notFound } from '../../broker/base/names.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import { endsUnbound, isPassedOver } from '../../broker/topology/forwarding-rule.ts';
import type { Vhost } from '../../broker/topology/vhost.ts';
import type { Actor } from '../actor.ts';
import { messageWith } from '../explain/explain-operations.ts';
import { walkDeadLetter } from '../explain/route/dead-letter-walk.ts';
import { storingSteps } from '../explain/route/route-walk.ts';
import type { RouteWalk } from '../explain/walk-types.ts';
import { propertiesOf } from '../messages/content.ts';
import { checkGet, GET_COUNT_MAX } from '../messages/getter.ts';
import { ALL_MESSAGES } from '../messages/message-operations.ts';
import type { MessageService } from '../messages/message-service.ts';
import { firstWithoutRoom, type Sized } from '../messages/target-room.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import { NAMES_MAX, named, previewOf, problem, warning } from './outcome.ts';
import type { Preview } from './preview.ts';

/** Delayed and blocked messages are passed over, but only for so many pages. */
const PAGES_MAX = 100;

export async function previewRejection(
  objects: ObjectOperations,
  messages: MessageService,
  actor: Actor,
  { queue, count: countMax }: { readonly queue: string; readonly count: number },
): Promise<Preview> {
  const request = { queue, selection: ALL_MESSAGES, from: null, offset: 0, count: GET_COUNT_MAX, bodyBytesMax: 0 };
  const slices = new Slices();
  const unrouted: string[] = [];
  /** The unrouted ones that the bindings decline. */
  let passedCount = 0;
  const byTarget = new Map<LiveQueue, Sized[]>();
  const isDown = new Map<LiveQueue, boolean>();
  let [examined, pages] = [0, 0];
  let cursor: string | null = null;
  const vhost = objects.parts.broker.topology.vhosts.get(actor.vhost);
  const source = objects.parts.finder.find(actor.vhost, queue);
  // The source has room for its own dead letters, and those for a queue that is down wait.
  const mayRefuse = (target: LiveQueue): boolean =>
    target !== source &&
    target.settings.overflow !== 'drop-head' &&
    !isDown.getOrInsertComputed(target, () => target.status().state === 'down');
  do {
    const page = await messages.peek(actor, { ...request, cursor });
    if (vhost === undefined || source === null) throw notFound('queue', queue, actor.vhost);
    checkGet(source);
    const ready = page.messages
      .filter(({ dueAtMs, isBlocked }) => !dueAtMs && !isBlocked)
      .slice(0, countMax - examined);
    for (const message of ready) {
      const { routingKey, extraRoutingKeys: keys } = message;
      const headers = { ...plainTable(propertiesOf(message).headers ?? []), ...(keys && { BCC: keys }) };
      const dead = walkDeadLetter(vhost, source.settings, { routingKey, headers }, messageWith);
      if (dead === null || storingSteps(dead.walk).length === 0) {
        const letter = {
          message,
          queues: dead?.walk.queues.flatMap((name) => vhost.queues.get(name)?.queue ?? []) ?? [],
        };
        if (!dead?.walk.queues.length) {
          unrouted.push(dead?.routingKey ?? '');
          if (dead !== null && isDeclined(vhost, source, dead.walk)) passedCount++;
        } else if (letter.queues.every(mayRefuse))
          for (const target of letter.queues) byTarget.getOrInsert(target, []).push(letter);
      }
      await slices.pause();
    }
    examined += ready.length;
    cursor = page.next;
  } while (cursor !== null && examined < countMax && ++pages < PAGES_MAX);
  const { deadLetterExchange: exchange, deadLetterStrategy: strategy, groups } = source.settings;
  const isDropping = exchange === null || strategy === 'at-most-once';
  const why =
    exchange === null
      ? 'the queue has no dead-letter exchange'
      : vhost.exchanges.has(exchange)
        ? `exchange '${exchange}' has no queue for ${named([...new Set(unrouted)], 'routing key')}`
        : `exchange '${exchange}' does not exist`;
  const refused = await refusedLetters(byTarget, objects);
  const full = [...new Set(refused.flatMap(({ queues }) => queues.map(({ definition }) => definition.name)))];
  const declinedCount = strategy === null ? passedCount : 0;
  const whyFull =
    full.length === 1 ? `queue '${full[0]}' is full` : `${full.length} queues are full: ${names(full, NAMES_MAX)}`;
  const causes = [
    { length: unrouted.length - declinedCount, why, isLost: isDropping },
    { length: declinedCount, why, isLost: true },
    { length: refused.length, why: whyFull, isLost: isDropping },
  ].filter(({ length }) => length > 0);
  const failed = unrouted.length + refused.length;
  const wait = strategy === null ? 'wait while there is room' : 'wait';
  const [which, will] = groups === null ? ['next', 'will'] : ['first', 'would'];
  const effects = [
    ...causes.map(({ length, why, isLost }) => {
      const [fate, code, verb] = isLost ? [problem, 'unroutable', 'be lost'] : [warning, 'waits', wait];
      return fate(code, `${count(length, 'message')} ${will} ${verb}, because ${why}.`);
    }),
    groups !== null &&
      examined > 0 &&
      problem('unknown', 'The queue has groups, so it is unknown which messages a get takes.'),
    pages === PAGES_MAX && problem('unknown', 'Further messages were not checked.'),
  ];
  const summary = `${examined - failed} of the ${which} ${count(examined, 'message')} ${will} reach a queue as dead letters.`;
  return previewOf(
    { summary, effects, dropped_messages: isDropping ? failed : declinedCount },
    { slices, survey: objects.survey() },
  );
}

function isDeclined(vhost: Vhost, { settings }: LiveQueue, { steps }: RouteWalk): boolean {
  const reached = steps.flatMap(({ exchange }) => vhost.exchanges.get(exchange) ?? []);
  const isUnbound = reached.length === 0 || endsUnbound(vhost, reached);
  return isPassedOver({ hasOwnKey: settings.deadLetterRoutingKey === null, isUnbound });
}

/** Returns the dead letters for which none of their queues has room. */
async function refusedLetters(byTarget: ReadonlyMap<LiveQueue, Sized[]>, objects: ObjectOperations): Promise<Sized[]> {
  const refusals = new Map<Sized, number>();
  for (const [target, letters] of byTarget) {
    const copies = letters.map(({ message }) => ({ message, queues: [target] }));
    const full = await firstWithoutRoom(copies, () => objects.survey());
    for (const letter of letters.slice(full?.index ?? Infinity)) refusals.set(letter, (refusals.get(letter) ?? 0) + 1);
  }
  return [...refusals].flatMap(([letter, count]) => (count === letter.queues.length ? [letter] : []));
}
