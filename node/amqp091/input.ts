/**
 * Passes the chunks of one socket to the parser. There are two kinds:
 *
 *   owned: the parser may keep them, for frames that are incomplete or have to wait
 *   lent:  they contain only body frames of one large message, whose bytes are copied at once
 *
 * Large bodies thus pass through one reused buffer instead of a new one for each read.
 */
import type { FrameParser } from '../../proto/amqp091/frame-parser.ts';
import type { ReadingGate } from '../network/input/reading-gate.ts';
import type { Channels } from './channels.ts';

/** The weight of a lent byte in the input limit of a turn. It is low because lent bytes are only copied. */
const LENT_WEIGHT = 1 / 4;

export interface InputOwner {
  onInputError(error: unknown): void;
}

export class Input {
  private readonly parser: FrameParser;
  private readonly gate: ReadingGate;
  private readonly channels: Channels;
  private readonly owner: InputOwner;

  constructor(parser: FrameParser, gate: ReadingGate, channels: Channels, owner: InputOwner) {
    this.parser = parser;
    this.gate = gate;
    this.channels = channels;
    this.owner = owner;
  }

  take(chunk: Buffer): void {
    this.gate.count(chunk.length);
    try {
      this.parser.push(chunk);
    } catch (error) {
      this.owner.onInputError(error);
    }
  }

  /** Continues parsing the kept input. */
  goOn(): void {
    try {
      this.parser.resume();
    } catch (error) {
      this.owner.onInputError(error);
    }
  }

  /** Parses a lent chunk. Returns false, without parsing anything, if a part of `chunk` would have to be kept. */
  borrow(chunk: Buffer): boolean {
    if (!this.channels.isCopying(this.parser.bodyChannel) || !this.parser.isBodyOnly(chunk)) return false;
    try {
      this.parser.pushLent(chunk);
    } catch (error) {
      this.owner.onInputError(error);
    }
    this.gate.count(Math.ceil(chunk.length * LENT_WEIGHT));
    return true;
  }
}
