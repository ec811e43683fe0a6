/**
 * Decides what a node with an empty disk does: join a cluster, found one, let another node found one, or
 * wait. Pure: the input is the latest answers of the configured peers, the node's own promise, and how long
 * it has waited.
 *
 * At most one cluster is founded:
 *
 * - The founder needs the promises of a majority of the configured disc peers.
 * - A node promises one candidacy at a time, and stores the promise on disk. It takes the promise back only
 *   when the candidate itself gives up, or comes back with another disk.
 * - A node that hears of a cluster joins it. It also stores a promise that it never takes back, and that its peers
 *   adopt. So none of them founds a cluster when the members stop.
 * - A lost disk forgets its promise. So a node founds a cluster only after all configured peers have answered
 *   or had time to.
 *
 * Source: docs/operating/clustering.md, "Found by DNS, or in Kubernetes".
 */

/** The candidacy in the promise of a node that has heard of a cluster. No candidate has this number. */
export const FOUNDED = 0;

/** The candidate that this node allows to found a cluster, or with `FOUNDED`, the node that has told it of one. */
export interface FoundingPromise {
  readonly nodeId: string;
  readonly name: string;
  readonly candidacy: number;
}

/** The latest answer of a connected peer. */
export interface PeerAnswer {
  readonly nodeId: string;
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** '': it belongs to no cluster. */
  readonly clusterId: string;
  readonly names: readonly string[];
  /** Number of its candidacy. 0: it is not a candidate. */
  readonly candidacy: number;
  readonly grantedTo: string;
  readonly grantedCandidacy: number;
}

export interface FoundingView {
  readonly nodeId: string;
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** Names of the configured peers and of this node, sorted, each once. */
  readonly names: readonly string[];
  /**
   * Number of nodes that must be known by name before one founds a cluster. Infinity: this node may only join
   * one.
   */
  readonly namesMin: number;
  readonly answers: readonly PeerAnswer[];
  /** The first peer that has shown that a cluster exists, even if it has no link any more. Null: none. */
  readonly informant: Pick<PeerAnswer, 'nodeId' | 'name'> | null;
  /** Why `names` is not reliable yet, or null. */
  readonly obstacle: string | null;
  readonly promise: FoundingPromise | null;
  /** Number of this node's candidacy. 0: it is not a candidate. */
  readonly candidacy: number;
  readonly waitedMs: number;
  /** How long to wait for all configured peers. Afterwards, a majority is enough. Infinity: all are needed. */
  readonly patienceMs: number;
}

export type FoundingDecision =
  | { readonly type: 'join'; readonly clusterId: string }
  | { readonly type: 'found' }
  /** Become a candidate: give this node's promise to itself, and ask the others for theirs. */
  | { readonly type: 'become-candidate' }
  | { readonly type: 'promise'; readonly promise: FoundingPromise }
  /** Withdraw this node's promise or candidacy. */
  | { readonly type: 'withdraw' }
  | { readonly type: 'wait'; readonly text: string };

/** Returns whether the peer belongs to a cluster, or has heard of one. */
export function knowsOfCluster({ clusterId, grantedTo, grantedCandidacy }: PeerAnswer): boolean {
  return clusterId !== '' || (grantedTo !== '' && grantedCandidacy === FOUNDED);
}

