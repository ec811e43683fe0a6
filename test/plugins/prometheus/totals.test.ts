/**
 * A pass over the objects of a node runs in slices. The test closes a connection at each point between two steps of the
 * pass.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  ChannelCounters,
  type ClientConnection,
  ConnectionCounters,
} from '../../../node/broker/front-end/front-end.ts';
import { BrokerMeters } from '../../../node/broker/meters/broker-meters.ts';
import { Churn } from '../../../node/broker/sessions/churn.ts';
import { BrokerConnectionRegistry } from '../../../node/broker/sessions/connection-registry.ts';
import type { MetricSources } from '../../../node/plugins/prometheus/sources.ts';
import { TotalsReader } from '../../../node/plugins/prometheus/totals.ts';

/** Returns a connection that has received 100 bytes, and 10 messages on its only channel. */
function fakeConnection(): ClientConnection {
  const counters = { ...new ConnectionCounters(), receivedBytes: 100 };
  const channel = { counters: { ...new ChannelCounters(), publish: 10 } };
  const channels = () => [{ ...channel, status: () => channel }].values();
  const identity = { vhost: '/', user: 'guest', rights: {} };
  return { identity, counters, channels, status: () => ({ counters }) } as unknown as ClientConnection;
}

function pass(reader: TotalsReader, afterStep: (step: number) => void = () => {}): number[] {
  const steps = reader.read();
  for (let step = 0; ; step++) {
    const { done, value } = steps.next();
    if (done === true) return [value.channels.publish, value.connections.receivedBytes];
    afterStep(step);
  }
}

test('a counter neither falls nor counts twice when a connection closes during a pass', () => {
  for (let closingStep = 0; closingStep < 9; closingStep++) {
    const connections = new BrokerConnectionRegistry(new Churn());
    const middle = fakeConnection();
    for (const connection of [fakeConnection(), middle, fakeConnection()]) connections.add(connection);
    const broker = { connections, meters: new BrokerMeters(), topology: { queuesById: new Map() } };
    const reader = new TotalsReader({ broker } as unknown as MetricSources, null);
    assert.deepEqual(pass(reader), [30, 300]);
    const during = pass(reader, (step) => step === closingStep && connections.remove(middle));
    assert.deepEqual([connections.count, ...during], [2, 30, 300]);
    connections.add(fakeConnection());
    assert.deepEqual(pass(reader), [40, 400]);
  }
});
