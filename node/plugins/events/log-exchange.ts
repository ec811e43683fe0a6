/**
 * The log exchange: publishes the node's log to `amq.rabbitmq.log`, with the level as routing key. Off by default.
 * Lines have the text and the fields of the log, without secrets.
 *
 * Source: log exchange of RabbitMQ 3.13.7.
 */
import type { AnnouncedMessage, Announcer } from '../../broker/publishing/announcer.ts';
import type { LogLevel } from '../../config/settings/log.ts';
import { plainText } from '../../logging/log.ts';
import type { Log, LogFields } from '../../plugin-api/log.ts';

export const LOG_EXCHANGE = 'amq.rabbitmq.log';

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error', 'silent'];

/** Where the lines go. */
export interface LogTarget {
  readonly announcer: Announcer;
  readonly nodeName: string;
  readonly vhost: string;
  nowMs(): number;
}

/** Returns a log that publishes the lines from the level `least` on. */
export function publishedLog(least: LogLevel, target: LogTarget): Log {
  const at = (level: LogLevel, key: string) => (text: string, fields?: LogFields) => {
    if (LEVELS.indexOf(level) >= LEVELS.indexOf(least)) publish(target, key, text, fields);
  };
  return {
    debug: at('debug', 'debug'),
    info: at('info', 'info'),
    warn: at('warn', 'warning'),
    error: at('error', 'error'),
  };
}

/** @param routingKey RabbitMQ's name of the level */
function publish(target: LogTarget, routingKey: string, text: string, fields: LogFields = {}): void {
  const { announcer, vhost, nodeName } = target;
  if (!announcer.isWanted(vhost, LOG_EXCHANGE)) return;
  const nowMs = target.nowMs();
  const time = new Date(nowMs).toISOString().replace('T', ' ').replace('Z', '+00:00');
  const line = `${time} [${routingKey}] ${plainText(text, fields)}\n`;
  const messages = (): readonly AnnouncedMessage[] => [
    {
      routingKey,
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
