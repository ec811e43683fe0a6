/**
 * Explains where a message goes, through which bindings, and why it does not reach a queue. Pure.
 */

import type { BindingDefinition } from '../../../../cluster/metadata/definitions.ts';
import { count, names } from '../../../base/words.ts';
import { describeBinding, TAKEOVER_ADVICE } from '../../../broker/topology/suspensions.ts';
import { nearest } from '../../../config/did-you-mean.ts';
import { type Explanation, explanationOf, type Finding, note, problem, warning } from '../finding.ts';
import { addBinding } from '../fixes.ts';
import type { ClosedQueue, RouteStep, RouteWalk } from '../walk-types.ts';
import { alternateMissing } from './explain-exchange.ts';
import { describeNear, type NearBinding } from './near-binding.ts';
import { storingSteps } from './route-walk.ts';

const SEPARATION_ADVICE =
  'To share these keys, write the name instead of {username} in one of the two topic permissions.';

/** A binding that leads to the queue that the user expected. */
export interface ExpectedBinding {
  readonly exchange: string;
  readonly exchangeType: string;
  readonly routingKey: string;
  /** Why the headers of the message do not match it. Only a headers exchange compares them. */
  readonly headerMisses: readonly string[];
}

export interface RouteState {
  readonly vhost: string;
  readonly exchange: string;
  readonly routingKey: string;
  readonly isInternal: boolean;
  readonly walk: RouteWalk;
  /** Describes the bindings of a headers exchange that are nearest to a match. It is empty for other types. */
  nearestHeaderBindings(exchange: string): readonly string[];
  readonly closedQueues: readonly ClosedQueue[];
  /** The findings about the tasks for which the message is stored. */
  readonly ofTasks: readonly Finding[];
  /** Binding keys of the exchange, for suggestions. */
  readonly knownKeys: readonly string[];
  /** A binding of the exchange that nearly matches the routing key. */
  readonly near: NearBinding | null;
  readonly expected: {
    readonly queue: string;
    readonly exists: boolean;
    readonly bindings: readonly ExpectedBinding[];
  } | null;
  readonly publisher: {
    readonly user: string;
    readonly mayWrite: boolean;
    /** The first routing key of the message that a topic permission forbids. */
    readonly refusedKey: string | null;
    /** The user with a longer name to whom that key belongs. */
    readonly keyOwner?: string | null;
  } | null;
}

export function explainRoute(route: RouteState): Explanation {
  const { vhost, exchange, routingKey, walk } = route;
  const subject = `a message to ${exchangeText(exchange)} in vhost '${vhost}' with routing key '${routingKey}'`;
  const findings =
    walk.fault === null
      ? [
          closed(route, 'full'),
          closed(route, 'down'),
          ...storingSteps(walk).map(stored),
          expected(route),
          result(route),
          suspended(walk),
          separated(walk),
          nearlyBound(route),
          ...walk.steps.map(alternate),
          ...route.ofTasks,
        ]
      : [routingFault(walk)];
  return { ...explanationOf(subject, [refused(route), internal(route), ...findings]), walk };
}

function exchangeText(name: string): string {
  return name === '' ? 'the default exchange' : `exchange '${name}'`;
}

function refused({ publisher, exchange }: RouteState): Finding | null {
  if (publisher === null) return null;
  const { user, mayWrite, refusedKey, keyOwner = null } = publisher;
  if (mayWrite && refusedKey === null) return note('may-publish', `User '${user}' may publish it.`);
  const what = mayWrite ? `with routing key '${refusedKey}' (topic permission)` : '(write permission)';
  const advice = mayWrite
    ? 'Change the pattern with set_topic_permissions.'
    : 'Change the write pattern with set_permissions.';
  const text = `User '${user}' may not publish to ${exchangeText(exchange)} ${what}: the channel is closed with 403.`;
  if (mayWrite && keyOwner !== null)
    return problem('no-write-permission', text, [`the routing key belongs to user '${keyOwner}'`], SEPARATION_ADVICE);
  return problem('no-write-permission', text, [], advice);
}

function internal({ isInternal, exchange }: RouteState): Finding | null {
  if (!isInternal) return null;
  const text = `Clients cannot publish to exchange '${exchange}', because it is internal. It only gets messages from other exchanges.`;
  return problem('internal-exchange', text, [], 'Publish to an exchange that is bound to it.');
}

function routingFault({ fault, isRefused }: RouteWalk): Finding {
  const advice = isRefused
    ? 'Correct the message in its publisher.'
    : 'Enable or repair the plugin of this type, or delete the exchange.';
  return problem('routing-fault', `This node refuses the message: ${fault}.`, [], advice);
}

