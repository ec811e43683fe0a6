/**
 * The log exchange: publishes the node's log to `amq.rabbitmq.log`, with the level as routing key. Off by default.
 *
 * It wraps the log before the node starts. Lines that are logged before the exchange can be used are not published.
 * Lines have the text and the fields of the log, without secrets.
 *
 * Source: log exchange of RabbitMQ 3.13.7.
 */
import type { AnnouncedMessage, Announcer } from '../../broker/announcer.ts';
import type { LogLevel } from '../../config/settings/log.ts';
import { type Log, type LogFields, plainText } from '../../logging/log.ts';
import type { NodeOptions } from '../../wiring/node-options.ts';

export const LOG_EXCHANGE = 'amq.rabbitmq.log';

const LEVELS = ['debug', 'info', 'warn', 'error'] as const;
type Level = (typeof LEVELS)[number];
/** RabbitMQ's names, which are the routing keys. */
const KEYS: Readonly<Record<Level, string>> = { debug: 'debug', info: 'info', warn: 'warning', error: 'error' };

/** Where the lines go. */
export interface LogTarget {
  readonly announcer: Announcer;
  readonly nodeName: string;
  readonly vhost: string;
  nowMs(): number;
}

/** Returns options with a log that is also published, if that is configured. */
export function withLogExchange(options: NodeOptions): NodeOptions {
  const { hasLogExchange, logExchangeLevel } = options.config.values;
  return hasLogExchange ? { ...options, log: new LogExchange(options.log, logExchangeLevel) } : options;
}

export class LogExchange implements Log {
  private readonly log: Log;
  private readonly least: number;
  private target: LogTarget | null = null;

  /** @param log also gets every line */
  constructor(log: Log, level: LogLevel) {
    this.log = log;
    this.least = level === 'silent' ? LEVELS.length : LEVELS.indexOf(level);
  }

  /** Sets where the lines are published. Null stops the publishing. */
  connect(target: LogTarget | null): void {
    this.target = target;
  }

  debug(text: string, fields?: LogFields): void {
    this.log.debug(text, fields);
    this.publish('debug', text, fields);
  }

  info(text: string, fields?: LogFields): void {
    this.log.info(text, fields);
    this.publish('info', text, fields);
  }

  warn(text: string, fields?: LogFields): void {
    this.log.warn(text, fields);
    this.publish('warn', text, fields);
  }

  error(text: string, fields?: LogFields): void {
    this.log.error(text, fields);
    this.publish('error', text, fields);
  }

  private publish(level: Level, text: string, fields: LogFields = {}): void {
    const { target } = this;
    if (target === null || LEVELS.indexOf(level) < this.least) return;
    const { announcer, vhost, nodeName } = target;
    if (!announcer.isWanted(vhost, LOG_EXCHANGE)) return;
    const nowMs = target.nowMs();
    const time = new Date(nowMs).toISOString().replace('T', ' ').replace('Z', '+00:00');
    const line = `${time} [${KEYS[level]}] ${plainText(text, fields)}\n`;
    const messages = (): readonly AnnouncedMessage[] => [
      {
        routingKey: KEYS[level],
        properties: {
          contentType: 'text/plain',
          headers: [['node', { t: 'S', v: nodeName }]],
          timestamp: Math.floor(nowMs / 1000),
        },
        body: Buffer.from(line),
      },
    ];
    announcer.announce({ vhost, exchange: LOG_EXCHANGE, messages });
  }
}
