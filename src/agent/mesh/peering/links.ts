/**
 * Keeps one link per active peering while this server leads, with its gauges, and hands accepted streams to them. This
 * is the entry point of the code that is loaded with the first peering.
 */
import { limitReporter } from '../../../base/limits/limits.ts'
import type { Log } from '../../../base/logging/log.ts'
import { serverAddresses } from '../../../core/peering/addresses.ts'
import type { StreamEnd } from '../../../core/peering/stream-end.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import { dials, isActive } from '../../../core/store/peering/peering.ts'
import type { Cancel } from '../../../host/host.ts'
import { type Peering, type StreamView, TERMINATED } from '../../../model/peering/peering.ts'
import type { CallListener, ServerCall } from '../../../serve/grpc/call.ts'
import type { Replica } from '../../raft/replica.ts'
import { type AcceptorDeps, makeAcceptor } from './acceptor.ts'
import { type LinkDeps, PeerLink } from './link.ts'
import { makeStatusIndexes } from './status-indexes.ts'
import type { PeerStream } from './stream.ts'

const NOT_LEADER: StreamEnd = {
  cause: 'not-leader',
  message: 'node is not a leader anymore; cannot continue streaming',
}
const RESTORED: StreamEnd = { cause: 'lost', message: 'the state was restored from a snapshot' }
const TERMINATED_BY_PEER: StreamEnd = { cause: 'terminated', message: 'the peer has deleted the peering' }

export interface LinksDeps
  extends Pick<LinkDeps, 'config' | 'host' | 'store' | 'keepsPorts' | 'isMixed'>,
    Pick<AcceptorDeps, 'serialize'> {
  replica: Pick<Replica, 'propose' | 'barrier' | 'role'>
  /** The node name of a server, by its Raft address: a new follower may not know its leader's ID. */
  nameOf(address: string): string
  log: Log
}

export interface Links {
  start(): void
  stop(): void
  accept(call: ServerCall): CallListener
  /** Keeps a dialing peering without a stream during `write`, so that nothing is proposed for it behind that write. */
  withoutStream(id: string, write: () => Promise<void>): Promise<void>
  /** Undefined unless the peering is active and this server leads. */
  view(id: string): (StreamView & { Index: number }) | undefined
}

export function openLinks(deps: LinksDeps): Links {
  const { host, store, replica, nameOf, log } = deps
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const indexes = makeStatusIndexes(deps)
  const links = new Map<string, { link: PeerLink; removeGauges: Cancel }>()
  /** Streams of deleted peerings, until they have ended. */
  const draining = new Set<PeerStream>()
  /** The peerings within `withoutStream`. */
  const suspended = new Set<string>()
  /** Empty unless this server leads. */
  let subscriptions: Cancel[] = []
  let isScheduled = false
  const isLeading = () => subscriptions.length > 0

  function schedule(isFresh = false): void {
    if (isScheduled && !isFresh) return
    isScheduled = true
    host.soon(() => {
      isScheduled = false
      reconcile(isFresh)
    })
  }

  /** @param isFresh whether the peerings are new to this leader rather than to the cluster */
  function reconcile(isFresh: boolean): void {
    if (!isLeading()) return
    const peerings = new Map(
      store.read((txn) => Array.from(txn.prefix('peerings', ''), (row) => [row.ID, row] as const)),
    )
    for (const [id, { link, removeGauges }] of links) {
      const peering = peerings.get(id)
      if (peering !== undefined && isActive(peering)) continue
      links.delete(id)
      removeGauges()
      if (peering?.State === TERMINATED) link.stop(TERMINATED_BY_PEER)
      else drain(link.terminate())
    }
    indexes.retain(peerings)
    for (const peering of peerings.values()) {
      if (isActive(peering)) sync(peering, isFresh)
    }
  }

  function drain(stream: PeerStream | undefined): void {
    if (stream === undefined) return
    draining.add(stream)
    void stream.ended.then(() => draining.delete(stream))
  }

  function sync(peering: Peering, isFresh: boolean): PeerLink {
    const secret = store.read((txn) => txn.get('peering-secrets', fold(peering.ID)))?.Stream?.ActiveSecretID ?? ''
    let link = links.get(peering.ID)?.link
    if (link === undefined) {
      link = new PeerLink({ ...deps, reportLimit, onChange: indexes.raise }, peering)
      links.set(peering.ID, { link, removeGauges: addGauges(host, peering, link) })
      if (isFresh) indexes.raiseNow(peering.ID)
      if (isFresh && secret !== '' && !dials(peering)) link.expectDialer()
    }
    link.update(peering, suspended.has(peering.ID) ? '' : secret)
    return link
  }

  function stopLinks(end: StreamEnd): void {
    for (const { link, removeGauges } of links.values()) {
      link.stop(end)
      removeGauges()
    }
    links.clear()
    for (const stream of draining) stream.abort(end)
    indexes.reset()
  }

  function leaderAddress(): string {
    const { leader } = replica.role()
    if (leader === null) return ''
    const name = nameOf(leader.address)
    return store.read(serverAddresses).find(({ node }) => node === name)?.address ?? leader.address
  }

  return {
    start() {
      if (isLeading()) return
      subscriptions = [
        store.onChange(['peerings', 'peering-secrets'], () => schedule()),
        // A peering that the snapshot lacks was not deleted, so its peer must not be told to drop its imports.
        store.onReplace(() => {
          stopLinks(RESTORED)
          schedule(true)
        }),
      ]
      reconcile(true)
    },
    stop() {
      for (const unsubscribe of subscriptions) unsubscribe()
      subscriptions = []
      stopLinks(NOT_LEADER)
    },
    accept: makeAcceptor({
      ...deps,
      isLeading,
      leaderAddress,
      reportLimit,
      onAccepted: (peering, transport, address) => sync(peering, false).accept(transport, address),
    }),
    async withoutStream(id, write) {
      suspended.add(id)
      try {
        reconcile(false)
        await write()
      } finally {
        suspended.delete(id)
        schedule()
      }
    },
    view(id) {
      const view = links.get(id)?.link.view()
      return view && { ...view, Index: indexes.of(id) }
    },
  }
}

/** @returns a function that removes them */
function addGauges(host: LinksDeps['host'], { Name, ID }: Peering, link: PeerLink): Cancel {
  const labels = { peer_name: Name, peer_id: ID }
  const gauges = Object.entries({
    'peering.healthy': () => Number(link.isConnected),
    'peering.exported_services': () => link.view().StreamStatus.ExportedServices?.length ?? 0,
  }).flatMap(([name, read]) => [name, `consul.${name}`].map((each) => [each, read] as const))
  for (const [name, read] of gauges) host.metrics.gauge(name, read, labels)
  return () => {
    for (const [name] of gauges) host.metrics.removeGauge?.(name, labels)
  }
}
