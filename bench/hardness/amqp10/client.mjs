// The AMQP 1.0 connection of an offender (a misbehaving client). It sends arbitrary bytes and answers nothing. Out: the
// number of frames received, by performative, and the first error of the broker. Keeps no messages.
import { fieldsOf } from '../../../dist/proto/amqp10/composites.js';
import { FrameParser } from '../../../dist/proto/amqp10/frame-parser.js';
import { Descriptor, described } from '../../../dist/proto/amqp10/values.js';
import { begin, handshake } from '../../../dist/test/proto/amqp10/client-frames.js';
import { Client } from '../../support/client.mjs';
import { CountingClient } from '../counting-client.mjs';

const names = new Map(Object.entries(Descriptor).map(([name, code]) => [code, name]));

export class Amqp10Client extends CountingClient {
  error = '';
  #parser = new FrameParser(this, 2 ** 20);

  /** Returns a connection that has sent nothing. */
  static async dial(address) {
    const client = new Amqp10Client();
    client.link = await Client.dial(address, { onData: (chunk) => client.#parser.push(chunk) });
    return client;
  }

  /** Returns a connection with a session on channel 0. */
  static async open(address) {
    const client = await Amqp10Client.dial(address);
    await client.ask(Buffer.concat([...handshake(address), begin()]), 'begin');
    if (client.count('begin') === 0) throw new Error(`login failed: ${client.toldText()}`);
    return client;
  }

  toldText() {
    return [this.error, this.link.isClosed ? 'closed' : ''].filter((text) => text !== '').join(', ');
  }

  onHeader() {}

  onFrame(_type, _channel, body) {
    const name = names.get(body.descriptor());
    this.note(name);
    this.#parser.expectsHeader = name === 'sasl-outcome';
    if (this.error !== '' || !['sasl-outcome', 'detach', 'end', 'close'].includes(name)) return;
    const { code, error } = fieldsOf(name, described(Descriptor[name], body.value()));
    if (code) this.error = `${name} ${code}`;
    if (!error) return;
    const { condition, description } = fieldsOf('error', error);
    this.error = `${name} ${condition}: ${description}`;
  }
}
