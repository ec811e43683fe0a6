// Starts the witness (a well-behaved client) and the offender (a misbehaving client) as separate processes with
// suitable priorities, and measures the broker meanwhile.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { readMemory } from '../support/memory.mjs';

const witnessPriority = '7';
/** A nice value that gives the offender (the misbehaving client) precedence over other programs on the machine. */
const offenderNiceness = '-15';
const sampleMs = 20;

function start(name, word, launcher) {
  const path = fileURLToPath(new URL(name, import.meta.url));
  const stdio = ['ignore', 'inherit', 'inherit', 'ipc'];
  if (launcher.length === 0) return fork(path, [word], { stdio });
  const [program, ...words] = launcher;
  return fork(path, [word], { stdio, execPath: program, execArgv: [...words, process.execPath] });
}

async function answerOf(child, who) {
  const ended = once(child, 'exit').then(([code]) => ({ error: `the ${who} ended with code ${code}` }));
  const [answer] = await Promise.race([once(child, 'message'), ended.then((value) => [value])]);
  if (answer.error !== undefined) throw new Error(answer.error);
  return answer;
}

/**
 * Starts a witness. If `isPublishing` is false, the witness asks for the length of its queue instead of publishing, so
 * that an alarm does not block it.
 */
export async function startWitness({ address, isRealTime, isPublishing = true }) {
  const child = start(
    'witness.mjs',
    JSON.stringify({ ...address, isPublishing }),
    isRealTime ? ['chrt', '--rr', witnessPriority] : [],
  );
  await answerOf(child, 'witness');
  return {
    measure: () => child.send('measure'),
    report() {
      const answer = answerOf(child, 'witness');
      child.send('report');
      return answer;
    },
    stop: () => child.kill('SIGKILL'),
  };
}

/** Resolves when the offender is ready to begin. */
export async function startOffender({ name, address, seconds, isRealTime }) {
  const launcher = isRealTime ? ['nice', '-n', offenderNiceness] : [];
  const child = start('offender.mjs', JSON.stringify({ name, address, seconds }), launcher);
  await answerOf(child, 'offender');
  return {
    async offend() {
      const answer = answerOf(child, 'offender');
      child.send('go');
      return answer;
    },
    stop: () => child.kill('SIGKILL'),
  };
}

/** Samples the memory of the broker continuously, in MB. */
export class MemoryWatch {
  #pid;
  #timer;
  rss = 0;
  anon = 0;

  constructor(pid) {
    this.#pid = pid;
    this.#timer = setInterval(() => this.look(), sampleMs);
    this.look();
  }

  /** Returns the current values. */
  look() {
    if (this.#pid === null) return { rss: Number.NaN, anon: Number.NaN };
    const { rssKib, anonKib } = readMemory(this.#pid);
    const now = { rss: rssKib / 1024, anon: anonKib / 1024 };
    this.rss = Math.max(this.rss, now.rss);
    this.anon = Math.max(this.anon, now.anon);
    return now;
  }

  stop() {
    clearInterval(this.#timer);
  }
}

/**
 * Returns how many seconds the main thread of a process has run, and how many seconds it has waited for a processor.
 */
export function processorTime(pid) {
  if (pid === null) return { ran: Number.NaN, waited: Number.NaN };
  const [ran, waited] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'latin1').split(' ');
  return { ran: Number(ran) / 1e9, waited: Number(waited) / 1e9 };
}
