/**
 * Plays a script on both brokers and compares the outcomes.
 *
 * If they differ, both brokers play the script again. If any outcome of RabbitMQ then equals one of Warren,
 * the difference depends on timing and does not count.
 */
import type { BrokerAddress } from '../support/raw-client/connection.ts';
import { Typed } from '../support/raw-client/table.ts';
import { type Outcome, Player } from './player.ts';
import type { Script, Step } from './script.ts';

const REPLAYS = 3;

export interface Difference {
  readonly step: number;
  readonly warren: readonly string[];
  readonly rabbit: readonly string[];
}

export class Comparison {
  timingCount = 0;
  runCount = 0;
  private readonly warren: BrokerAddress;
  private readonly rabbit: BrokerAddress;
  private readonly runId = Math.random().toString(36).slice(2, 8);

  constructor(warren: BrokerAddress, rabbit: BrokerAddress) {
    this.warren = warren;
    this.rabbit = rabbit;
  }

  /** Returns the first difference, or null if the brokers agree. */
  async run(script: Script): Promise<Difference | null> {
    const [warren, rabbit] = await this.both(script);
    const difference = firstDifference(warren, rabbit);
    if (difference === null) return null;
    const warrens = [warren];
    const rabbits = [rabbit];
    for (let replay = 0; replay < REPLAYS; replay += 1) {
      const [again, rabbitAgain] = await this.both(script);
      warrens.push(again);
      rabbits.push(rabbitAgain);
      if (!warrens.some((one) => rabbits.some((other) => firstDifference(one, other) === null))) continue;
      this.timingCount += 1;
      return null;
    }
    return difference;
  }

  /**
   * Removes the steps that are not needed to reproduce the difference. fast-check can't shrink scripts in this way,
   * because their length depends on a random choice.
   */
  async shorten(script: Script, untilMs: number): Promise<Script> {
    let shorter = script;
    for (let at = script.length - 1; at >= 0 && performance.now() < untilMs; at -= 1) {
      if (at >= shorter.length) continue;
      const without = shorter.filter((_step, index) => index !== at);
      const [warren, rabbit] = await this.both(without);
      const difference = firstDifference(warren, rabbit);
      // Drop the steps after the difference. If only the final contents of the queues differ, all steps stay.
      if (difference !== null) shorter = without.slice(0, difference.step + 1);
    }
    return shorter;
  }

  /** Returns the script with the answers of both brokers for each step. The first difference is marked. */
  async describe(script: Script): Promise<string> {
    const [warren, rabbit] = await this.both(script);
    const difference = firstDifference(warren, rabbit);
    const lines: string[] = [];
    for (let step = 0; step <= script.length; step += 1) {
      lines.push(step < script.length ? `${step + 1}. ${stepText(script[step])}` : 'at last');
      if (difference?.step !== step) {
        lines.push(...(warren[step] ?? []).map((line) => `     ${line}`));
        continue;
      }
      const same = new Set((warren[step] ?? []).filter((line) => rabbit[step]?.includes(line)));
      lines.push(...[...same].map((line) => `     ${line}`));
      lines.push(...(rabbit[step] ?? []).filter((line) => !same.has(line)).map((line) => `  R  ${line}`));
      lines.push(...(warren[step] ?? []).filter((line) => !same.has(line)).map((line) => `  W  ${line}`));
      break;
    }
    return lines.join('\n');
  }

  private async both(script: Script): Promise<readonly [Outcome, Outcome]> {
    this.runCount += 1;
    const prefix = `d${this.runId}${this.runCount}-`;
    return Promise.all([new Player(this.warren, prefix).play(script), new Player(this.rabbit, prefix).play(script)]);
  }
}

function firstDifference(warren: Outcome, rabbit: Outcome): Difference | null {
  for (let step = 0; step < Math.max(warren.length, rabbit.length); step += 1) {
    const ours = warren[step] ?? [];
    const theirs = rabbit[step] ?? [];
    if (ours.join('\n') !== theirs.join('\n')) return { step, warren: ours, rabbit: theirs };
  }
  return null;
}

/** Returns a short text for a step: fields that are false or empty are omitted. */
function stepText(step: Step | undefined): string {
  if (step === undefined) return '';
  if (step.kind === 'drop' || step.kind === 'goodbye') return `${step.kind} connection ${step.connection}`;
  const { kind, at, ...others } = step;
  const place = `${at.connection}.${at.channel}`;
  if (step.kind === 'method') return `${place} ${step.name} ${given(step.fields)}`;
  if (step.kind === 'malformed') return `${place} ${step.name}`;
  return `${place} ${kind} ${given(others)}`;
}

function given(fields: object): string {
  return JSON.stringify(fields, (_key, value: unknown) => {
    if (value === false || value === '') return undefined;
    if (value instanceof Typed) return `${value.tag}:${String(value.value)}`;
    return typeof value === 'bigint' ? String(value) : value;
  });
}
