/**
 * Reads the conversations in transcripts.txt, and performs their steps against a broker.
 *
 *   = TITLE                    begins a conversation
 *   # TEXT                     why Warren answers differently
 *   a connects [VERSION]       client a logs in
 *   a > SEND|name:value||body  client a sends a frame. {0} is NUL, and {ack 2} a header of its second MESSAGE
 *   a lists QUEUE              and `gets`, `publishes`, `deletes`: uses a queue through AMQP or the management API
 *   a < ANSWER                 what RabbitMQ has answered to the step above: a frame, `closed`, or JSON
 *   a ! ANSWER                 Warren's answer to the step above. If a step has such lines, they replace those with <
 *
 * Answers have sorted headers and no generated names. The body and the receipt-id of an ERROR are not compared.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'amqplib';
import { repositoryRoot } from '../../../support/repository-root.ts';
import { type Frame, RawStompClient } from '../../../support/stomp/client.ts';
import type { ApiClient } from '../../management/support/api.ts';

export const TRANSCRIPTS_FILE = join(repositoryRoot, 'test/plugins/stomp/conformance/transcripts.txt');

export interface Step {
  readonly line: string;
  readonly recorded: string[];
  readonly own: string[];
}

export interface Transcript {
  readonly title: string;
  readonly notes: string[];
  readonly steps: Step[];
}

export interface StompBroker {
  readonly port: number;
  readonly amqpUrl: string;
  readonly api: ApiClient;
}

export function readTranscripts(): readonly Transcript[] {
  const transcripts: Transcript[] = [];
  for (const line of readFileSync(TRANSCRIPTS_FILE, 'utf8').split('\n')) {
    const steps = transcripts.at(-1)?.steps ?? [];
    if (line.startsWith('= ')) transcripts.push({ title: line.slice(2), notes: [], steps: [] });
    else if (line.startsWith('# ')) transcripts.at(-1)?.notes.push(line);
    else if (line[2] === '<') steps.at(-1)?.recorded.push(line);
    else if (line[2] === '!') steps.at(-1)?.own.push(line.replace('!', '<'));
    else if (line !== '') steps.push({ line, recorded: [], own: [] });
  }
  return transcripts;
}

interface Participant {
  readonly client: RawStompClient;
  readonly messages: Frame[];
  isCloseReported: boolean;
}

export class Conversation {
  private readonly broker: StompBroker;
  private readonly participants = new Map<string, Participant>();
  private answers: string[] = [];

  constructor(broker: StompBroker) {
    this.broker = broker;
  }

  async perform(line: string): Promise<void> {
    const [name = '', verb = '', rest = ''] = /^(\w) (\S+) ?(.*)$/.exec(line)!.slice(1);
    this.answers = [];
    if (verb === 'connects') {
      this.add(name, await RawStompClient.connect(this.broker.port, { 'accept-version': rest || '1.2' }));
    } else if (verb === '>') {
      const participant = this.participants.get(name) ?? this.add(name, await RawStompClient.open(this.broker.port));
      participant.client.socket.write(frameOf(rest, participant.messages));
    } else {
      const result = await this.useQueue(verb, rest);
      if (result !== null) this.answers.push(`${name} < ${sortedJson(result)}`);
    }
  }

  /** Returns the answers since the last step. Only the messages of one subscription keep their order. */
  answersSoFar(): readonly string[] {
    for (const [name, participant] of this.participants) {
      const { client, messages } = participant;
      for (const frame of client.unread.splice(0)) {
        if (frame.command === 'MESSAGE') messages.push(frame);
        this.answers.push(`${name} < ${textOf(frame)}`);
      }
      if (client.isClosed && !participant.isCloseReported) this.answers.push(`${name} < closed`);
      participant.isCloseReported = client.isClosed;
    }
    const rank = (answer: string) => answer.replace(/(MESSAGE).*?(\|subscription:[^|]*|$).*/s, '$1$2');
    return this.answers.toSorted((a, b) => Number(rank(a) > rank(b)) - Number(rank(a) < rank(b)));
  }

  /** Disconnects the remaining clients. Returns the answers that no step has caused. */
  async end(): Promise<readonly string[]> {
    this.answers = [];
    for (const participant of this.participants.values()) {
      if (participant.isCloseReported) continue;
      participant.isCloseReported = true;
      await participant.client.request('DISCONNECT');
      await participant.client.closed();
    }
    return this.answersSoFar();
  }

  private add(name: string, client: RawStompClient): Participant {
    const participant = { client, messages: [], isCloseReported: false };
    this.participants.set(name, participant);
    return participant;
  }

  private async useQueue(verb: string, rest: string): Promise<unknown> {
    const { api, amqpUrl } = this.broker;
    const [queue = '', options = ''] = rest.split(/ (.*)/);
    if (verb === 'lists') {
      const all: { name: string }[] = await api.ok(
        'GET',
        '/api/queues/%2F?columns=name,durable,auto_delete,exclusive,arguments',
      );
      return all.filter(({ name }) => (queue.endsWith('*') ? name.startsWith(queue.slice(0, -1)) : name === queue));
    }
    const connection = await connect(amqpUrl);
    try {
      const channel = await connection.createConfirmChannel();
      if (verb === 'gets') return await channel.get(queue, { noAck: true }).then((got) => got && got.properties);
      if (verb === 'deletes') await channel.deleteQueue(queue);
      else channel.sendToQueue(queue, Buffer.from('from AMQP'), JSON.parse(options));
      await channel.waitForConfirms();
      return null;
    } finally {
      await connection.close();
    }
  }
}

function frameOf(text: string, messages: readonly Frame[]): string {
  const [head = '', body = ''] = text.split('||');
  const filled = head.replace(/\{([\w-]+) (\d)\}/g, (_, header, number) => messages[number - 1]?.headers[header] ?? '');
  return `${filled.replaceAll('|', '\n')}\n\n${body.replaceAll('{0}', '\0')}\0`;
}

function textOf({ command, lines, body }: Frame): string {
  const hidden = command === 'ERROR' ? /^(content-length|receipt-id):/ : /^server:/;
  const head = [command, ...lines.filter((line) => !hidden.test(line)).sort()].join('|');
  const text = command === 'ERROR' || body.length === 0 ? head : `${head}||${body}`;
  return text
    .replace(/[TQ]_[^|]*@@\d+/g, '*')
    .replace(/(session|amq\.gen)-[\w-]+/g, '$1-*')
    .replaceAll('\0', '{0}');
}

function sortedJson(value: unknown): string {
  const isObject = (part: unknown): part is object => typeof part === 'object' && part !== null && !Array.isArray(part);
  return JSON.stringify(value, (_, part) => (isObject(part) ? Object.fromEntries(Object.entries(part).sort()) : part));
}
