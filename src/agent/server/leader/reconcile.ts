/**
 * Reconciles the catalog with the LAN's members while this server leads: on each event, and periodically in case events
 * were missed. The decisions are in core/leader/reconcile.ts.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { fold } from '../../../base/text/text.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import {
  type GossipMember,
  lostCasRace,
  type Reconciliation,
  reconcileNode,
  reconcileUnknown,
  unknownGraceMs,
  unknownMembers,
  verdictOnUnknown,
} from '../../../core/leader/reconcile.ts'
import { nodeById } from '../../../core/store/catalog/catalog.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { nodeKey } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Command, Result } from '../../../model/command.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { MemberEvent } from '../../network/gossip/pool.ts'
import { LateRegistrations } from './late-registrations.ts'
import type { Duty } from './leadership.ts'

const EVERY_MS = 60_000
const REVIEW_MS = 1000
/** About two milliseconds of comparing members with the catalog. */
const MEMBERS_PER_SLICE = 256

export interface ReconcileDeps {
  config: RuntimeConfig
  host: Host
  store: Store
  members(): SerfMember[]
  /** The members that are one node of the catalog, whose names ignore case. */
  named(name: string): SerfMember[]
  /** See `Roster.reportedGoneAt`. */
  reportedGoneAt(name: string): Instant | undefined
  /** Whether a node ID is in the Raft configuration. */
  isPeer(id: string): boolean
  propose(command: Command): Promise<{ result: Result }>
  log: Log
}

export interface CatalogDuty extends Duty {
  /** Reconciles all current members. Rejects if a write fails. */
  all(): Promise<void>
  onMember(event: MemberEvent, member: SerfMember): void
  /** Starts the grace period of the nodes that gossip does not know. It writes nothing. */
  noteUnknown(): void
  forgetUnknown(): void
}

/**
 * Has every server count the grace periods once it has the cluster's state, after its start and after each restore, so
 * that a new leader does not begin them anew.
 */
export function countGraceInAnyRole(
  { host, store }: Pick<ReconcileDeps, 'host' | 'store'>,
  catalog: CatalogDuty,
  isCaughtUp: () => boolean,
): Cancel {
  const arm = () =>
    host.wake(host.now() + REVIEW_MS, () => {
      if (isCaughtUp()) catalog.noteUnknown()
      else cancel = arm()
    })
  let cancel: Cancel = arm()
  const unsubscribe = store.onReplace(() => {
    catalog.forgetUnknown()
    cancel()
    cancel = arm()
  })
  return () => {
    unsubscribe()
    cancel()
  }
}

/**
 * Maximum attempts at a write that loses a CAS race. Such races rarely repeat, and the next periodic reconciliation
 * would catch up.
 */
const TRIES = 3

/**
 * Reads immediately before each write, since the node's own agent may have written in between. It waits for an earlier
 * write for the node: a member that returns while its failure is being committed would seem to need no change.
 */
function nodeWriter({ store, propose, log }: ReconcileDeps) {
  /** The write in flight for each node, by its folded name. */
  const writes = new Map<string, Promise<unknown>>()
  return async (name: string, decide: (txn: ReadTxn) => Reconciliation | undefined): Promise<void> => {
    const key = fold(name)
    for (let tries = 0; tries < TRIES; tries++) {
      while (writes.has(key)) await Promise.allSettled([writes.get(key)])
      const found = store.read(decide)
      if (found === undefined) return
      log[found.level](found.message, found.fields)
      if (found.command === undefined) return
      const write = propose(found.command).finally(() => writes.delete(key))
      writes.set(key, write)
      if (!lostCasRace((await write).result)) return
    }
  }
}

