/**
 * Runs whole MQTT sessions against a node, with packets that are mutated, truncated, repeated or out of order. A few
 * client identifiers and topics are reused, so a session finds state from earlier sessions.
 *
 * Half of the sessions are sent in one write. The others wait for a ping after each packet, so that deliveries
 * arrive in between. The client's parser checks every packet of the node.
 */
import assert from 'node:assert/strict';
import { MqttError } from '../../../proto/mqtt/errors.ts';
import { PACKET_BYTES_MAX } from '../../../proto/mqtt/packets.ts';
import { RawMqttClient } from '../../plugins/mqtt/support/client.ts';
import { RecordingParser, randomSession, VERSIONS } from '../../proto/mqtt/samples.ts';
import { changed } from '../core/mutate.ts';
import type { Random } from '../core/random.ts';
import { isTaken, REFUSED, seedOf, type Target } from '../core/target.ts';
import type { FuzzedNode } from './fuzzed-node.ts';
import { mqttPackets } from './mqtt.ts';

export function mqttSessionsOf(node: FuzzedNode): Target {
  return {
    ...mqttPackets,
    name: 'mqtt-sessions',
    claim: 'the node answers with valid packets, and closes the connection after an invalid packet or DISCONNECT',
    casesInTests: 800,
    generate,
    check: async (input) => {
      const result = await play(node.mqttPort, input);
      await node.afterSession();
      return result;
    },
  };
}

function generate(random: Random): Buffer {
  const { packets } = randomSession(random, random.pick(VERSIONS), random.below(16), 'fuzz:guest');
  const faults: readonly ((packet: Buffer) => Buffer[])[] = [
    (packet) => [changed(random, packet, mqttPackets)],
    (packet) => [packet.subarray(0, random.below(packet.length))],
    (packet) => [random.pick(packets), packet],
    (packet) => Array<Buffer>(2 + random.below(30)).fill(packet),
    () => [],
  ];
  return Buffer.concat(packets.flatMap((packet) => (random.oneIn(8) ? random.pick(faults)(packet) : [packet])));
}

/** Finds the ends of the valid packets, and whether the node must close the connection by itself. */
function analyse(input: Buffer) {
  const recording = new RecordingParser(PACKET_BYTES_MAX, false); // the node's default is not strict
  const { parser, found } = recording;
  const ends: number[] = [];
  recording.afterPacket = () => ends.push(input.length - parser.bufferedBytes);
  const isValid = isTaken(
    () => parser.push(input),
    (error) => error instanceof MqttError,
  );
  const mustClose = !isValid || found.some((packet) => 'type' in packet && packet.type === 'disconnect');
  return { ends, isValid, mustClose, version: parser.version };
}

async function play(port: number, input: Buffer): Promise<number> {
  const { ends, isValid, mustClose, version } = analyse(input);
  const client = await RawMqttClient.open(port, version);
  try {
    let at = 0;
    for (const end of (seedOf(input) & 1) === 0 ? ends : []) {
      client.send(input.subarray(at, end));
      at = end;
      await client.ping().catch((error: Error) => assert.ok(client.isClosed, error));
    }
    client.send(input.subarray(at));
    if (!mustClose) client.socket.end();
    await client.closed();
  } finally {
    client.destroy();
  }
  const [first, ...later] = client.unread;
  if (first === undefined) return REFUSED;
  assert.ok(first.cmd === 'connack', `${first.cmd} came before CONNACK`);
  const isAccepted = (first.reasonCode ?? first.returnCode) === 0;
  for (const [index, { cmd }] of later.entries()) {
    assert.ok(isAccepted && cmd !== 'connack', `unexpected ${cmd} after CONNACK`);
    if (cmd === 'disconnect')
      assert.ok(
        version === 5 && index === later.length - 1,
        'only the last packet to an MQTT 5 client may be DISCONNECT',
      );
  }
  return isAccepted && isValid ? ends.length : REFUSED;
}
