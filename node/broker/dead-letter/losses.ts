/** The causes for which a dead letter is dropped. The log names them, and so does the status of a letter that waits instead. */
import type { DropCause } from '../meters/drops.ts';

export interface Loss extends DropCause {
  readonly why: string;
}

const lost = (why: string): Loss => ({ why, text: `dead letters: ${why}`, isIntended: false });

export const NO_EXCHANGE = lost('their exchange does not exist');
export const NO_SETTING = lost('their queue has no dead-letter exchange any more');
export const NO_QUEUE = lost('their exchange has no queue for them');
export const LONG_KEY = lost('the routing key is longer than 255 bytes');
export const NO_ROOM = lost('their headers have no room for x-death');
export const CYCLE = lost('they go round in a circle');
export const REFUSED = lost('a queue that they go to is full, and refuses them');
export const NO_MEMORY = lost('their own queue has refused them, and too many messages wait on this node');
export const NOT_ROUTED = lost('the type of an exchange that they go through is missing on this node, or has failed');
export const NO_TARGET = lost('the queue that they go to was deleted');
export const LOW_DISK = lost('no queue takes them, and a disk is low on space');
/** By the result of `DeadLetterSink.shortageFor`. */
export const SHORTAGES = {
  length: lost('no queue takes them, and those that wait have reached the length limit of their queue'),
  memory: lost('no queue takes them, and too many wait already'),
} as const;
