/**
 * Converts between MQTT topics and the keys of a topic exchange, as RabbitMQ 3.13 does: `/` becomes `.`, and `+`
 * becomes `*`. A key does not tell a dot from a slash, so MQTT publishers also give their topic to the router.
 *
 * Unlike in RabbitMQ, a subscriber receives the topic as it was published (`exactTopicOf`), and never an invalid one.
 * These functions create strings: callers cache the results.
 */
import { topicProblem } from '../../../../proto/mqtt/topics.ts';

/** Largest short string of AMQP, and so of a routing key or binding key. */
export const KEY_BYTES_MAX = 255;

/** The first level of a Sparkplug topic has a version with a dot, as in `spBv1.0`. Keys have `___` instead. */
const SPARKPLUG_TOPIC = /^(sp[AB]v\d+)\.(?=\d+\/)/;
const SPARKPLUG_KEY = /^(sp[AB]v\d+)___(?=\d+\/)/;

export class TopicMapping {
  private readonly isSparkplug: boolean;

  constructor(isSparkplug: boolean) {
    this.isSparkplug = isSparkplug;
  }

  /** Returns the key of a topic, or of a filter without `$share/<name>/`. Null if it would exceed KEY_BYTES_MAX. */
  routingKeyOf(topic: string): string | null {
    if (topic.length > KEY_BYTES_MAX) return null;
    const key = (this.isSparkplug ? topic.replace(SPARKPLUG_TOPIC, '$1___') : topic).replaceAll('/', '.');
    return Buffer.byteLength(key) > KEY_BYTES_MAX ? null : key.replaceAll('+', '*');
  }

  /** Returns the topic for the router. Null for an invalid one: subscribers get the topic of its key instead. */
  routedTopicOf(topic: string): string | null {
    return topicProblem(topic) === null ? topic : null;
  }

  /** Returns a valid topic for any key: the empty key gives `/`, and forbidden characters become `_`. */
  topicOf(routingKey: string): string {
    if (routingKey === '') return '/';
    const topic = routingKey.replaceAll('.', '/').replace(/[+#\0]/g, '_');
    return this.isSparkplug ? topic.replace(SPARKPLUG_KEY, '$1.') : topic;
  }

  /**
   * Returns the topic if it cannot be derived from its routing key, so that the message must carry it. Otherwise null.
   */
  exactTopicOf(topic: string): string | null {
    const key = this.routingKeyOf(topic);
    return key !== null && this.topicOf(key) === topic ? null : topic;
  }
}
