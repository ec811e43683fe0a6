/**
 * Applies several commands as one: either all of them take effect or none does. The work is done in steps of limited
 * size, because a batch may contain a hundred thousand commands and must not block the event loop.
 *
 * Commands are applied in order, and every change is recorded. If a command fails, the recorded changes are
 * undone in reverse order. From `beginUndecided` to the last step, the caller must delay all other commands,
 * because nothing else may change the state.
 */
import type { Command, CommandReply } from './commands.ts';
import type { Change } from './definitions.ts';
import { fromJson } from './json-text.ts';
import type { MetadataState } from './state.ts';

/** Commands that take a single step. Only these can be part of a batch. */
export type SimpleCommand = Exclude<
  Command,
  { type: 'found-cluster' | 'batch' | 'batch-part' | 'batch-commit' | 'batch-abort' | 'each' }
>;

export type ApplySimple = (state: MetadataState, command: SimpleCommand, index: number) => CommandReply;

type Phase = 'applying' | 'undoing' | 'closing' | 'done';

export class BatchApplication {
  private readonly state: MetadataState;
  /** Each part is a list of commands or its JSON text. Texts are parsed one at a time. */
  private readonly parts: readonly (string | readonly Command[])[];
  private readonly index: number;
  private readonly applySimple: ApplySimple;
  private readonly lastQueueIdBefore: number;

  private phase: Phase = 'applying';
  private nextPart = 0;
  private commands: readonly Command[] = [];
  private nextCommand = 0;
  /** Number of commands in the parts before `commands`. */
  private commandsBefore = 0;
  private readonly changes: Change[] = [];
  private reply: CommandReply = { type: 'ok' };

  constructor(
    state: MetadataState,
    parts: readonly (string | readonly Command[])[],
    index: number,
    applySimple: ApplySimple,
  ) {
    this.state = state;
    this.parts = parts;
    this.index = index;
    this.applySimple = applySimple;
    this.lastQueueIdBefore = state.lastQueueId;
    state.beginUndecided();
  }

  /** Applies at most `commandsMax` commands, or undoes as many changes. Returns true when everything is done. */
  step(commandsMax: number): boolean {
    switch (this.phase) {
      case 'applying':
        this.applySome(commandsMax);
        return false;
      case 'undoing':
        this.undoSome(commandsMax);
        return false;
      case 'closing':
        if (this.state.closePlaces(commandsMax) === 0) this.phase = 'done';
        return this.isDone;
      case 'done':
        return true;
    }
  }

  get isDone(): boolean {
    return this.phase === 'done';
  }

  /** Changes that are applied and not undone so far, in order. The list grows and shrinks with the steps. */
  get changesSoFar(): readonly Change[] {
    return this.changes;
  }

  /** The result. Valid after `step` has returned true. The caller owns the changes. */
  get applied(): { readonly reply: CommandReply; readonly changes: readonly Change[] } {
    return { reply: this.reply, changes: this.reply.type === 'ok' ? this.changes : [] };
  }

  private applySome(commandsMax: number): void {
    for (let count = 0; count < commandsMax; count++) {
      if (this.nextCommand === this.commands.length) {
        if (this.nextPart === this.parts.length) {
          for (const change of this.state.takeChanges()) this.changes.push(change);
          this.phase = 'closing';
        } else {
          this.openNextPart();
        }
        return;
      }
      const reply = this.applyOne(this.commands[this.nextCommand]!);
      for (const change of this.state.takeChanges()) this.changes.push(change);
      if (reply !== null) {
        this.reply = { type: 'batch-refused', at: this.commandsBefore + this.nextCommand, reply };
        this.phase = 'undoing';
        return;
      }
      this.nextCommand++;
    }
  }

  private openNextPart(): void {
    const part = this.parts[this.nextPart++]!;
    this.commandsBefore += this.commands.length;
    this.commands = typeof part === 'string' ? parsePart(part) : part;
    this.nextCommand = 0;
  }

  /** Returns null if the command succeeded, otherwise its reply. */
  private applyOne(command: Command): CommandReply | null {
    if (!isSimple(command)) return { type: 'refused', reason: `'${command.type}' can't be part of a batch` };
    const reply = this.applySimple(this.state, command, this.index);
    return wentThrough(command, reply) ? null : reply;
  }

  private undoSome(changesMax: number): void {
    for (let count = 0; count < changesMax; count++) {
      const change = this.changes.pop();
      if (change === undefined) {
        this.state.takeChanges();
        this.state.lastQueueId = this.lastQueueIdBefore;
        this.phase = 'closing';
        return;
      }
      this.state.undo(change);
    }
  }
}

/**
 * Returns whether a reply lets the batch continue. Declaring an object that exists, or deleting one that does
 * not, changes nothing and does not undo the batch.
 */
function wentThrough(command: SimpleCommand, reply: CommandReply): boolean {
  switch (reply.type) {
    case 'ok':
    case 'created':
      return true;
    case 'exists':
      return command.type !== 'put-user';
    case 'not-found':
      return command.type.startsWith('delete-');
    default:
      return false;
  }
}

function isSimple(command: Command): command is SimpleCommand {
  switch (command.type) {
    case 'found-cluster':
    case 'register-node':
    case 'batch':
    case 'batch-part':
    case 'batch-commit':
    case 'batch-abort':
    case 'each':
      return false;
    default:
      return true;
  }
}

function parsePart(text: string): readonly Command[] {
  // Safe: `batch-part` wrote this text after checking its commands.
  return fromJson(text) as readonly Command[];
}
