/**
 * Keeps the events that wait for a queue in a file while their node is stopped. The next start publishes them again, but
 * only to the queues that have missed them.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { readText, writeFileSynced } from '../../../storage/database/synced-file.ts';
import { EVENTS_FILE } from '../../../storage/directory/data-layout.ts';
import type { Announcer } from '../../broker/publishing/announcer.ts';
import type { Log } from '../../plugin-api/index.ts';
import { EVENT_EXCHANGE } from './event-exchange.ts';

/** The announcer limits announcements, not messages. */
const EVENTS_PER_ANNOUNCEMENT = 50;
const NO_BODY = Buffer.alloc(0);

type SavedEvent = readonly [routingKey: string, propertiesBase64: string, queues: readonly string[]];

interface Place {
  readonly announcer: Announcer;
  readonly vhost: string;
  /** Null for a node that stores nothing. */
  readonly dataDir: string | null;
  readonly log: Log;
}

const propertiesOf = (bytes: Buffer) => decodeProperties(bytes, 0, bytes.length);

export async function saveEvents({ announcer, dataDir, log }: Place): Promise<void> {
  const events = announcer.stranded().map(({ message, queues }): SavedEvent => {
    const properties = message.bytes.toString('base64', message.propertiesStart, message.propertiesEnd);
    return [message.address.routingKey, properties, queues];
  });
  if (events.length === 0) return;
  const onLoss = (reason: string): void =>
    log.warn(`${events.length} events that wait for a queue are lost: ${reason}`);
  if (dataDir === null) return onLoss('this node has no data directory');
  await writeFileSynced(join(dataDir, EVENTS_FILE), JSON.stringify(events)).catch((fault) => onLoss(errorText(fault)));
}

export async function resumeEvents({ announcer, vhost, dataDir, log }: Place): Promise<void> {
  if (dataDir === null) return;
  const file = join(dataDir, EVENTS_FILE);
  try {
    const text = await readText(file);
    if (text === null) return;
    await rm(file);
    const events = JSON.parse(text).map(([routingKey, properties, queues]: SavedEvent) => ({
      routingKey: String(routingKey),
      properties: propertiesOf(Buffer.from(properties, 'base64')),
      body: NO_BODY,
      queues: new Set(queues),
    }));
    for (let i = 0; i < events.length; i += EVENTS_PER_ANNOUNCEMENT) {
      const part = events.slice(i, i + EVENTS_PER_ANNOUNCEMENT);
      announcer.announce({ vhost, exchange: EVENT_EXCHANGE, messages: () => part });
    }
  } catch (fault) {
    log.warn(`the events in ${file} are lost: ${errorText(fault)}`); // a fault of the disk, or a damaged file
  }
}
