// The MQTT 5 connection of an offender (a misbehaving client). It sends arbitrary bytes and acknowledges nothing. Out:
// the number of packets received, by type, and the error codes and texts of the broker. Keeps no messages.
import mqttPacket from 'mqtt-packet';
import { Client } from '../../support/client.mjs';
import { CountingClient } from '../counting-client.mjs';

const version = { protocolVersion: 5 };
const firstErrorCode = 0x80;

export function encode(cmd, fields = {}) {
  return mqttPacket.generate({ cmd, ...fields }, version);
}

export function connectPacket({ user = 'guest', password = 'guest' }) {
  return encode('connect', { ...version, clientId: '', username: user, password });
}

export function subscribePacket(filters, qos) {
  return encode('subscribe', { messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos })) });
}

export class MqttClient extends CountingClient {
  /** The last text for each error code. */
  errors = new Map();

  /** Returns a connection that has sent nothing. */
  static async dial({ host, mqttPort }) {
    const client = new MqttClient();
    const parser = mqttPacket.parser(version).on('packet', (packet) => client.#take(packet));
    client.link = await Client.dial({ host, port: mqttPort }, { onData: (chunk) => parser.parse(chunk) });
    return client;
  }

  static async open(address) {
    const client = await MqttClient.dial(address);
    await client.ask(connectPacket(address), 'connack');
    if (client.errors.size > 0 || client.link.isClosed) throw new Error(`login failed: ${client.toldText()}`);
    return client;
  }

  toldText() {
    const texts = [...this.errors].map((error) => error.join(' ').trim());
    return [...texts, ...(this.link.isClosed ? ['closed'] : [])].join(', ');
  }

  #take({ cmd, reasonCode, granted = [reasonCode], properties }) {
    this.note(cmd);
    for (const code of granted.filter((each) => each >= firstErrorCode)) {
      this.errors.set(`${cmd.toUpperCase()} 0x${code.toString(16)}`, properties?.reasonString ?? '');
    }
  }
}
