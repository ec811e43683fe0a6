/**
 * Random scripts of several flavours. Each script starts with some queues, exchanges and bindings, most of
 * them valid. The steps depend on the flavour: messages on valid queues, all kinds of methods, declarations
 * with unusual arguments, quorum queues, or malformed frames.
 */
import type { Arbitrary } from 'fast-check';
import * as fc from 'fast-check';
import { consumers, transaction, worker } from './channels.ts';
import {
  forQuorum,
  withoutPriorityLimits,
  withoutRefusedCommits,
  withoutReturnOrder,
  withSettledRoutes,
} from './exemptions.ts';
import { flow } from './flows.ts';
import type { Script, Step } from './script.ts';
import { selectors } from './selectors.ts';
import {
  bindQueue,
  exchangeBindFields,
  goodExchange,
  goodQueue,
  malformed,
  messageStep,
  method,
  quorumQueue,
  topologyStep,
} from './steps.ts';
import { weighted } from './values.ts';

/** Creates two or three queues, some exchanges, and some bindings between them. */
function setUpWith(queue: Arbitrary<Step>): Arbitrary<Step[]> {
  const named = (step: Arbitrary<Step>, field: string, name: string): Arbitrary<Step> =>
    step.map((made) => (made.kind === 'method' ? { ...made, fields: { ...made.fields, [field]: name } } : made));
  const maybe = (step: Arbitrary<Step>): Arbitrary<Step[]> => fc.array(step, { maxLength: 1 });
  return fc
    .tuple(
      fc.tuple(named(queue, 'queue', 'q1'), named(queue, 'queue', 'q2')),
      maybe(named(queue, 'queue', 'q3')),
      maybe(named(goodExchange, 'exchange', 'x1')),
      maybe(named(goodExchange, 'exchange', 'x2')),
      fc.array(weighted([4, bindQueue], [1, method('exchange.bind', exchangeBindFields)]), { maxLength: 3 }),
    )
    .map((parts) => parts.flat());
}

function flavour(begin: Arbitrary<Step[]>, step: Arbitrary<Step>, stepsMax: number): Arbitrary<Script> {
  return fc
    .tuple(begin, fc.array(step, { minLength: 2, maxLength: stepsMax }))
    .map(([first, rest]) => withoutPriorityLimits([...first, ...rest]));
}

/** The script generators. They turn off fast-check's bias for small values, because one-step scripts find nothing. */
const FLAVOURS = {
  flow: fc.noBias(flow),
  messages: fc.noBias(flavour(setUpWith(goodQueue), messageStep, 16)),
  mixed: fc.noBias(flavour(setUpWith(goodQueue), weighted([3, messageStep], [2, topologyStep]), 14)),
  topology: fc.noBias(flavour(fc.constant([]), topologyStep, 12)),
  quorum: fc.noBias(flavour(setUpWith(quorumQueue), messageStep.map(forQuorum), 10)),
  malformed: fc.noBias(flavour(fc.constant([]), weighted([3, malformed], [1, messageStep]), 4)),
  consumers: fc.noBias(consumers),
  worker: fc.noBias(worker),
  transaction: fc.noBias(transaction),
  selectors: fc.noBias(selectors),
} as const satisfies Readonly<Record<string, Arbitrary<Script>>>;

export type Flavour = keyof typeof FLAVOURS;

export const FLAVOUR_NAMES = Object.keys(FLAVOURS).filter((name): name is Flavour => name in FLAVOURS);

/**
 * The scripts of `--sample`. None of them may contain a race. After a change of the generators, run the sample a few times
 * on a busy machine, and replace each seed that it prints.
 */
export const SAMPLE = (
  [
    ['transaction', [2, 3, 4]],
    ['consumers', [1]],
    ['worker', [2]],
    ['selectors', [1]],
    ['topology', [51]],
    ['quorum', [1]],
  ] as const
).flatMap(([flavour, seeds]) => seeds.map((seed) => [flavour, seed] as const));

export async function scriptOf(flavour: Flavour, seed: number): Promise<Script> {
  const script = (await fc.sample(FLAVOURS[flavour], { seed, numRuns: 1 }))[0]!;
  return withoutReturnOrder(withSettledRoutes(withoutRefusedCommits(script)));
}
