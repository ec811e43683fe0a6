/** The stored state of a migration, and the rule by which messages move. Pure. */

/** The kind of the tasks, and the component of the parameter. It has no virtual host, so no list or export shows it. */
export const MIGRATION = 'migration';
export const PARAMETER = { component: MIGRATION, vhost: '', name: 'state' } as const;
/** Begins the names of our connections and exchanges on the old broker. */
export const OWN_PREFIX = 'warren-migration';

export interface Addresses {
  /** The management API of the old broker, and its AMQP port without a virtual host. Both have the credentials. */
  readonly url: string;
  readonly amqpUrl: string;
}

export interface QueueName {
  readonly vhost: string;
  readonly name: string;
}

export interface Plan extends Addresses {
  /** `returning` follows `abort`. While `ending`, nothing moves, so that the queues can be counted. */
  readonly phase: 'moving' | 'returning' | 'ending';
  /** True if the old broker lets our user publish with the `user_id` of others. */
  readonly mayImpersonate: boolean;
  readonly queues: readonly (QueueName & { readonly backlog: number })[];
}

export type Direction = 'to_warren' | 'to_source' | 'none';

/** A queue counts as unused after this time without consumers. A restarting application does not send it back and forth. */
export const UNUSED_MS = 5000;

/** Messages go to the side that has consumers. If both have, each serves its own. */
export function directionOf(
  consumers: { readonly onSource: number; readonly onWarren: number },
  unusedMs: number,
  phase: Plan['phase'],
): Direction {
  if (consumers.onSource > 0) return consumers.onWarren > 0 ? 'none' : 'to_source';
  if (consumers.onWarren > 0) return 'to_warren';
  if (unusedMs < UNUSED_MS) return 'none';
  return phase === 'returning' ? 'to_source' : 'to_warren';
}

export function keyOf({ vhost, name }: QueueName): string {
  return JSON.stringify([vhost, name]);
}

export function textOf({ vhost, name }: QueueName): string {
  return vhost === '/' ? `'${name}'` : `'${name}' in '${vhost}'`;
}
