/**
 * Plays a script on both brokers and compares the outcomes.
 *
 * If they differ, both brokers play the script again, with longer and longer pauses, so that a busy machine causes no
 * difference. The script fails only if no outcome of Warren equals one of RabbitMQ. In a further attempt, RabbitMQ is made to
 * requeue in Warren's order (warrens-order.ts). If only the turns of consumers differ, a last one fixes them (turns.ts).
 */
import type { BrokerAddress } from '../support/raw-client/connection.ts';
import { Typed } from '../support/raw-client/table.ts';
import { DROPPING_PREFIX, hasLateTargets } from './exemptions.ts';
import { withoutKeptCopies } from './kept-copies.ts';
import { type Outcome, Player } from './player.ts';
import type { Script, Step } from './script.ts';
import { withFixedTurns } from './turns.ts';
import { WarrensOrderPlayer } from './warrens-order.ts';

/** The pause after each step, for each attempt. */
const PAUSES_MS = [0, 10, 40, 150, 400];

/** `undecided`: no later than Warren differs, RabbitMQ crashes, or differs from itself because of a race. */
export type Verdict =
  'equal' | 'equal when repeated' | "equal in Warren's order" | 'equal with fixed turns' | 'undecided' | 'different';

export class Comparison {
  private runCount = 0;
  private readonly warren: BrokerAddress;
  private readonly rabbit: BrokerAddress;
  private readonly runId = Math.random().toString(36).slice(2, 8);

  constructor(warren: BrokerAddress, rabbit: BrokerAddress) {
    this.warren = warren;
    this.rabbit = rabbit;
  }

  async run(script: Script): Promise<Verdict> {
    const warrens: Outcome[] = [];
    const rabbits: Outcome[] = [];
    let agreed = 0;
    for (const pauseMs of PAUSES_MS) {
      const [warren, rabbit] = await this.both(script, pauseMs);
      warrens.push(warren);
      rabbits.push(rabbit);
      agreed = Math.max(...warrens.flatMap((one) => rabbits.map((other) => firstDifference(one, other))));
      if (agreed === Infinity) return warrens.length === 1 ? 'equal' : 'equal when repeated';
      if (hasCrashed(rabbit[agreed]) && !hasCrashed(warren[agreed])) return 'undecided';
    }
    const reordered = await this.both(script, PAUSES_MS[2]!, WarrensOrderPlayer);
    if (firstDifference(...reordered) === Infinity) return "equal in Warren's order";
    const fixed = withFixedTurns(script, agreed, warrens.at(-1)![agreed], rabbits.at(-1)![agreed]);
    if (fixed !== null && firstDifference(...(await this.both(fixed, PAUSES_MS[2]!))) === Infinity) {
      return 'equal with fixed turns';
    }
    // The attempt without pauses may have been too fast for RabbitMQ.
    return rabbits.slice(2).some((other) => firstDifference(rabbits[1]!, other) <= agreed) ? 'undecided' : 'different';
  }

  /**
   * Removes the steps that are not needed to reproduce the difference. fast-check can't shrink scripts in this way,
   * because their length depends on a random choice.
   */
  private async shorten(script: Script, untilMs: number): Promise<readonly [Script, Outcome, Outcome]> {
    let outcomes = await this.both(script, PAUSES_MS[2]!);
    let shorter = script.slice(0, firstDifference(...outcomes) + 1);
    for (let at = shorter.length - 1; at >= 0 && performance.now() < untilMs; at -= 1) {
      if (at >= shorter.length) continue;
      const without = shorter.toSpliced(at, 1);
      const tried = await this.both(without, PAUSES_MS[1]!);
      const difference = firstDifference(...tried);
      if (difference !== Infinity) [shorter, outcomes] = [without.slice(0, difference + 1), tried];
    }
    return [shorter, ...outcomes];
  }

  /** Returns the shortened script with the answers of both brokers for each step, up to the first difference. */
  async describe(whole: Script, withinMs: number): Promise<string> {
    const [script, warren, rabbit] = await this.shorten(whole, performance.now() + withinMs);
    const difference = firstDifference(warren, rabbit);
    const lines: string[] = [];
    for (let step = 0; step <= script.length; step += 1) {
      lines.push(step < script.length ? `${step + 1}. ${stepText(script[step])}` : 'at last');
      if (difference !== step) {
        lines.push(...(warren[step] ?? []).map((line) => `     ${line}`));
        continue;
      }
      const countIn = (outcome: Outcome, line: string) => outcome[step]?.filter((other) => other === line).length;
      const same = new Set(warren[step]?.filter((line) => countIn(warren, line) === countIn(rabbit, line)));
      lines.push(...[...same].map((line) => `     ${line}`));
      lines.push(...(rabbit[step] ?? []).filter((line) => !same.has(line)).map((line) => `  R  ${line}`));
      lines.push(...(warren[step] ?? []).filter((line) => !same.has(line)).map((line) => `  W  ${line}`));
      break;
    }
    return lines.join('\n');
  }

  private async both(script: Script, pauseMs: number, RabbitPlayer = Player): Promise<readonly [Outcome, Outcome]> {
    this.runCount += 1;
    const prefix = `${hasLateTargets(script) ? DROPPING_PREFIX : 'keep'}${this.runId}${this.runCount}-`;
    const [warren, rabbit] = await Promise.all([
      new Player(this.warren, prefix, pauseMs).play(script),
      new RabbitPlayer(this.rabbit, prefix, pauseMs).play(script),
    ]);
    return [warren, withoutKeptCopies(script, rabbit, warren)];
  }
}

function hasCrashed(lines: readonly string[] = []): boolean {
  return lines.some((line) => /INTERNAL_ERROR|^fault:/.test(line));
}

/** Returns the index of the first step with different answers, or Infinity. */
function firstDifference(warren: Outcome, rabbit: Outcome): number {
  for (let step = 0; step < Math.max(warren.length, rabbit.length); step += 1) {
    const ours = warren[step] ?? [];
    const theirs = rabbit[step] ?? [];
    if (ours.join('\n') !== theirs.join('\n')) return step;
  }
  return Infinity;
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