function closed({ closedQueues }: RouteState, state: ClosedQueue['state']): Finding | null {
  const found = closedQueues.filter((queue) => queue.state === state).map(({ name }) => name);
  if (found.length === 0) return null;
  const text = `The message is not taken by ${count(found.length, 'queue')} that ${found.length === 1 ? 'is' : 'are'} ${state}: ${names(found, 20)}.`;
  const advice = 'A publisher with confirms gets basic.nack. Use explain queue to see the cause.';
  return problem(state === 'full' ? 'full' : 'leader-down', text, [], advice);
}

function stored(step: RouteStep): Finding | null {
  if (step.stored === 'unless-mandatory') return null;
  const what =
    step.stored === 'copy' ? 'a copy for its task' : 'the message. Its task decides whether and when it continues';
  return note('stored', `Exchange '${step.exchange}' stores ${what}.`);
}

function isOpenEnded({ steps }: RouteWalk): boolean {
  return steps.some(({ isLeftToTask }) => isLeftToTask);
}

function result(route: RouteState): Finding {
  const { walk } = route;
  const evidence = walk.steps.flatMap((step) => [
    describeStep(step),
    ...(step.matchCount === 0 ? route.nearestHeaderBindings(step.exchange) : []),
  ]);
  const queues = [...new Set(walk.queues).difference(new Set(route.closedQueues.map(({ name }) => name)))];
  if (queues.length > 0) {
    const text = walk.isRandom
      ? `The message can go to ${count(queues.length, 'queue')}, chosen at random: ${names(queues, 20)}.`
      : `The message goes to ${count(queues.length, 'queue')}: ${names(queues, 20)}.`;
    return note('routed', text, evidence);
  }
  if (walk.queues.length > 0) return note('not-taken', 'No queue of these bindings takes the message.', evidence);
  if (isOpenEnded(walk)) return note('left-to-task', 'The task chooses the queues that get the message.', evidence);
  if (walk.steps.some((step) => step.stored === 'unless-mandatory')) {
    const text =
      'The message goes to no queue. If it is mandatory, as in the web UI, it is returned and not stored. Otherwise it is stored, and lost unless a binding matches when it continues.';
    return problem('unroutable', text, evidence, adviceForUnroutable(route));
  }
  if (walk.steps.some((step) => step.stored === 'message')) {
    const text = 'With the current bindings, no queue gets the message from the task.';
    return warning('only-stored', text, evidence, adviceForUnroutable(route));
  }
  if (storingSteps(walk).length > 0) return note('only-stored', 'No bound queue gets the message.', evidence);
  const text =
    'The message goes to no queue. It is deleted, or returned to the publisher if it was published with the flag mandatory.';
  return problem('unroutable', text, evidence, adviceForUnroutable(route));
}

function suspended({ steps }: RouteWalk): Finding | null {
  const bindings = steps.flatMap((step) => step.suspended);
  const text = `The message matches ${count(bindings.length, 'binding')} that a topic permission suspends.`;
  const evidence = bindings.slice(0, 20).map(describeBinding);
  return bindings.length === 0 ? null : warning('binding-suspended', text, evidence, TAKEOVER_ADVICE);
}

function separated({ steps }: RouteWalk): Finding | null {
  const skipped = steps.flatMap((step) => step.separated);
  const text = `The message skips ${count(skipped.length, 'matching binding')}, because {username} gives its key to a user with a longer name.`;
  const evidence = skipped
    .slice(0, 20)
    .map(({ binding, owner }) => `${describeBinding(binding)}: the routing key belongs to user '${owner}'`);
  return skipped.length === 0 ? null : warning('longer-name', text, evidence, SEPARATION_ADVICE);
}

function nearlyBound({ near, walk }: RouteState): Finding | null {
  if (walk.steps[0]?.separated.length !== 0) return null;
  if (near === null || walk.steps[0]?.matchCount !== 0 || walk.steps[0].isLeftToTask) return null;
  const text = `A binding nearly matches: ${describeNear(near)}.`;
  const fixes = [addBinding(near.binding, near.correctedKey)];
  return warning('wrong-binding', text, [], 'Correct the routing key or the binding.', fixes);
}

