/** Says why a server that was prepared from a snapshot starts no cluster. It has a peer, itself, but no Raft log. */
import { type Check, hasLeader, NO_CLUSTER, reportsOf, THIS_AGENT } from '../facts.ts'
import { BACKUP, listOf } from '../wording.ts'

/** A server repeats its reason every 30 seconds. */
const CURRENT_MS = 45_000

/** By the reason that it logs, those that others wait for first: the cause, with `%` for the servers, and the remedy. */
const REASONS: readonly [reason: string, cause: string, remedy: string][] = [
  [
    'seeds-differ',
    'another snapshot was used to prepare %',
    `Stop the servers that have the wrong snapshot, ${BACKUP.directory}, and empty their data directories.`,
  ],
  [
    'silent',
    'it waits for %, which may have a cluster already, to respond or fail',
    'Check that those servers run, and that their RPC ports can be reached with the same TLS settings.',
  ],
  [
    'unresolved',
    'its join addresses do not resolve',
    'Correct retry_join or the DNS names. After 30 seconds, each such address counts as one server.',
  ],
  [
    'too-few',
    'fewer servers than bootstrap_expect have joined, namely %',
    'Start the other servers. If they run, check their retry_join.',
  ],
  [
    'minority',
    'it waits for a majority of the servers that it knows of, and has only %',
    'Start the other servers. If they will not return, start only this one once with -bootstrap.',
  ],
  ['other-founder', 'it leaves that to %', 'Run this command there.'],
]

export const preparedServers: Check = function* (facts) {
  if (hasLeader(facts)) return
  const waiting = reportsOf(facts).flatMap(({ name, Stats, report }) => {
    const logged = report.Log.find(
      ({ Fields, AgeMs }) => Fields.seed && REASONS.some(([reason]) => reason === Fields.reason) && AgeMs < CURRENT_MS,
    )
    return logged !== undefined && Stats.raft?.last_log_index === '0' ? { name, logged } : []
  })
  const base = {
    Severity: 'critical',
    Check: 'bootstrap',
    Manual: 'guides/backups.md#disaster-recovery',
    explains: [
      THIS_AGENT,
      NO_CLUSTER,
      ...facts.agents.map(({ name }) => name),
      ...(facts.members ?? []).map(({ Name }) => Name),
    ],
  } as const
  for (const [reason, cause, Remedy] of REASONS) {
    const found = waiting.find(({ logged }) => logged.Fields.reason === reason)
    if (found === undefined) continue
    const { servers = '', seed, needed, error } = found.logged.Fields
    yield {
      ...base,
      Summary: `${found.name} was prepared from a snapshot, but starts no cluster, because ${cause.replace('%', () => listOf(servers.split(',')))}.`,
      Evidence: [`its seed is ${seed}`, ...(needed ? [`it needs ${needed} servers`] : []), ...(error ? [error] : [])],
      Remedy,
    }
    return
  }
  if (!facts.local?.isPrepared || facts.peers?.length !== 1 || facts.agents[0]?.report !== undefined) return
  yield {
    ...base,
    Summary: 'This server was prepared from a snapshot, and waits for other servers before it starts a cluster.',
    Evidence: ['without a leader, no token lets this command read the exact reason'],
    Remedy:
      'Start as many servers as bootstrap_expect says, or else a majority of them, and prepare none from another snapshot. Its log repeats the reason every 30 seconds, as "not starting a cluster".',
  }
}
