/** Seeds that have found a bug. The effect of a seed changes with the scenario, so each entry describes the bug. */
export const BROKER_SEEDS: readonly { readonly seed: number; readonly found: string }[] = [
  { seed: 2, found: 'a node-down of a former life ended what the next one had begun: its queues waited for ever' },
  { seed: 4, found: 'a leader asked twice whether it leads gave back what was on its way to clients' },
  { seed: 7, found: 'a dead letter came again without a word after its source had another leader' },
  { seed: 18, found: 'a channel closed while its consumer waited for the leader, and the consumer stayed' },
  { seed: 21, found: 'a copy that was cut off before the first message counted as new, and did not catch up' },
  { seed: 192, found: 'a message that went back and on to another client was claimed for both at the next leader' },
  {
    seed: 322,
    found: 'a message was given back, delivered again and acked: the next leader heard of both, and gave it again',
  },
  { seed: 1639, found: 'a frame that was late set the message time back for a second: messages expired early' },
  { seed: 202493, found: 'a message that was published twice and given back died twice without a word' },
  {
    seed: 2016655,
    found: 'a purge that waited on a broken link took what was published after the answer to the next one',
  },
  {
    seed: 2081183,
    found:
      'the queue for dead letters was made anew, and only a controller that was cut off knew of it: they went nowhere',
  },
];

/** Seeds that have found a bug in the scenario `adoption`. */
export const ADOPTION_SEEDS: typeof BROKER_SEEDS = [
  {
    seed: 2400328,
    found:
      'what a replica was given again while its log from before the cluster was looked at counted as settled there',
  },
];
