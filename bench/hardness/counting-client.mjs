// The base class of the AMQP 1.0, MQTT and STOMP connections of offenders (misbehaving clients). It counts the
// received packets or frames by type, and waits for them. A subclass parses the input and calls `note`.
import { setTimeout as delay } from 'node:timers/promises';

const waitMsMax = 60_000;

export class CountingClient {
  /** The Client that owns the socket. */
  link = null;
  #counts = new Map();

  note(type) {
    this.#counts.set(type, this.count(type) + 1);
  }

  count(type) {
    return this.#counts.get(type) ?? 0;
  }

  /** Sends bytes, and waits for a packet of type `answer` or for the end of the connection. */
  async ask(bytes, answer = 'close') {
    const before = this.count(answer);
    const giveUpAtMs = performance.now() + waitMsMax;
    this.link.write(bytes);
    while (this.count(answer) === before && !this.link.isClosed) {
      if (performance.now() > giveUpAtMs) throw new Error(`no ${answer} within ${waitMsMax} ms`);
      await delay(2);
    }
  }
}
