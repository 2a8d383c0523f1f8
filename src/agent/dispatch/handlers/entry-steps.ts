/** A server's part in `consul operator raft skip-entry`, and the RPC handlers of that procedure (skip-entry.ts). */
import type { Log } from '../../../base/logging/log.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { serverOf } from '../../../core/leader/autopilot.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import type { LogEnd } from '../../../core/raft/messages.ts'
import type { Host } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { EntryStatus, EntryStepRequest } from '../../../model/cluster/skip-entry.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { RaftState } from '../../raft/open.ts'
import type { Handlers } from '../routing.ts'
import { type Peer, type RunStep, skipEntry } from './skip-entry.ts'
import type { Snapshots } from './snapshots.ts'

/** For replaying the log up to the entry. The replay goes on afterwards, so a later run gets further. */
const REPLAY_MS: Millis = 15_000
const POLL_MS: Millis = 50
const STEP_MS: Record<EntryStepRequest['Step'], Millis> = {
  inspect: 5000,
  try: REPLAY_MS + 5000,
  hold: 10_000,
  skip: 10_000,
  copy: 600_000,
}

export interface EntryStepsDeps {
  datacenter: string
  host: Pick<Host, 'now' | 'wake'>
  raft: Pick<RaftState, 'id' | 'store' | 'replica' | 'marks'>
  snapshots: Pick<Snapshots, 'copyFrom'>
  pool: Pick<Pool, 'call'>
  members(): readonly SerfMember[]
  authorize: Authorize
  log: Log
}

export type SkipEntryHandlers = Pick<Handlers, 'Operator.RaftSkipEntry' | 'Operator.RaftEntryStep'>

export function skipEntryHandlers(deps: EntryStepsDeps): SkipEntryHandlers {
  const { datacenter: Datacenter, raft, authorize } = deps
  return {
    async 'Operator.RaftSkipEntry'(request) {
      const { Token = '' } = request
      requirePermission(await authorize(Token), 'operator', 'write', '')
      const run: RunStep = (peer, step) => requestStep(deps, peer, { ...step, Datacenter, Token, Coordinator: raft.id })
      return skipEntry(peersOf(deps), run, request)
    },
    async 'Operator.RaftEntryStep'(request) {
      await authorizeStep(deps, request)
      return runStep(deps, request)
    },
  }
}

function peersOf({ datacenter, raft, members }: EntryStepsDeps): Peer[] {
  const known = members().flatMap((member) => serverOf(member, datacenter) ?? [])
  const { servers } = raft.replica.status().configuration
  return servers.map(({ id, address }) => known.find((each) => each.id === id) ?? { id, name: id, address })
}

/** The deadline also covers connecting, and this server's own disk. */
function requestStep(deps: EntryStepsDeps, peer: Peer, request: EntryStepRequest): Promise<EntryStatus> {
  const { host, raft, pool } = deps
  const timeoutMs = STEP_MS[request.Step]
  return new Promise((resolve, reject) => {
    const cancel = host.wake(host.now() + timeoutMs, () => reject(refused('it did not respond in time')))
    const status =
      peer.id === raft.id
        ? runStep(deps, request)
        : pool.call(peer.address, 'Operator.RaftEntryStep', request, { timeoutMs })
    void status.then(resolve, reject).then(cancel)
  })
}

/** A server that has restarted without a leader may lack the token, and has the coordinator check it. */
async function authorizeStep(deps: EntryStepsDeps, request: EntryStepRequest): Promise<void> {
  try {
    requirePermission(await deps.authorize(request.Token), 'operator', 'write', '')
  } catch (error) {
    const coordinator = peersOf(deps).find(({ id }) => id === request.Coordinator && id !== deps.raft.id)
    if (coordinator === undefined || !(error instanceof ConsulError && error.code === 'no-leader')) throw error
    await requestStep(deps, coordinator, { ...request, Step: 'inspect' })
  }
}

async function runStep(deps: EntryStepsDeps, request: EntryStepRequest): Promise<EntryStatus> {
  const { raft, snapshots, log } = deps
  const { Step, Index: index, Term: term, Token = '' } = request
  const entry = { index, term }
  const expectState = (...states: EntryStatus['State'][]) => {
    const { State } = statusOf(deps, index)
    if (!states.includes(State)) throw refused(`cannot ${Step} entry ${index}, which is ${State} here`)
  }
  if (Step === 'try') await tryEntry(deps, entry)
  else if (Step === 'hold') {
    expectState('pending', 'failed', 'held', 'skipped')
    await raft.marks.advance(entry, 'held')
    // It may have arrived since the last step, and be half applied.
    await tryEntry(deps, entry)
    expectState('held', 'skipped')
  } else if (Step === 'skip') {
    expectState('held', 'skipped')
    await raft.marks.advance(entry, 'skipped')
    log.warn('skipping a Raft log entry at the request of an operator', entry)
    raft.replica.skip(entry)
  } else if (Step === 'copy') {
    expectState('failed', 'held')
    const source = peersOf(deps).find(({ id }) => id === request.Source)
    if (source === undefined) throw refused(`server ${request.Source} is not in the Raft configuration`)
    await snapshots.copyFrom(source.address, Token)
  }
  return statusOf(deps, index)
}

/**
 * Applies the log up to the entry, if this server has it. A follower may not have learned of the commit, and a
 * restarted server may have applied and acknowledged the entry before.
 */
async function tryEntry({ host, raft: { store, replica } }: EntryStepsDeps, entry: LogEnd): Promise<void> {
  if (!replica.commitTo(entry)) return
  const hasTried = () => store.applied >= entry.index || replica.stalled() !== undefined
  if (!(await pollUntil(host, hasTried, { intervalMs: POLL_MS, timeoutMs: REPLAY_MS })))
    throw refused('it is still replaying its log')
  const stalledAt = replica.stalled()?.index ?? entry.index
  if (stalledAt < entry.index) throw refused(`it is stalled at entry ${stalledAt}, which comes first`)
}

function statusOf({ raft: { store, replica, marks } }: EntryStepsDeps, index: Index): EntryStatus {
  const [stall, mark] = [replica.stalled(), marks.at(index)]
  const server = { StalledAt: stall?.index ?? 0, Servers: replica.status().configuration.servers.map(({ id }) => id) }
  if (mark?.state === 'skipped') return { ...server, State: 'skipped', Term: mark.term }
  if (store.applied >= index) return { ...server, State: 'applied', Term: 0 }
  if (mark?.state === 'held') return { ...server, State: 'held', Term: mark.term }
  if (stall?.index !== index) return { ...server, State: 'pending', Term: 0 }
  return { ...server, State: stall.isUnknown ? 'unknown' : 'failed', Term: stall.term }
}
