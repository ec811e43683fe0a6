/** Keeps the latest events of the node for readers that poll. It records nothing while there is no reader. */

import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import type { BrokerEvent } from './event.ts';
import type { EventObserver } from './event-exchange.ts';

/** Maximum total length of the kept events, chosen so that they fit into one gRPC message. */
const CHARACTERS_MAX = 250_000;
/** Recording ends this long after the last read. */
const IDLE_MS = 10_000;

export interface EventPage {
  /** JSON objects, oldest first. */
  readonly events: readonly string[];
  /** The cursor for the next read. */
  readonly cursor: number;
  /** The number of events that were dropped before this reader fetched them. */
  readonly lostCount: number;
}

export class EventTail {
  private readonly observe: (observer: EventObserver | null) => void;
  private events: string[] = [];
  private characters = 0;
  private end = 1;
  private idle: NodeJS.Timeout | null = null;

  constructor(observe: (observer: EventObserver | null) => void) {
    this.observe = observe;
  }

  /** Returns the events after `cursor`. A cursor of 0 skips all earlier events. */
  read(cursor: number): EventPage {
    if (this.idle === null) this.observe((event, nowMs) => this.add(event, nowMs));
    this.idle = this.idle?.refresh() ?? setTimeout(() => this.stop(), IDLE_MS).unref();
    const index = this.events.length - (cursor === 0 ? 0 : this.end - cursor);
    return { events: this.events.slice(Math.max(0, index)), cursor: this.end, lostCount: Math.max(0, -index) };
  }

  private stop(): void {
    this.observe(null);
    this.idle = null;
    this.events = [];
    this.characters = 0;
  }

  private add({ key, headers }: BrokerEvent, nowMs: number): void {
    const json = JSON.stringify({ ...plainTable(headers), event: key.replaceAll('.', '_'), timestamp_in_ms: nowMs });
    this.events.push(json);
    this.end++;
    this.characters += json.length;
    while (this.characters > CHARACTERS_MAX) this.characters -= this.events.shift()!.length;
  }
}
