/**
 * The names of the states of tasks, queues, nodes and connections, for the pages of the web UI and the labels of
 * findings. Shovels and federation links are tasks. The web UI imports this file, so it has no imports.
 */

/** The name of each state, and its tone: bad for a problem, warn for a warning, null if nothing is wrong. */
const TONES = {
  running: null,
  down: 'bad',
  blocked: 'bad',
  throttled: 'warn',
  // tasks
  starting: null,
  waiting: 'warn',
  unassigned: 'bad',
  failed: 'bad',
  // queues
  invalid: 'bad',
  minority: 'bad',
  full: 'bad',
  stuck: 'bad',
  'requeue loop': 'bad',
  'nearly full': 'warn',
  paused: 'warn',
  'held back': 'warn',
  'no consumers': 'warn',
  'no retention': 'warn',
  lagging: 'warn',
  slow: 'warn',
  'replica down': 'warn',
  'not in sync': 'warn',
  // nodes
  'memory alarm': 'bad',
  'disk alarm': 'bad',
  'no answer': 'warn',
  drained: 'warn',
} as const;

/** Values of the API and of `list_queues` that have another name on the pages. */
const SYNONYMS = { flow: 'throttled', unsynchronised: 'not in sync', syncing: 'not in sync' } as const;

export type StateName = keyof typeof TONES;
export type State = StateName | keyof typeof SYNONYMS;

/** Returns how a value of the API is shown. An unknown value, which a newer node may send, keeps its text. */
export function shown(state: string): { readonly name: string; readonly tone: 'bad' | 'warn' | null } {
  const name: string = Reflect.get(SYNONYMS, state) ?? state;
  return { name, tone: Reflect.get(TONES, name) ?? null };
}
