/**
 * Topic names and topic filters: their syntax, and which topics a filter matches. Knows nothing of routing keys.
 *
 * Source: MQTT 5.0 §4.7 and §4.8.2.
 */
import { MqttError, ReasonCode } from './errors.ts';
import { readDeviceText, readText } from './fields.ts';

const SHARE_PREFIX = '$share/';
const WILDCARD = /[+#]/;
/** Maximum number of characters of a client's text that an error message quotes. */
const QUOTED_LENGTH_MAX = 80;

/**
 * Decodes the topic of a PUBLISH. Without `isStrict`, the result can be empty or contain wildcards.
 * @throws MqttError
 */
export function readTopic(bytes: Buffer, start: number, end: number, isStrict = true): string {
  if (!isStrict) return readDeviceText(bytes, start, end, 'topic');
  const topic = readText(bytes, start, end, 'topic');
  const problem = topicProblem(topic);
  if (problem !== null) throw new MqttError(ReasonCode.topicNameInvalid, problem);
  return topic;
}

/** Returns why an MQTT string is not a topic name, or null. */
export function topicProblem(topic: string): string | null {
  if (topic === '') return 'a topic must not be empty';
  return WILDCARD.test(topic) ? `the topic ${quoted(topic)} must not contain the wildcards + and #` : null;
}

/** Returns why an MQTT string is neither a filter nor a shared subscription, or null. */
export function filterProblem(text: string): string | null {
  const { shareName, filter } = splitSharedFilter(text);
  if (shareName !== null && (shareName === '' || filter === '' || WILDCARD.test(shareName))) {
    return `${quoted(text)} must have the form $share/<name>/<filter>, without wildcards in the name`;
  }
  if (filter === '') return 'a topic filter must not be empty';
  if (/[^/][+#]|\+[^/]/.test(filter)) return `a wildcard must be a whole level of the filter ${quoted(text)}`;
  return /#./s.test(filter) ? `# must be the last character of the filter ${quoted(text)}` : null;
}

export function splitSharedFilter(text: string): { readonly shareName: string | null; readonly filter: string } {
  if (!text.startsWith(SHARE_PREFIX)) return { shareName: null, filter: text };
  const nameEnd = levelEnd(text, SHARE_PREFIX.length);
  return { shareName: text.slice(SHARE_PREFIX.length, nameEnd), filter: text.slice(nameEnd + 1) };
}

/**
 * Returns whether a valid filter matches a topic, without allocating. A filter that begins with a wildcard does
 * not match a topic that begins with `$`.
 */
export function matchesFilter(filter: string, topic: string): boolean {
  let topicAt = 0;
  for (let at = 0; at <= filter.length;) {
    const end = levelEnd(filter, at);
    const isWildcard = end === at + 1 && (filter[at] === '#' || filter[at] === '+');
    if (isWildcard && at === 0 && topic.startsWith('$')) return false;
    if (isWildcard && filter[at] === '#') return true;
    if (topicAt > topic.length) return false;
    const topicEnd = levelEnd(topic, topicAt);
    if (!isWildcard) {
      if (topicEnd - topicAt !== end - at) return false;
      while (at < end) if (filter.charCodeAt(at++) !== topic.charCodeAt(topicAt++)) return false;
    }
    at = end + 1;
    topicAt = topicEnd + 1;
  }
  return topicAt > topic.length;
}

/** Replaces each level `*` of a filter by `+`. As in RabbitMQ, both are wildcards. */
export function withPlusForStar(filter: string): string {
  return filter.includes('*') ? filter.replace(/(?<=^|\/)\*(?=\/|$)/g, '+') : filter;
}

function levelEnd(text: string, start: number): number {
  const end = text.indexOf('/', start);
  return end < 0 ? text.length : end;
}

/** Quotes a client's text for an error message: shortened, and with control characters escaped. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}...` : text);
}
