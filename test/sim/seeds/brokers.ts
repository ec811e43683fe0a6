/** Seeds that have found a bug. The effect of a seed changes with the scenario, so each entry describes the bug. */
export const BROKER_SEEDS: readonly { readonly seed: number; readonly found: string }[] = [
  { seed: 2, found: 'a node-down for a former incarnation was applied to the next one, whose queues then hung' },
  { seed: 4, found: 'a leader that was asked twice whether it leads requeued deliveries that were in flight' },
  { seed: 7, found: 'a dead letter was repeated after a change of leader, and was not marked as redelivered' },
  { seed: 18, found: 'a consumer stayed subscribed if its channel closed while it waited for the leader' },
  { seed: 21, found: 'a replica that was cut off before the first message counted as new, and did not catch up' },
  { seed: 192, found: 'a message that was requeued and delivered to another client was claimed for both clients' },
  { seed: 322, found: 'the next leader delivered a message that had been requeued, delivered again and acknowledged' },
  { seed: 1639, found: 'a late frame set the message time back for a second, and messages expired early' },
  { seed: 202493, found: 'a repeated and requeued publish was dead-lettered twice, and was not marked as redelivered' },
  { seed: 2016655, found: 'a purge from a broken link removed messages that were published after its repetition' },
  { seed: 2081183, found: 'dead letters were dropped while only an isolated controller knew their new target queue' },
  { seed: 5830800, found: 'publishes that a link had lost were marked because those of another node were deferred' },
  { seed: 2082022791, found: 'later publishes overtook earlier ones while their queue got its first replicas' },
  { seed: 2082000360, found: 'the check compared replicas before a follower had applied the expiry of a message' },
  { seed: 2082317666, found: 'a leader that had lost a transient publish in a restart stored it twice, unmarked' },
  { seed: 2082300452, found: 'after a slow sync, a failed hand-over of the controller stopped all changes for 10 s' },
  { seed: 2082318903, found: 'the unmarked dead letter of a former leader arrived after its marked repetition' },
];

/** Seeds that have found a bug in the scenario `adoption`. */
export const ADOPTION_SEEDS: typeof BROKER_SEEDS = [
  { seed: 2400328, found: 'messages that a replica fetched while its adopted log was surveyed counted as settled' },
];

/** Seeds that have found a bug in the scenario `damage`. */
export const DAMAGE_SEEDS: typeof BROKER_SEEDS = [
  { seed: 569, found: 'a publish for the former epoch of the same leader made earlier ones look like duplicates' },
  { seed: 300082, found: 'a former raft leader forwarded a proposal in the name of its sender, which ended a link' },
  { seed: 2081300150, found: 'a damaged record of the leader kept the follower with its intact copy from catching up' },
  { seed: 2081300705, found: 'a damaged leader delivered an unconfirmed message after its successor had begun' },
  { seed: 2081400359, found: 'a damaged leader and its successor both delivered a message that was published again' },
];

/** Seeds that have found a bug in the scenario `credits`. */
export const CREDIT_SEEDS: typeof BROKER_SEEDS = [
  { seed: 27, found: 'a repeated publish was not marked if its queue had become replicated meanwhile' },
];

/** Seeds that have found a bug in the scenario `moves`. */
export const MOVE_SEEDS: typeof BROKER_SEEDS = [
  { seed: 201046, found: 'a quorum queue kept two copies of a message that it had requeued as its epoch ended' },
];

/** Seeds that have found a bug in the scenario `troubles`. */
export const TROUBLE_SEEDS: typeof BROKER_SEEDS = [
  { seed: 1190, found: 'a declaration did not renew x-expires while its node had no link to the leader' },
];
