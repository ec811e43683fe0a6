/**
 * Turns a seed into an installation: its nodes, and a few applications. Each application combines habits that are drawn
 * independently, unless one habit needs another. The result is plain data, and knows nothing about any release.
 *
 * Every application is honest: its rights suffice for what it does, and RabbitMQ would serve it. Its sizes are such
 * that most seeds take a second or two.
 */
import { Random } from '../cluster/replication/model/random.ts';

export const KB = 1000;
export const MB = 1000 * KB;

export interface Installation {
  readonly seed: number;
  readonly nodeCount: 1 | 3;
  readonly memoryMebibytes: 512 | 4096;
  readonly applications: readonly Application[];
}

export interface Application {
  /** Also the name of its user, and the prefix of its queues and routing keys. */
  readonly name: string;
  readonly vhost: string;
  readonly access: Access;
  readonly route: Route;
  readonly queues: Queues;
  readonly jobs: Jobs;
  readonly publishers: Publishers;
  readonly workers: Workers;
  readonly failures: Failures | null;
  readonly replies: Replies | null;
}

export interface Access {
  /** With `narrowed`, the user loses the rights that only the declarations have needed. */
  readonly rights: 'all' | 'prefix' | 'narrowed';
  readonly topics: 'none' | 'all' | 'prefix' | 'username';
  readonly declaredBy: 'application' | 'import' | 'both';
  /** The operator exports the definitions of the vhost, and imports them again. */
  readonly isImportedAgain: boolean;
}

export interface Route {
  /** `shared` is a topic exchange that all applications of a vhost use. */
  readonly exchange: 'default' | 'direct' | 'fanout' | 'headers' | 'topic' | 'shared' | 'delayed';
  /** The word after the application's name in its routing keys. */
  readonly subject: string;
  /** The queues bind all topics of the application, instead of its subject. */
  readonly isBoundWidely: boolean;
  /** With a link, the publishers are in another vhost. */
  readonly link: { readonly kind: 'shovel' | 'federation'; readonly isOverSocket: boolean } | null;
}

export interface Queues {
  /** Each queue gets every job. */
  readonly count: number;
  readonly type: 'classic' | 'quorum' | 'mirrored' | 'priority';
  readonly optionsBy: 'arguments' | 'policy';
  /** A limit with `reject-publish`. The publishers stay below it. */
  readonly lengthMax: number | null;
}

export interface Jobs {
  readonly count: number;
  readonly bodyBytes: number;
  /** One in this many jobs has that size. The others are tiny. */
  readonly fullEvery: number;
  readonly isPersistent: boolean;
  /** The due time of every second job. */
  readonly scheduled: 'never' | 'soon' | 'tomorrow';
}

export interface Publishers {
  readonly count: number;
  readonly node: number;
  readonly safety: 'none' | 'confirms' | 'transactions';
  /** The messages between two waits for confirms, or two commits. */
  readonly batch: number;
  /** They publish the jobs before the workers start. */
  readonly isFirst: boolean;
  /** They go on with further messages until the other applications are served. */
  readonly isSteady: boolean;
}

export interface Workers {
  readonly count: number;
  readonly node: number;
  readonly protocol: '0-9-1' | '1.0';
  /** The deliveries that a worker acknowledges at once. 0 stands for automatic acknowledgements. */
  readonly ackBatch: number;
  /** 0 is unlimited. */
  readonly prefetch: number;
  /**
   * Until the other applications are served, a `slow` worker does not read for `workMs` after each job, a `busy` one
   * reads nothing after its first job, and a `stuck` one reads but finishes nothing.
   */
  readonly pace: 'quick' | 'slow' | 'busy' | 'stuck';
  readonly workMs: number;
  /** The first job stays unacknowledged until the end, as Celery keeps one with a countdown. */
  readonly keepsOne: boolean;
}

export interface Failures {
  /** One in this many jobs fails at its first attempt. */
  readonly every: number;
  readonly handling:
    | 'requeue'
    | 'short-delay'
    | 'long-delay'
    | 'retry-queue'
    | 'retry-exchange'
    | 'retry-with-own-key'
    | 'dead-queue'
    | 'missing-exchange'
    | 'unbound-exchange';
}

export interface Replies {
  readonly via: 'direct' | 'queue';
  readonly bodyBytes: number;
  /** The time for which the client does not read after each reply, until the other applications are served. */
  readonly workMs: number;
}

const NAMES = ['orders', 'billing', 'mail', 'search', 'reports', 'images'];
const SUBJECTS = ['export', 'eu'];

