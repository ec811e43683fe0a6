/** Parses the URL of a publish: `/VHOST/EXCHANGE/ROUTING-KEY?FIELDS`, with percent-encoded segments. */
import { badRequest, HttpRefusal } from '../http-refusal.ts';
import { type Fields, readForm } from './form.ts';

const NAME_BYTES_MAX = 255;
/** The name of the default exchange in the management API. Proxies may remove an empty segment. */
const DEFAULT_EXCHANGE = 'amq.default';
/** Requests through a forward proxy have an absolute URL. */
const ORIGIN = /^https?:\/\/[^/?]*/i;

export interface Target {
  /** As the client sent it. */
  readonly url: string;
  readonly vhost: string;
  readonly exchange: string;
  readonly routingKey: string;
  readonly query: ReadonlyMap<string, Buffer>;
}

/** @throws HttpRefusal */
export function targetOf(url: string): Target {
  const mark = url.indexOf('?');
  const segments = (mark < 0 ? url : url.slice(0, mark)).replace(ORIGIN, '').split('/');
  const [root, vhost = '', exchange = '', routingKey = ''] = segments;
  if (segments.length !== 4 || root !== '' || vhost === '') {
    throw new HttpRefusal(404, 'expected POST /VHOST/EXCHANGE/ROUTING-KEY or GET /stats; write / in a name as %2f');
  }
  const query: Fields = new Map();
  if (mark >= 0) readForm(Buffer.from(url.slice(mark + 1), 'latin1'), query);
  const exchangeName = nameOf('exchange', exchange);
  return {
    url,
    vhost: nameOf('vhost', vhost),
    exchange: exchangeName === DEFAULT_EXCHANGE ? '' : exchangeName,
    routingKey: nameOf('routing key', routingKey),
    query,
  };
}

function nameOf(what: string, segment: string): string {
  let name: string;
  try {
    // Node.js reads the URL as Latin-1, and some clients send UTF-8 without encoding it.
    name = decodeURIComponent(segment.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
  } catch {
    throw badRequest(`${what}: expected percent-encoded UTF-8`); // a refusal: the only error is a URIError
  }
  if (Buffer.byteLength(name) > NAME_BYTES_MAX) throw badRequest(`${what}: expected at most ${NAME_BYTES_MAX} bytes`);
  return name;
}
