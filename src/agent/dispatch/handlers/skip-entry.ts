/**
 * Runs `consul operator raft skip-entry`. There may be no leader, so the servers agree in two phases: none skips the
 * entry before all have durably promised not to apply it. Every step (entry-steps.ts) can be repeated, so running the
 * procedure again completes an interrupted one.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Index, Term } from '../../../base/text/units.ts'
import type {
  EntryStatus,
  EntryStepRequest,
  SkipEntryRequest,
  SkipEntryResult,
} from '../../../model/cluster/skip-entry.ts'
import { kindOf, refused } from '../../../model/errors.ts'

export interface Peer {
  id: string
  name: string
  address: string
}

export type Step = Pick<EntryStepRequest, 'Step' | 'Index' | 'Term' | 'Source'>
export type RunStep = (peer: Peer, step: Step) => Promise<EntryStatus>

interface Report {
  peer: Peer
  /** Undefined if the step has failed. */
  status?: EntryStatus
  error?: unknown
}

export async function skipEntry(all: Peer[], run: RunStep, request: SkipEntryRequest): Promise<SkipEntryResult> {
  const { Index } = request
  const onEach = (peers: Peer[], Step: Step['Step'], Term: Term, Source = '') =>
    Promise.all(
      peers.map((peer) =>
        run(peer, { Step, Index, Term, Source }).then(
          (status): Report => ({ peer, status }),
          (error: unknown): Report => ({ peer, error }),
        ),
      ),
    )
  const inspected = withoutLost(await onEach(all, 'inspect', 0), request.LostServers ?? [])
  const term = termOfFailure(inspected, Index)
  const silent = inspected.filter(({ status }) => status === undefined)
  const peers = inspected.filter((report) => !silent.includes(report)).map(({ peer }) => peer)
  const tried = await onEach(peers, 'try', term)

  // Once a server has skipped the entry, those that are past it have got it as a no-op, or in a snapshot.
  const isDecided = inState(tried, 'skipped').length > 0
  const source = inState(tried, 'applied')[0] ?? silent.find(({ error }) => kindOf(error) === 'unknown-method')?.peer
  if (source !== undefined && !isDecided) {
    const stalled = inState(tried, 'failed', 'held')
    requireAll(await onEach(stalled, 'copy', term, source.id), `failed to take the state of server "${source.name}"`)
    return { Skipped: false, AppliedBy: source.name, Servers: stalled.map(({ name }) => name).sort() }
  }

  const remaining = inState(tried, 'pending', 'failed', 'held', 'skipped')
  requireAll(silent, 'every server must take part: start it or, if it is gone for good, name it with -lost-server')
  requireAll(tried, 'nothing was changed')
  requireSameServers(tried, all)
  requireAll(await onEach(remaining, 'hold', term), 'the entry was not skipped')
  requireAll(await onEach(remaining, 'skip', term), 'some servers have not skipped the entry yet')
  return { Skipped: true, AppliedBy: '', Servers: remaining.map(({ name }) => name).sort() }
}

function inState(reports: readonly Report[], ...states: EntryStatus['State'][]): Peer[] {
  return reports.filter(({ status }) => status !== undefined && states.includes(status.State)).map(({ peer }) => peer)
}

function withoutLost(reports: readonly Report[], lost: readonly string[]): Report[] {
  const excluded = lost.map((name) => {
    const report = reports.find(({ peer }) => peer.id === name || peer.name === name)
    if (report === undefined) throw refused(`server "${name}" is not in the Raft configuration`)
    if (report.status !== undefined || kindOf(report.error) === 'unknown-method')
      throw refused(`server "${name}" is not lost: it has responded`)
    return report
  })
  return reports.filter((report) => !excluded.includes(report))
}

function termOfFailure(reports: readonly Report[], index: Index): Term {
  if (inState(reports, 'unknown').length > 0)
    throw refused(`entry ${index} is a command of a later version, which may have acknowledged it: upgrade instead`)
  const term = reports.find(({ status }) => status?.Term)?.status?.Term
  if (term !== undefined) return term
  const other = reports.find(({ status }) => status?.StalledAt)
  const hint = other === undefined ? '' : `: server "${other.peer.name}" is stalled at entry ${other.status!.StalledAt}`
  throw refused(`no reachable server is stalled at entry ${index}${hint}`)
}

function requireAll(reports: readonly Report[], outcome: string): void {
  const failed = reports.filter(({ status }) => status === undefined)
  if (failed.length === 0) return
  const causes = failed.map(({ peer, error }) => `server "${peer.name}": ${messageOf(error)}`)
  throw refused(`${causes.join('; ')}; ${outcome}. Then run the command again`)
}

/** A server that lags may not know all others. */
function requireSameServers(reports: readonly Report[], known: readonly Peer[]): void {
  for (const { peer, status } of reports) {
    const other = status?.Servers.find((id) => !known.some((each) => each.id === id))
    if (other !== undefined)
      throw refused(`server "${peer.name}" knows a further server, ${other}: run the command on "${peer.name}"`)
  }
}