class Dice extends Random {
  /** Picks a key, with a probability in proportion to its value. */
  weighted<Key extends string>(weights: Readonly<Record<Key, number>>): Key {
    const entries = Object.entries<number>(weights);
    let left = this.next() * entries.reduce((sum, [, weight]) => sum + weight, 0);
    return entries.find(([, weight]) => (left -= weight) < 0)![0] as Key;
  }

  between(min: number, max: number): number {
    return min + this.below(max - min + 1);
  }

  /** Returns a number with two significant digits. All orders of magnitude are equally likely. */
  size(min: number, max: number): number {
    return Math.round(Number((min * (max / min) ** this.next()).toPrecision(2)));
  }
}

/** An application is large in at most one respect. */
type Respect = 'nothing' | 'bodies' | 'queues' | 'replies' | 'duration';

/** What an application has to fit into. */
interface Setting {
  readonly nodeCount: number;
  /** The respect in which the first application is heavy: large enough to fill a small node. */
  readonly strain: Respect;
  readonly earlier: readonly Application[];
}

/** How likely the further applications are large in each respect. They tend to need what the heavy one takes. */
const NEIGHBOURS: Readonly<Record<Respect, Readonly<Record<Respect, number>>>> = {
  nothing: { nothing: 5, bodies: 3.5, queues: 0.5, replies: 1, duration: 0 },
  bodies: { nothing: 2, bodies: 7, queues: 0.2, replies: 0.8, duration: 0 },
  queues: { nothing: 8, bodies: 1, queues: 0.5, replies: 0.5, duration: 0 },
  replies: { nothing: 3, bodies: 4, queues: 0.5, replies: 2.5, duration: 0 },
  duration: { nothing: 6, bodies: 3, queues: 0.5, replies: 0.5, duration: 0 },
};

export function installationOf(seed: number): Installation {
  const dice = new Dice(seed);
  const memoryMebibytes = dice.chance(0.5) ? 512 : 4096;
  const nodeCount = dice.chance(0.1) ? 3 : 1;
  // A short play cannot fill a large node, so a heavy application would mostly cost time there.
  const nothing = memoryMebibytes === 512 ? 4 : 100;
  const strain = dice.weighted({ nothing, bodies: 4, queues: 0.8, replies: 0.8, duration: 0.4 });
  const applications: Application[] = [];
  for (let left = strain === 'nothing' ? dice.between(2, 5) : dice.between(4, 6); left > 0; left--) {
    applications.push(applicationOf(dice, { nodeCount, strain, earlier: applications }));
  }
  return { seed, nodeCount, memoryMebibytes, applications: applications.map(withoutSharedLimit) };
}

/** An application with a part may get the messages of that part, and the reverse. Its publishers cannot keep a limit then. */
function withoutSharedLimit(application: Application, _index: number, all: readonly Application[]): Application {
  const isPartOf = (part: Application, whole: Application) => part.name.startsWith(`${whole.name}.`);
  const isRelated = all.some((other) => isPartOf(other, application) || isPartOf(application, other));
  return isRelated ? { ...application, queues: { ...application.queues, lengthMax: null } } : application;
}

/** Returns whether the application occupies the broker until the others are served. */
export function isLasting({ workers, publishers, replies }: Application): boolean {
  return workers.pace !== 'quick' || publishers.isSteady || (replies?.workMs ?? 0) > 0;
}

function applicationOf(dice: Dice, setting: Setting): Application {
  const { queueCount, workers, replies, ...load } = loadOf(dice, setting);
  const isPlain = queueCount === 1 && replies === null;
  const access: Access = {
    rights: dice.weighted({ all: 3.5, prefix: 4.5, narrowed: 2 }),
    topics: dice.weighted({ none: 3, all: 1, prefix: 2, username: 4 }),
    declaredBy: dice.weighted({ application: 6, import: 2, both: 2 }),
    isImportedAgain: dice.chance(0.12),
  };
  const parent = dice.chance(0.4) ? setting.earlier.findLast(({ name }) => !name.includes('.')) : undefined;
  const name = nameOf(dice, access, parent, setting.earlier);
  const route = routeOf(dice, queueCount, replies);
  const failures = isPlain && workers.ackBatch > 0 && dice.chance(0.55) ? failuresOf(dice, route) : null;
  const jobs: Jobs = {
    ...load.jobs,
    isPersistent: dice.chance(0.7),
    scheduled: isPlain ? dice.weighted({ never: 7, soon: 1.5, tomorrow: route.link === null ? 1 : 4 }) : 'never',
  };
  const publishers = publishersOf(dice, setting, jobs, replies, load.isSteady);
  const staysShort = isPlain && workers.pace === 'quick' && !publishers.isFirst && !publishers.isSteady;
  const keepsNothing = jobs.scheduled === 'never' && !/delay|retry|requeue/.test(failures?.handling ?? '');
  const mirrored = setting.nodeCount > 1 ? 3 : 0;
  const queues: Queues = {
    count: queueCount,
    type: queueCount > 20 ? 'classic' : dice.weighted({ classic: 4, quorum: 3, priority: 1, mirrored }),
    optionsBy: dice.pick(['arguments', 'policy']),
    lengthMax: staysShort && keepsNothing && dice.chance(0.4) ? Math.ceil(jobs.count / dice.between(2, 5)) + 1 : null,
  };
  const vhost = parent?.vhost ?? (dice.chance(0.88) ? 'shop' : 'office');
  return { name, vhost, access, route, queues, jobs, publishers, workers, failures, replies };
}