export function decideFounding(view: FoundingView): FoundingDecision {
  const { informant, promise } = view;
  if (informant !== null && promise?.candidacy !== FOUNDED) {
    return { type: 'promise', promise: { nodeId: informant.nodeId, name: informant.name, candidacy: FOUNDED } };
  }
  const clusterIds = [...new Set(view.answers.map(({ clusterId }) => clusterId).filter((id) => id !== ''))];
  if (clusterIds.length > 1) return wait(`peers belong to different clusters (${clusterIds.sort().join(', ')})`);
  if (clusterIds.length === 1) return { type: 'join', clusterId: clusterIds[0]! };
  if (promise?.candidacy === FOUNDED) {
    const anew =
      'to form a new, empty cluster instead, run stop_app on all nodes, then force_reset on all, then start_app';
    return wait(`${promise.name} has reported that a cluster exists: waiting for one of its members to start; ${anew}`);
  }
  if (view.obstacle !== null) return wait(view.obstacle);
  if (view.kind === 'ram') return wait(`a ram node cannot found a cluster: waiting for one of ${others(view)}`);
  if (view.names.length < view.namesMin) return wait(whyNamesAreMissing(view));
  const discs = view.answers.filter((answer) => answer.kind === 'disc' && view.names.includes(answer.name));
  const odd = discs.find((answer) => answer.names.join(' ') !== view.names.join(' '));
  if (odd !== undefined) {
    return wait(
      `${odd.name} is configured with other peers (${odd.names.join(', ')}) than this node (${view.names.join(', ')})`,
    );
  }
  if (isPromiseOver(view, discs)) return { type: 'withdraw' };
  const rams = view.answers.filter((answer) => answer.kind === 'ram').map(({ name }) => name);
  const electorate = view.names.filter((name) => !rams.includes(name));
  const present = [view.name, ...discs.map(({ name }) => name)].sort();
  const absent = electorate.filter((name) => !present.includes(name));
  const majority = Math.floor(electorate.length / 2) + 1;
  if (absent.length > 0 && view.patienceMs === Number.POSITIVE_INFINITY) {
    return wait(`all ${electorate.length} nodes are needed to found a cluster: waiting for ${absent.join(', ')}`);
  }
  if (present.length < majority) {
    return wait(
      `${present.length} of ${electorate.length} configured disc nodes answered, ${majority} are needed: waiting for ${absent.join(', ')}`,
    );
  }
  if (absent.length > 0 && view.waitedMs < view.patienceMs) {
    return wait(
      `waiting up to ${view.patienceMs} ms for ${absent.join(', ')} to answer; after that, the other nodes found the cluster`,
    );
  }
  const first = present[0]!;
  return first === view.name ? decideAsFirst(view, discs, majority) : decideAsOther(view, discs, first);
}

/** Returns whether the candidate can't use the promise any more: it is not a candidate now, or has another disk. */
function isPromiseOver({ promise, nodeId, candidacy }: FoundingView, discs: readonly PeerAnswer[]): boolean {
  if (promise === null) return false;
  if (promise.nodeId === nodeId) return promise.candidacy !== candidacy;
  const candidate = discs.find(({ name }) => name === promise.name);
  if (candidate === undefined) return false;
  return candidate.nodeId !== promise.nodeId || candidate.candidacy !== promise.candidacy;
}

function decideAsFirst(view: FoundingView, discs: readonly PeerAnswer[], majority: number): FoundingDecision {
  const { promise, nodeId, candidacy } = view;
  if (promise !== null && promise.nodeId !== nodeId) return waitForPromised(promise);
  if (promise === null) return { type: 'become-candidate' };
  const granted = discs.filter(
    (answer) => answer.grantedTo === nodeId && answer.grantedCandidacy === candidacy && candidacy !== 0,
  );
  if (granted.length + 1 >= majority) return { type: 'found' };
  return wait(`waiting for votes to found the cluster: this node has ${granted.length + 1} of ${majority}`);
}

function decideAsOther(view: FoundingView, discs: readonly PeerAnswer[], first: string): FoundingDecision {
  const { promise, nodeId } = view;
  if (promise !== null && promise.nodeId === nodeId) return { type: 'withdraw' };
  if (promise !== null) return waitForPromised(promise);
  const candidate = discs.find(({ name }) => name === first)!;
  if (candidate.candidacy === 0) return wait(`waiting for ${first} to found the cluster`);
  return { type: 'promise', promise: { nodeId: candidate.nodeId, name: first, candidacy: candidate.candidacy } };
}

function waitForPromised({ name }: FoundingPromise): FoundingDecision {
  return wait(`waiting for ${name} to found the cluster; this node has voted for it`);
}

function whyNamesAreMissing(view: FoundingView): string {
  if (view.namesMin === Number.POSITIVE_INFINITY) {
    return `this node was told to join the cluster of ${others(view)}: waiting for it`;
  }
  return `discovery has found ${view.names.length} of ${view.namesMin} nodes (${view.names.join(', ')}): waiting for the others`;
}

function others({ names, name }: FoundingView): string {
  return names.filter((other) => other !== name).join(', ');
}

function wait(text: string): FoundingDecision {
  return { type: 'wait', text };
}
