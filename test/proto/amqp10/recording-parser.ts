/** A frame parser that keeps what it finds. It expects a protocol header again after the last frame of SASL. */
import { FrameParser, FrameType } from '../../../proto/amqp10/frame-parser.ts';
import type { ValueReader } from '../../../proto/amqp10/value-reader.ts';
import { Descriptor } from '../../../proto/amqp10/values.ts';

const LAST_OF_SASL: readonly number[] = [Descriptor['sasl-init'], Descriptor['sasl-outcome']];

export class RecordingParser {
  readonly parser: FrameParser;
  readonly headers: Buffer[] = [];
  readonly frames: { readonly type: number; readonly channel: number; readonly body: Buffer }[] = [];
  afterFrame = (): void => {};

  constructor(frameBytesMax: number) {
    this.parser = new FrameParser(this, frameBytesMax);
  }

  onHeader(header: Buffer): void {
    this.headers.push(header);
  }

  onFrame(type: number, channel: number, body: ValueReader): void {
    this.frames.push({ type, channel, body: body.bytes.subarray(body.at, body.end) });
    this.parser.expectsHeader = type === FrameType.sasl && LAST_OF_SASL.includes(body.descriptor());
    this.afterFrame();
  }
}