export function reconcileDuty(deps: ReconcileDeps): CatalogDuty {
  const { config, host, store, members, named, isPeer, log } = deps
  const graceMs = unknownGraceMs(config.gossip.lan.join.retryIntervalMs)
  const duration = host.metrics.sample('leader.reconcileMember')
  const isKnown = (name: string) => named(name).length > 0
  const isInCatalog = (name: string) => store.read((txn) => txn.get('nodes', nodeKey(name))) !== undefined
  const late = new LateRegistrations({
    host,
    isInCatalog,
    reconcile(name) {
      if (named(name).some(({ status }) => status === 'left')) logOnError(reconcileName(name))
    },
  })
  let leading = false
  let next: Cancel | undefined
  let cancelGrace: Cancel | undefined
  /** By node name. It outlasts a term, so that frequent elections do not keep a dead node passing. */
  let unknownSince = new Map<string, Instant>()
  const writeWithRetry = nodeWriter(deps)

  /**
   * Reconciles one node. Reads the members again for each attempt, as they may have changed during an earlier write.
   */
  async function reconcileName(name: string, event?: MemberEvent): Promise<void> {
    const startedAt = host.now()
    await writeWithRetry(name, (txn) =>
      reconcileNode(txn, name, named(name).map(gossipMember), config, event === 'join' ? name : undefined),
    )
    duration.add(host.now() - startedAt)
  }

  /** The other live member under whose name the catalog has this member's node ID, as after a rename. */
  function otherName({ name, tags }: Pick<SerfMember, 'name' | 'tags'>): string | undefined {
    const node = store.read((txn) => (tags.id ? nodeById(txn, tags.id) : undefined))
    const isLive =
      node !== undefined && named(node.Node).some((each) => each.status === 'alive' && each.tags.id === tags.id)
    return isLive && fold(node.Node) !== fold(name) ? node.Node : undefined
  }

  async function all(): Promise<void> {
    for (const [position, { name }] of members().entries()) {
      if (position > 0 && position % MEMBERS_PER_SLICE === 0) await host.scheduler.turn('background')
      const same = named(name).map(gossipMember)
      // Most nodes need no write, and are not measured.
      const isDue = same[0]?.name === name && store.read((txn) => reconcileNode(txn, name, same, config)) !== undefined
      // A former name is alive until its failure is detected. Renaming the node back would remove its services.
      if (isDue && (same[0]!.status !== 'alive' || otherName(same[0]!) === undefined)) await reconcileName(name)
    }
    await findUnknown()
    await reviewUnknown()
  }

  async function findUnknown(): Promise<void> {
    const { rows } = store.snapshot()
    const scan = unknownMembers(rows, isKnown)
    const unknown = await host.scheduler.run(scan, undefined, 'background').finally(() => rows.release())
    unknownSince = new Map(unknown.map((name) => [name, unknownSince.get(name) ?? host.now()]))
  }

  /** Reconciles the nodes that gossip does not know, again and again until they have joined or are gone. */
  async function reviewUnknown(): Promise<void> {
    let position = 0
    for (const [name, since] of unknownSince) {
      if (++position % MEMBERS_PER_SLICE === 0) await host.scheduler.turn('background')
      const verdict = verdictOnUnknown(host.now(), since, deps.reportedGoneAt(name), graceMs)
      await writeWithRetry(name, (txn) =>
        isKnown(name) ? undefined : reconcileUnknown(txn, name, verdict, isPeer, config),
      )
      if (!isInCatalog(name)) unknownSince.delete(name)
    }
    cancelGrace?.()
    if (leading && unknownSince.size > 0)
      cancelGrace = host.wake(host.now() + REVIEW_MS, () => logOnError(reviewUnknown()))
  }

  /** Logs a failure; the next round retries. */
  function logOnError(work: Promise<void>): void {
    work.catch((error: unknown) => log.error('failed to reconcile member', { error: messageOf(error) }))
  }

  function arm(): void {
    next = host.wake(host.now() + EVERY_MS, () => {
      logOnError(all())
      arm()
    })
  }

  return {
    all,
    noteUnknown: () => logOnError(findUnknown()),
    forgetUnknown: () => unknownSince.clear(),
    start() {
      leading = true
      arm()
    },
    stop() {
      leading = false
      next?.()
      late.stop()
      cancelGrace?.()
    },
    onMember(event, member) {
      unknownSince.delete(member.name)
      // After a recovery, such a member is about to follow. It gets the grace of an unknown node.
      if (!leading || member.foreign === 'left-behind') return
      logOnError(reconcileName(member.name, event))
      if (event === 'leave') late.onLeft(member.name)
      const successor = event === 'failed' ? otherName(member) : undefined
      if (successor !== undefined) logOnError(reconcileName(successor))
    },
  }
}

function gossipMember({ name, addr, status, tags, vsn }: SerfMember): GossipMember {
  return {
    name,
    addr,
    status,
    tags,
    protocolMin: vsn[0] ?? 0,
    protocolMax: vsn[1] ?? 0,
    protocolCur: vsn[2] ?? 0,
  }
}
