/** Fuzzes the encoder of InfluxDB's line protocol. The input has routing key, tag value, key and value, separated by `|`. */
import assert from 'node:assert/strict';
import { InvalidPoint, lineOf } from '../../../node/plugins/influxdb/line.ts';
import { REFUSED, type Target, words } from '../core/target.ts';

const NAME = String.raw`((?:[^\\\n ,=]|\\[ ,=])+)`;
const LINE = new RegExp(
  String.raw`^(?!#)((?:[^\\\n ,]|\\[ ,])+)(?:,tag=${NAME})? ${NAME}="((?:[^\\\n"]|\\["\\])*)" 1$`,
);

export const influxLines: Target = {
  name: 'influx-lines',
  claim: 'a message is refused, or becomes one line from which its texts can be read back',
  casesInTests: 5000,
  corpus: words('cpu|a|load|high', 'a b,c|d=e|f "g|h\\"\ni v=1'),
  dictionary: words('\\', '"', '\n', '\r', ' ', ',', '=', '#', '|'),
  bytesMax: 200,
  generate: null,
  growth: { factor: 3, constant: 20 },
  check: (input) => {
    const [routingKey = '', tag = '', key = '', value = ''] = input.toString().split('|');
    const body = Buffer.from(JSON.stringify({ tag, [key]: value }));
    const message = { routingKey, body, bodyBytes: body.length, serial: 1, storedAtMs: 0 };
    try {
      const line = lineOf({ ...message, properties: { timestamp: null } }, new Set(['tag']));
      const texts = LINE.exec(line)
        ?.slice(1)
        .map((text = '') => text.replace(/\\(.)/g, '$1'));
      assert.deepEqual(texts, [routingKey, tag, key === 'time' ? 'time_' : key, value.replaceAll('\n', '\\n')]);
      return line.length;
    } catch (error) {
      if (error instanceof InvalidPoint) return REFUSED;
      throw error;
    }
  },
};
