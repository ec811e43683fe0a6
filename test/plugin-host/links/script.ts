/** The answers of a broker that behaves, as frames. */
import { frame } from '../../support/raw-client/connection.ts';
import { encodeContentHeader, encodeMethod, type FieldInputs } from '../../support/raw-client/method-codec.ts';

export const method = (channel: number, name: string, fields: FieldInputs = {}): Buffer =>
  frame(1, channel, encodeMethod(name, fields));

export const header = (channel: number, bodyBytes: number): Buffer =>
  frame(2, channel, encodeContentHeader(60, bodyBytes, { headers: { a: [1] } }));

export const delivery = (channel: number, deliveryTag: number, body = 'body'): Buffer =>
  Buffer.concat([
    method(channel, 'basic.deliver', { deliveryTag }),
    header(channel, body.length),
    frame(3, channel, Buffer.from(body)),
  ]);

/** @param request the name of a method, or `header` for the protocol header */
export function answerTo(request: string, channel: number): Buffer {
  if (request === 'header') return method(0, 'connection.start', { mechanisms: 'PLAIN' });
  if (request === 'connection.start-ok') return method(0, 'connection.tune');
  if (/-ok$|^basic\.(ack|publish)$/.test(request)) return Buffer.alloc(0);
  return method(channel, `${request}-ok`, request === 'queue.declare' ? { queue: 'q' } : {});
}