function adviceForUnroutable({ walk, exchange, routingKey, knownKeys }: RouteState): string {
  // A pattern is not a routing key to suggest. `nearlyBound` reports patterns that nearly match.
  const plainKeys = walk.steps[0]?.type === 'topic' ? knownKeys.filter((key) => !/[*#]/.test(key)) : knownKeys;
  const similar = nearest(routingKey, plainKeys);
  const hint = similar === null ? '' : ` Did you mean '${similar}'?`;
  if (exchange === '')
    return `The default exchange delivers to the queue whose name is the routing key, and there is none.${hint}`;
  if (walk.steps.some(({ suspended }) => suspended.length > 0)) return 'Take over a suspended binding that matches.';
  if (walk.steps.some(({ separated }) => separated.length > 0)) return SEPARATION_ADVICE;
  const [first, ...later] = walk.steps;
  if ((first?.matchCount ?? 0) > 0) {
    return `Bind a queue to one of the exchanges that it reaches: ${names(later.map((step) => step.exchange))}.`;
  }
  if ((first?.boundCount ?? 0) === 0) return `Bind a queue to exchange '${exchange}'. It has no bindings.`;
  if (first?.type === 'headers') return `Bind a queue to exchange '${exchange}' with headers that match.`;
  if (first?.type === 'x-local-random') return `Bind a queue that this node leads to exchange '${exchange}'.`;
  if (first?.type.startsWith('x-'))
    return `Bind a queue to exchange '${exchange}' that the type ${first.type} chooses.`;
  const keys = knownKeys.length === 0 ? '' : ` Its binding keys are ${names(knownKeys)}.`;
  return `Bind a queue to exchange '${exchange}' with a key that matches.${keys}${hint}`;
}

function describeStep(step: RouteStep): string {
  const { exchange, type, bindings, matchCount, boundCount, alternate: other } = step;
  const where = `${exchangeText(exchange)} (${type})`;
  if (exchange === '')
    return bindings.length === 0 ? `${where}: no queue has this name` : `${where}: queue '${bindings[0]!.destination}'`;
  if (step.isLeftToTask) return `${where}: its task chooses among ${count(boundCount, 'binding')}`;
  if (matchCount === 0) {
    const unless = step.suspended.length > 0 ? ', except suspended ones' : '';
    const verb = step.separated.length > 0 ? 'takes the message' : 'matches';
    const none = `${where}: none of ${count(boundCount, 'binding')} ${verb}${unless}`;
    return other === null ? none : `${none}, so the message goes to the alternate exchange '${other}'`;
  }
  const shown = bindings
    .slice(0, 10)
    .map(({ kind, destination, routingKey }) => `${kind} '${destination}' by binding key '${routingKey}'`);
  const rest = matchCount > shown.length ? ` and ${matchCount - shown.length} more` : '';
  return `${where}: ${shown.join(', ')}${rest}`;
}

function alternate({ exchange, alternate: name, isAlternateMissing }: RouteStep): Finding | null {
  return isAlternateMissing && name !== null ? alternateMissing(exchange, name) : null;
}

/** Explains why the message does not reach the queue that the user expected. */
function expected(route: RouteState): Finding | null {
  const { expected: wanted, walk, exchange } = route;
  if (wanted === null) return null;
  const { queue, exists, bindings } = wanted;
  if (!exists)
    return problem('queue-missing', `Queue '${queue}' does not exist in vhost '${route.vhost}'.`, [], 'Declare it.');
  if (route.closedQueues.some(({ name }) => name === queue)) return null; // `closed` reports this
  if (walk.queues.includes(queue)) return note('reaches-queue', `The message reaches queue '${queue}'.`);
  const text = `The message does not reach queue '${queue}'.`;
  if (exchange === '') {
    const reason = `${text} The default exchange delivers only to the queue whose name is the routing key.`;
    return problem('misses-queue', reason, [], `Publish with routing key '${queue}'.`);
  }
  if (bindings.length === 0) {
    return problem('not-bound', `${text} The queue has no bindings.`, [], `Bind it to ${exchangeText(exchange)}.`);
  }
  if (isOpenEnded(walk)) return note('may-reach-queue', `Queue '${queue}' can get the message only through the task.`);
  const evidence = bindings.slice(0, 20).map((binding) => whyNot(route, queue, binding));
  return problem(
    'misses-queue',
    text,
    evidence,
    'Bind the queue with a key that matches, or publish with another routing key.',
  );
}

function whyNot({ walk, routingKey }: RouteState, queue: string, binding: ExpectedBinding): string {
  const { exchange, exchangeType } = binding;
  const bound = `bound to exchange '${exchange}' with key '${binding.routingKey}'`;
  const step = walk.steps.find((one) => one.exchange === exchange);
  if (step === undefined) return `${bound}: the message does not come to that exchange`;
  const isIt = (one: BindingDefinition): boolean => one.destination === queue && one.routingKey === binding.routingKey;
  const own = step.suspended.find(isIt);
  if (own !== undefined) return `${bound}, which a topic permission of user '${own.user}' suspends`;
  const owner = step.separated.find((one) => isIt(one.binding))?.owner;
  if (owner !== undefined) return `${bound}, but the routing key belongs to user '${owner}'`;
  if (exchangeType === 'headers') return `bound to exchange '${exchange}', but ${binding.headerMisses.join(', ')}`;
  if (exchangeType.startsWith('x-')) return `${bound}, which the type ${exchangeType} does not choose for this message`;
  return `${bound}, which does not match '${routingKey}'`;
}
