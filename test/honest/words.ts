/** Describes an installation in plain words, so that a failure can be understood and rebuilt without the generator. */
import { exchangeOf, permissionsOf, preparationOf, routingKeyOf } from './definitions.ts';
import { type Application, type Failures, type Installation, KB, MB } from './installation.ts';

const HANDLINGS: Readonly<Record<Failures['handling'], string>> = {
  requeue: 'is requeued',
  'short-delay': 'is retried after a short delay',
  'long-delay': 'is retried after an hour',
  'retry-queue': 'returns from a retry queue through the default exchange',
  'retry-exchange': "returns from a retry queue through the application's exchange, with a fixed key",
  'retry-with-own-key': "returns from a retry queue through the application's exchange, with its own key",
  'dead-queue': 'goes to a dead-letter queue',
  'missing-exchange': 'goes to a dead-letter exchange that does not exist',
  'unbound-exchange': 'goes to a dead-letter exchange without bindings',
};

export function describe({ seed, nodeCount, memoryMebibytes, applications }: Installation): string {
  const lines = applications.flatMap((application) => [
    `  ${application.name}, in the vhost ${application.vhost}:`,
    ...[accessOf, routeOf, jobsOf, publishersOf, workersOf, repliesOf]
      .map((sentencesOf) => sentencesOf(application).filter(Boolean).join(' '))
      .filter(Boolean)
      .map((line) => `    ${nodeCount === 1 ? line.replace(' on node 0', '') : line}`),
  ]);
  const leader = nodeCount === 1 ? '' : ' Node 0 leads the queues.';
  return [`Seed ${seed} has ${counted(nodeCount, 'node')} with ${memoryMebibytes} MiB.${leader}`, ...lines].join('\n');
}

type Sentences = readonly (string | false)[];

function accessOf(application: Application): Sentences {
  const { rights, declaredBy, isImportedAgain } = application.access;
  const { configure, write, read } = permissionsOf(application, 'running');
  const [topics] = preparationOf(application).topic_permissions;
  return [
    {
      application: 'It declares its objects.',
      import: 'Its objects are imported.',
      both: 'Its objects are imported, and it declares them again.',
    }[declaredBy],
    `Its permissions ${rights === 'narrowed' ? 'are then narrowed to' : 'are'} '${configure}' '${write}' '${read}'.`,
    topics !== undefined && `Its topic permissions are '${topics.read}'.`,
    isImportedAgain && 'The definitions of the vhost are exported and imported again.',
  ];
}

function routeOf(application: Application): Sentences {
  const { route, queues } = application;
  const type = route.exchange === 'shared' ? 'shared topic' : route.exchange;
  const exchange = `${type} exchange ${exchangeOf(application)}`.trim();
  const { link } = route;
  return [
    `The ${exchange} routes ${routingKeyOf(application)} to ${counted(queues.count, `${queues.type} queue`)}.`,
    type.endsWith('topic') && route.isBoundWidely && 'The binding has all keys of the application.',
    link !== null && `A ${link.kind} link brings the jobs from another vhost${link.isOverSocket ? ' over TCP' : ''}.`,
    queues.lengthMax !== null && `The publishers stay within its limit of ${queues.lengthMax} messages.`,
    `Options are set by ${queues.optionsBy}.`,
  ];
}

function jobsOf({ jobs, failures }: Application): Sentences {
  const kind = jobs.isPersistent ? 'persistent job' : 'transient job';
  const share = jobs.fullEvery === 1 ? 'Each' : `One in ${jobs.fullEvery}`;
  return [
    `It has ${counted(jobs.count, kind)}. ${share} has ${sized(jobs.bodyBytes)}.`,
    jobs.scheduled !== 'never' && `Half are scheduled for ${jobs.scheduled}.`,
    failures !== null && `One in ${failures.every} fails, and ${HANDLINGS[failures.handling]}.`,
  ];
}

function publishersOf({ publishers: { count, node, safety, batch, isFirst, isSteady } }: Application): Sentences {
  const how = safety === 'none' ? 'without confirms' : `with ${safety} for ${batch} at a time`;
  return [
    `It publishes with ${counted(count, 'connection')} on node ${node}, ${how}, ${isFirst ? 'before' : 'after'} its workers start.`,
    isSteady && 'It goes on publishing until the other applications are served.',
  ];
}

function workersOf({ workers }: Application): Sentences {
  const { count, node, protocol, ackBatch, prefetch, pace, workMs, keepsOne } = workers;
  const acks = ['automatic acknowledgements', 'single acknowledgements'][ackBatch] ?? `batches of ${ackBatch}`;
  const limit = prefetch === 0 ? 'no prefetch' : `prefetch ${prefetch}`;
  return [
    `It has ${counted(count, 'worker')} of AMQP ${protocol} on node ${node}, with ${acks} and ${limit}.`,
    pace === 'slow' && `A worker does not read for ${workMs} ms after each job.`,
    pace === 'busy' && 'A worker is busy with its first job, and does not read.',
    pace === 'stuck' && 'A worker reads, but finishes no job.',
    pace !== 'quick' && 'That ends when the other applications are served.',
    keepsOne && 'The first job stays unacknowledged.',
  ];
}

function repliesOf({ replies }: Application): Sentences {
  if (replies === null) return [];
  return [
    `Each job gets a reply of ${sized(replies.bodyBytes)}, ${replies.via === 'direct' ? 'directly' : 'in an exclusive queue'}.`,
    replies.workMs > 0 && `The client does not read for ${replies.workMs} ms after each.`,
  ];
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

function sized(bytes: number): string {
  if (bytes >= MB) return `${bytes / MB} MB`;
  return bytes >= KB ? `${bytes / KB} kB` : `${bytes} bytes`;
}
