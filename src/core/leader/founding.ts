/** Decides whether a server with an empty log founds a cluster (docs/internals/founding.md). */
import { type BootstrapConflict, bootstrapPeers, type Peer, type ServerIdentity } from './autopilot.ts'

/** A server that is alive in gossip, and its reply to `Status.RaftStats`. */
export interface SurveyedServer extends ServerIdentity {
  /** "unknown" if it did not respond. */
  log: 'empty' | 'begun' | 'unknown'
  /** The seed that it holds, or from which its cluster was founded; "" for none. */
  seed: string
  /** Its gossip tags have a cluster ID. If its log is empty, they are still those of a lost predecessor. */
  hasClusterTag: boolean
}

export interface FoundingFacts {
  self: SurveyedServer
  others: readonly SurveyedServer[]
  /** The number of servers with which this one may found a cluster, including itself. */
  expected: number
  /** The number of servers, including itself, that a prepared one must reach first. */
  quorum: number
  /** The time for which a server in bootstrap mode waits for silent ones has passed. */
  isOverdue: boolean
}

export type WaitReason = 'silent' | 'too-few' | 'minority' | 'seeds-differ' | 'other-founder'

export type FoundingDecision =
  | { kind: 'found'; servers: Peer[] }
  /** Final: it waits for a leader, even if that server fails. */
  | { kind: 'join'; server: SurveyedServer }
  /** Joining would discard this server's seed for other data. */
  | { kind: 'refuse'; server: SurveyedServer }
  | { kind: 'wait'; reason: WaitReason; servers: readonly SurveyedServer[] }
  | ({ kind: 'conflict' } & BootstrapConflict)

export function decideFounding(facts: FoundingFacts): FoundingDecision {
  return facts.self.seed === '' ? decideEmpty(facts) : decidePrepared(facts)
}

/** With `bootstrap_expect`, every server founds, which is safe because their first entries are equivalent. */
function decideEmpty({ self, others, expected, isOverdue }: FoundingFacts): FoundingDecision {
  const server = others.find(({ log, seed }) => log === 'begun' || seed !== '')
  if (server !== undefined) return { kind: 'join', server }
  const isExcused = ({ hasClusterTag }: SurveyedServer) => expected === 1 && isOverdue && !hasClusterTag
  const silent = others.filter((each) => isUnconfirmed(each) && !isExcused(each))
  return silent.length > 0 ? wait('silent', silent) : foundWith(self, others, expected)
}

/** Only one server founds, because each would choose another first index. */
function decidePrepared({ self, others, expected, quorum }: FoundingFacts): FoundingDecision {
  const begun = others.filter(({ log }) => log === 'begun')
  const server = begun.find(({ seed }) => seed === self.seed)
  if (server !== undefined) return { kind: 'join', server }
  const silent = others.filter(isUnconfirmed)
  if (silent.length > 0) return wait('silent', silent)
  if (begun[0] !== undefined) return { kind: 'refuse', server: begun[0] }
  const prepared = others.filter(({ seed }) => seed !== '')
  const different = prepared.filter(({ seed }) => seed !== self.seed)
  if (different.length > 0) return wait('seeds-differ', different)
  const preferred = prepared.filter((each) => precedes(each, self))
  if (preferred.length > 0) return wait('other-founder', preferred)
  if (others.length + 1 < quorum) return wait('minority', [self, ...others])
  // The others yield to a seed, whatever their own settings are.
  const yielding = others.map((each) => ({ ...each, bootstrap: false, expect: 0 }))
  return foundWith(self, yielding, expected)
}

function foundWith(self: SurveyedServer, others: readonly SurveyedServer[], expected: number): FoundingDecision {
  if (expected === 1) return { kind: 'found', servers: [{ id: self.id, address: self.address, suffrage: 'voter' }] }
  const all = [self, ...others].sort((a, b) => (a.name < b.name ? -1 : 1))
  const servers = bootstrapPeers(all, expected)
  if (servers === undefined) return wait('too-few', all)
  return 'error' in servers ? { kind: 'conflict', ...servers } : { kind: 'found', servers }
}

function isUnconfirmed({ log, hasClusterTag }: SurveyedServer): boolean {
  return log === 'unknown' || (log === 'empty' && hasClusterTag)
}

/** The server that needs the fewest others comes first. */
function precedes(a: SurveyedServer, b: SurveyedServer): boolean {
  if (a.bootstrap !== b.bootstrap) return a.bootstrap
  return a.expect === b.expect ? a.name < b.name : a.expect < b.expect
}

function wait(reason: WaitReason, servers: readonly SurveyedServer[]): FoundingDecision {
  return { kind: 'wait', reason, servers }
}
