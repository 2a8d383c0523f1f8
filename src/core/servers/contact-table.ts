/** What each kind of read does, by how a client agent stands with its servers (contact.ts). */

/**
 * The ways in which an agent's contact can be impaired. In none of them it is current. Several can hold at once,
 * since they rest on different evidence: the servers may respond again while no read has been answered yet.
 */
export type Standing =
  /** A read was slow or has failed, and a probe is to tell whether the servers still answer. */
  | 'doubtful'
  /** That probe has failed or is overdue, and no read has been answered since. */
  | 'unanswered'
  /** Gossip has lost all servers, or all are silent. They will mark this agent's side as failed. */
  | 'cut-off'
  /** A server has responded again, but no leader has had the time to record the return of this side. */
  | 'healing'
  /** The first moment of healing, if gossip had lost all servers. */
  | 'reconnecting'
  /** The agent has just dropped its last live server as one of another cluster, and has yet to join a new one. */
  | 'changing-cluster'

/** The first rule whose standing holds decides. Without one, the read goes on as usual. */
const RULES = {
  /** A stale read that has a last known answer. */
  'with-answer': [{ when: 'unanswered', action: 'give-answer' }],
  /** A DNS lookup that has none, and has waited for long. */
  'without-answer': [{ when: 'unanswered', action: 'fail' }],
  /** A result that the cache still holds. */
  'cached-result': [{ when: 'unanswered', action: 'report-no-leader' }],
  /** A read of this datacenter with the trait `readsHealth`. The rules of any call apply to it too. */
  'health-read': [{ when: 'healing', action: 'await-healing' }],
  /** A stream, a view or the feed of ACL changes that is to be opened. */
  'new-watch': [{ when: 'healing', action: 'refuse' }],
  /** What a read of health, a stream or a view delivers. It may have been on its way throughout the partition. */
  result: [{ when: 'healing', action: 'drop' }],
  /** Any call. */
  call: [
    { when: 'changing-cluster', action: 'await-join' },
    { when: 'reconnecting', action: 'probe-and-hold' },
  ],
} as const satisfies Record<string, readonly { when: Standing; action: string }[]>

export type ReadKind = keyof typeof RULES
export type Action<K extends ReadKind> = (typeof RULES)[K][number]['action'] | 'proceed'

export function rulesOf<K extends ReadKind>(kind: K): readonly { when: Standing; action: Action<K> }[] {
  return RULES[kind]
}
