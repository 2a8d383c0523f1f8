/**
 * Everything that one stream exports, as a pull-based core: the trust bundle, the server addresses and the services.
 */
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Instant } from '../../base/text/units.ts'
import type { PeerResource, PeerResourceType } from '../../model/peering/peer-stream.ts'
import type { Peering } from '../../model/peering/peering.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import type { ReaderStore } from '../store/guarded-store.ts'
import { activePeering } from '../store/peering/peering.ts'
import { advertisedAddresses } from './addresses.ts'
import { exportedTrustBundle } from './export-reads.ts'
import { type ExportOptions, ServiceExports } from './export-services.ts'

export type { ExportOptions }

/** A small resource that is read again whenever its watch fires. */
interface WatchedResource {
  read(txn: ReadTxn): PeerResource | undefined
  /** Undefined while it must be read again. */
  unwatch?: (() => void) | undefined
  sent?: PeerResource
}

export class Exports {
  readonly #store: ReaderStore
  readonly #options: ExportOptions
  readonly #changed: () => void
  readonly #watched = new Map<PeerResourceType, WatchedResource>()
  readonly services: ServiceExports

  /** @param changed called during a commit or restore that may have changed an export */
  constructor(store: ReaderStore, options: ExportOptions, changed: () => void) {
    this.#store = store
    this.#options = options
    this.#changed = changed
    this.services = new ServiceExports(store, options, changed)
  }

  subscribe(type: PeerResourceType): void {
    if (type === 'service' || type === 'service-list') this.services.subscribe(type)
    else if (this.#watched.has(type)) return
    else if (type === 'server-addresses') this.#watched.set(type, { read: readAddresses })
    else if (this.#options.connect) this.#watched.set(type, { read: (txn) => readBundle(txn, this.#options.peering) })
  }

  /** Does about a millisecond of work at most. @returns a resource to send, or whether there is more work */
  step(now: Instant): PeerResource | boolean {
    // After a restore or a deletion, the peering's name may belong to another peer.
    if (!this.#isActive()) return false
    for (const watched of this.#watched.values()) {
      const resource = watched.unwatch === undefined ? this.#read(watched) : undefined
      if (resource !== undefined) return resource
    }
    return this.services.step(now)
  }

  wakeAt(): Instant | null {
    return this.#isActive() ? this.services.wakeAt() : null
  }

  close(): void {
    this.services.close()
    for (const { unwatch } of this.#watched.values()) unwatch?.()
  }

  #isActive(): boolean {
    return this.#store.read((txn) => activePeering(txn, this.#options.peering)) !== undefined
  }

  #read(watched: WatchedResource): PeerResource | undefined {
    const { value, watchSet } = this.#store.trace(watched.read)
    watched.unwatch = this.#store.watch(watchSet, () => {
      watched.unwatch = undefined
      this.#changed()
    })
    if (value === undefined || deepEqual(value, watched.sent)) return undefined
    watched.sent = value
    return value
  }
}

function readBundle(txn: ReadTxn, peering: Peering): PeerResource | undefined {
  const Bundle = exportedTrustBundle(txn, peering)
  return Bundle && { type: 'trust-bundle', Bundle }
}

function readAddresses(txn: ReadTxn): PeerResource | undefined {
  const { addresses } = advertisedAddresses(txn)
  // Without any address the peer could never dial again.
  return addresses.length === 0 ? undefined : { type: 'server-addresses', Addresses: addresses }
}
