/** A rhea connection that sends and receives payloads as bytes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import rhea from 'rhea';
import { annotationsIn, bareOf, DURABLE, join, MESSAGES } from './payloads.ts';

export async function payloadClient(context: TestContext, port: number) {
  const options = {
    host: '127.0.0.1',
    port,
    username: 'guest',
    password: 'guest',
    reconnect: false,
    tcp_no_delay: true,
  };
  const connection = rhea.create_container().connect(options);
  for (const event of ['disconnected', 'connection_error']) connection.on(event, () => {}); // tests stop their nodes
  await once(connection, 'connection_open');

  async function send(address: string, ...payloads: readonly Buffer[]): Promise<void> {
    const sender = connection.open_sender(address);
    await once(sender, 'sendable');
    for (const payload of payloads) {
      sender.send(payload, undefined, 0);
      await once(sender, 'settled');
    }
  }

  async function receive(queue: string, count = 1, outcome: 'accept' | 'reject' = 'accept'): Promise<Buffer[]> {
    // rhea passes a payload only to its decoder.
    const { mock } = context.mock.method(rhea.message, 'decode');
    const receiver = connection.open_receiver({ source: `/queues/${queue}`, credit_window: 0, autoaccept: false });
    receiver.on('message', ({ delivery }) => delivery[outcome]());
    receiver.add_credit(count);
    while (mock.callCount() < count) await once(receiver, 'message');
    mock.restore();
    return mock.calls.map((call) => call.arguments[0]);
  }

  return {
    send,
    receive,
    sendSamples: (address: string, ...head: readonly Buffer[]) =>
      send(address, ...MESSAGES.map((bare) => join(DURABLE, ...head, bare))),
    /** Checks that the samples arrive byte for byte, and returns the annotations of the first one. */
    async expectSamples(queue: string, outcome?: 'reject') {
      const payloads = await receive(queue, MESSAGES.length, outcome);
      const found = payloads.map((payload) => MESSAGES.findIndex((bare) => bare.equals(bareOf(payload))));
      assert.deepEqual(new Set(found), new Set(MESSAGES.keys()));
      return annotationsIn(payloads[0]!);
    },
  };
}