/** A part of an application gets a user such as `orders.export`. */
function nameOf(dice: Dice, access: Access, parent: Application | undefined, earlier: readonly Application[]): string {
  const own = NAMES[earlier.length]!;
  if (parent === undefined) return own;
  // If both rules have `{username}`, the keys below the longer name are not the parent's.
  const ownsItsKeys = access.topics === 'username' && parent.access.topics === 'username';
  const name = `${parent.name}.${dice.pick(SUBJECTS.filter((word) => !ownsItsKeys || word !== parent.route.subject))}`;
  return earlier.some((other) => other.name === name) ? own : name;
}

function routeOf(dice: Dice, queueCount: number, replies: Replies | null): Route {
  const isPlain = queueCount === 1 && replies === null;
  const exchange = dice.weighted({
    default: queueCount === 1 ? 3 : 0,
    direct: 2,
    fanout: 1,
    headers: 0.5,
    topic: 2,
    shared: 4,
    delayed: isPlain ? 0.6 : 0,
  });
  const canLink = isPlain && ['direct', 'fanout', 'topic'].includes(exchange);
  const link = { kind: dice.pick(['shovel', 'federation'] as const), isOverSocket: dice.chance(0.5) };
  return {
    exchange,
    subject: dice.pick(SUBJECTS),
    isBoundWidely: dice.chance(0.5),
    link: canLink && dice.chance(0.22) ? link : null,
  };
}

function failuresOf(dice: Dice, { exchange }: Route): Failures {
  const hasKeys = ['direct', 'topic', 'shared'].includes(exchange);
  return {
    every: dice.pick([1, 2, 2, 5, 20]),
    handling: dice.weighted({
      requeue: 1,
      'short-delay': 1,
      'long-delay': 2,
      'retry-queue': 1.5,
      'retry-exchange': hasKeys ? 1.5 : 0,
      'retry-with-own-key': hasKeys ? 0.7 : 0,
      'dead-queue': 1,
      'missing-exchange': 1,
      'unbound-exchange': 1,
    }),
  };
}

function publishersOf(dice: Dice, setting: Setting, jobs: Jobs, replies: Replies | null, isSteady: boolean) {
  const safety = dice.weighted({ none: isSteady ? 0 : 2, confirms: 7, transactions: isSteady ? 0 : 1 });
  const batchMax = Math.max(1, Math.min(500, Math.floor((10 * MB) / jobs.bodyBytes)));
  const batchMin = Math.min(batchMax, Math.ceil(jobs.count / 25)); // each batch waits for the disk
  return {
    count: replies === null ? dice.pick(isSteady ? [2, 4, 8] : [1, 1, 2, 4]) : 1,
    node: nodeOf(dice, setting),
    // A client that does not read for a while would also not read its confirms.
    safety: replies === null ? safety : 'none',
    batch: Math.min(batchMax, dice.size(batchMin, batchMax)),
    isFirst: dice.chance(0.4),
    isSteady,
  } satisfies Publishers;
}

/** Node 0 leads the queues, because they are declared there. */
function nodeOf(dice: Dice, { nodeCount }: Setting): number {
  return nodeCount === 1 ? 0 : dice.pick([0, 1, 1, 2, 2]);
}

interface Load {
  readonly queueCount: number;
  readonly jobs: Pick<Jobs, 'count' | 'bodyBytes' | 'fullEvery'>;
  readonly workers: Workers;
  readonly replies: Replies | null;
  readonly isSteady: boolean;
}

function loadOf(dice: Dice, setting: Setting): Load {
  const isHeavy = setting.earlier.length === 0 && setting.strain !== 'nothing';
  const respect = isHeavy ? setting.strain : dice.weighted(NEIGHBOURS[setting.strain]);
  const workers = workersOf(dice, setting, respect, isHeavy && (respect === 'bodies' || respect === 'queues'));
  const count = dice.between(20, 250) + Math.ceil(1.2 * workers.ackBatch);
  const jobs = { count, bodyBytes: dice.size(20, 5 * KB), fullEvery: 1 };
  const plain = { queueCount: 1, jobs, workers, replies: null, isSteady: false };
  switch (respect) {
    case 'nothing':
      return plain;
    case 'duration':
      return { ...plain, jobs: { ...jobs, count: 8, bodyBytes: dice.size(100 * KB, 4 * MB) }, isSteady: true };
    case 'queues': {
      const count = isHeavy ? Math.min(workers.prefetch || 500, 500) + 5 : dice.between(5, 40);
      const queueCount = isHeavy ? Math.min(700, Math.ceil(dice.between(125_000, 160_000) / count)) : dice.size(2, 30);
      return { ...plain, queueCount, jobs: { ...jobs, count, bodyBytes: dice.size(20, 200) } };
    }
    case 'replies': {
      const bodyBytes = isHeavy ? dice.size(200 * KB, 4 * MB) : dice.size(100, MB);
      const count = Math.ceil(isHeavy ? (dice.between(60, 120) * MB) / bodyBytes : Math.min(200, (5 * MB) / bodyBytes));
      const workMs = isHeavy || dice.chance(0.3) ? dice.size(30, 250) : 0;
      const replies = { via: dice.weighted({ direct: 7, queue: 3 }), bodyBytes, workMs };
      return { ...plain, jobs: { ...jobs, count }, replies };
    }
    case 'bodies': {
      if (isHeavy) {
        // Each worker has a job, and one or two more wait for it.
        const bodyBytes = dice.between(5, 10) * MB;
        const count = Math.max(2, Math.round((dice.between(25, 50) * MB) / bodyBytes));
        const jobCount = Math.ceil(count * (2 + dice.next() / 2));
        return { ...plain, workers: { ...workers, count }, jobs: { ...jobs, count: jobCount, bodyBytes } };
      }
      const bodyBytes = setting.strain === 'bodies' ? dice.between(1, 20) * 500 * KB : dice.size(20 * KB, 10 * MB);
      const fullCount = Math.min(dice.between(3, 12), Math.max(2, Math.floor((4 * MB) / bodyBytes)));
      const fullEvery = dice.pick([1, 1, 3, 10]);
      return { ...plain, jobs: { count: fullCount * fullEvery, bodyBytes, fullEvery } };
    }
  }
}

/** @param isBehind the workers are likely not to keep up */
function workersOf(dice: Dice, setting: Setting, respect: Respect, isBehind: boolean): Workers {
  const hasManyQueues = respect === 'queues';
  const hasLargeJobs = respect === 'bodies';
  const acks = dice.weighted({ automatic: hasManyQueues ? 0.5 : 3, single: 5, batches: hasLargeJobs ? 1 : 4 });
  const batch = hasLargeJobs ? dice.between(2, 5) : dice.size(50, 1000);
  const usual = hasManyQueues ? [0, 250, 250, 1000] : hasLargeJobs ? [0, 1, 2, 2, 4, 10] : [0, 1, 2, 10, 250];
  const prefetch = { automatic: 0, single: dice.pick(usual), batches: batch * dice.pick([0, 1, 2]) }[acks];
  return {
    count: isBehind ? dice.between(2, 10) : dice.pick([1, 1, 1, 2, 3]),
    node: nodeOf(dice, setting),
    protocol: !hasManyQueues && respect !== 'replies' && dice.chance(0.15) ? '1.0' : '0-9-1',
    ackBatch: { automatic: 0, single: 1, batches: batch }[acks],
    prefetch,
    pace: isBehind
      ? dice.weighted({ quick: 0.5, slow: 1, busy: hasManyQueues ? 0.5 : 7, stuck: hasManyQueues ? 9 : 1 })
      : dice.weighted({ quick: 24, slow: 1, busy: 1, stuck: 1 }),
    workMs: dice.size(30, 250),
    keepsOne: acks === 'single' && prefetch !== 1 && dice.chance(0.6),
  };
}
