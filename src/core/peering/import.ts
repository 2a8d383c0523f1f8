/**
 * Everything that one stream imports, as a core: it queues the received resources, plans them in order, keeps a window
 * of proposals in flight, and replies to each resource when its proposals are applied.
 */
import { unreachable } from '../../base/assert.ts'
import type { Result } from '../../model/command.ts'
import type { PeerResource } from '../../model/peering/peer-stream.ts'
import type { Peering, PeeringTrustBundle } from '../../model/peering/peering.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { fold } from '../store/engine/tables.ts'
import type { ReaderStore } from '../store/guarded-store.ts'
import { activePeering } from '../store/peering/peering.ts'
import { CatalogImport } from './import-catalog.ts'
import { addressesUpdate, bundleFormatError, bundleUpdate, type ControlUpdate } from './import-control.ts'
import { IN_FLIGHT_BYTES_MAX, IN_FLIGHT_MAX, InFlight, type Plan, type Proposal, WAIT } from './import-in-flight.ts'
import { PEER_BYTES_MAX, ROW_BYTES } from './import-rules.ts'

/** With this much queued, the stream stops reading. */
export const QUEUED_MAX = 256
const QUEUED_BYTES_MAX = 1 << 20

export interface ImportOptions {
  peering: Peering
  /** Whether all servers store named ports. */
  keepsPorts(): boolean
  /** Whether a server runs Consul or an earlier release. */
  isMixed(): boolean
  /** Whether the text is one or more X.509 certificates in PEM. */
  isCertificate(pem: string): boolean
  /** Defaults to `PEER_BYTES_MAX`. */
  bytesMax?: number | undefined
}

/** Acknowledges a resource or, with a message, rejects it. */
export type Reply = (error?: string) => void

export type ImportEffect =
  /** Commands must be proposed in order. `applied` must be called with the result. */
  | { kind: 'propose'; proposal: Proposal; applied(result: Result): void }
  | { kind: 'reply'; reply: Reply; error: string | undefined }

interface Received {
  resource: PeerResource
  bytes: number
  reply: Reply | undefined
}

interface Job {
  plan: Plan<string | undefined> | Plan
  reply: Reply | undefined
  /** Its proposals in flight, plus one until the plan has ended. */
  pending: number
  error: string | undefined
}

export class Imports {
  readonly #store: ReaderStore
  readonly #options: ImportOptions
  readonly #inFlight = new InFlight()
  readonly #catalog: CatalogImport
  readonly #queue: Received[] = []
  /** The newest queued version of each service, by lower-case name. */
  readonly #newest = new Map<string, Received>()
  #queuedBytes = 0
  #job: Job | undefined
  #effects: ImportEffect[] = []
  #list: readonly string[] = []
  /** The last bundle, if its trust domain belongs to a cluster that may only be late with the same roots. */
  #contestedBundle: PeeringTrustBundle | undefined

  /** The first `step` must wait until all earlier proposals for this peering are applied. */
  constructor(store: ReaderStore, options: ImportOptions) {
    const { peering, keepsPorts, isMixed, bytesMax = PEER_BYTES_MAX } = options
    this.#store = store
    this.#options = options
    this.#catalog = new CatalogImport(store, this.#inFlight, { peer: peering.Name, keepsPorts, isMixed, bytesMax })
    this.#start(this.#catalog.open(), undefined)
  }

  /** @param bytes the size of its message */
  accept(resource: PeerResource, bytes: number, reply: Reply | undefined): void {
    const received = { resource, bytes, reply }
    this.#queue.push(received)
    this.#queuedBytes += bytes
    if (resource.type === 'service') this.#newest.set(fold(resource.Name), received)
    if (resource.type === 'trust-bundle') this.#contestedBundle = undefined
  }

  get isFull(): boolean {
    return this.#queue.length >= QUEUED_MAX || this.#queuedBytes >= QUEUED_BYTES_MAX
  }

  /** The names in the last list. */
  get imported(): readonly string[] {
    return this.#list
  }

  /** Call when CA roots or trust bundles have changed: the peer does not repeat a rejected bundle. */
  retryBundle(): void {
    const Bundle = this.#contestedBundle
    if (Bundle !== undefined) this.accept({ type: 'trust-bundle', Bundle }, 0, undefined)
  }

  /**
   * Does about a millisecond of work at most.
   * @returns false if nothing can be done until a resource is accepted or a proposal is applied
   */
  step(): boolean {
    if (this.#inFlight.count >= IN_FLIGHT_MAX || this.#inFlight.bytes >= IN_FLIGHT_BYTES_MAX) return false
    // The cleanup of an ended peering relies on this: it waits only for the proposals made before.
    if (this.#store.read((txn) => activePeering(txn, this.#options.peering)) === undefined) return false
    const job = this.#job
    if (job === undefined) return this.#startNext()
    const next = job.plan.next()
    if (next.done === true) {
      this.#job = undefined
      this.#finish(job, next.value ?? undefined)
    } else if (next.value === WAIT) return false
    else if (next.value) this.#propose(job, next.value)
    return true
  }

  take(): ImportEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  close(): void {
    this.#job?.plan.return(undefined)
    this.#catalog.close()
  }

  #start(plan: Job['plan'], reply: Reply | undefined): void {
    this.#job = { plan, reply, pending: 1, error: undefined }
  }

  #startNext(): boolean {
    const cleanup = this.#catalog.nextCleanup()
    if (cleanup !== undefined) {
      this.#start(cleanup, undefined)
      return true
    }
    const received = this.#queue[0]
    if (received === undefined) return false
    const { resource, bytes, reply } = received
    const key = resource.type === 'service' ? fold(resource.Name) : undefined
    const isNewest = key !== undefined && this.#newest.get(key) === received
    // A service waits for its previous version. One that changes faster than that skips versions.
    const isBlocked = resource.type === 'service' && this.#inFlight.hasService(resource.Name)
    if (isBlocked && isNewest) return false
    this.#queue.shift()
    this.#queuedBytes -= bytes
    if (isNewest) this.#newest.delete(key)
    if (!isBlocked) this.#start(this.#plan(resource), reply)
    else if (reply !== undefined) this.#effects.push({ kind: 'reply', reply, error: undefined })
    return true
  }

  *#plan(resource: PeerResource): Plan<string | undefined> {
    switch (resource.type) {
      case 'service':
        return yield* this.#catalog.service(resource.Name, resource.Nodes)
      case 'service-list': {
        const error = yield* this.#catalog.list(resource.Services)
        if (error === undefined) this.#list = resource.Services
        return error
      }
      case 'trust-bundle':
        return yield* this.#planBundle(resource.Bundle)
      case 'server-addresses':
        return yield* this.#update((_, peering) => addressesUpdate(peering, resource.Addresses))
      default:
        return unreachable(resource)
    }
  }

  *#planBundle(bundle: PeeringTrustBundle): Plan<string | undefined> {
    const invalid = bundleFormatError(bundle)
    if (invalid !== undefined) return invalid
    for (const pem of bundle.RootPEMs ?? []) {
      if (!this.#options.isCertificate(pem)) return 'a root of the trust bundle is not a PEM certificate'
      yield
    }
    const error = yield* this.#update((txn, peering) => bundleUpdate(txn, peering, bundle))
    const isLast = !this.#queue.some(({ resource }) => resource.type === 'trust-bundle')
    this.#contestedBundle = error !== undefined && isLast ? bundle : undefined
    return error
  }

  /** Both kinds of update rewrite the peering's row, so each starts from the result of the previous one. */
  *#update(compute: (txn: ReadTxn, peering: Peering) => ControlUpdate): Plan<string | undefined> {
    yield* this.#inFlight.settled()
    const update = this.#store.read((txn) => compute(txn, activePeering(txn, this.#options.peering)!))
    if (typeof update !== 'object') return update
    yield { command: update, bytes: ROW_BYTES }
    return undefined
  }

  #propose(job: Job, proposal: Proposal): void {
    job.pending += 1
    this.#inFlight.add(proposal)
    const applied = (result: Result) => {
      this.#inFlight.remove(proposal)
      this.#catalog.applied(proposal)
      this.#finish(job, errorOf(result))
    }
    this.#effects.push({ kind: 'propose', proposal, applied })
  }

  #finish(job: Job, error: string | undefined): void {
    job.error ??= error
    job.pending -= 1
    if (job.pending > 0 || job.reply === undefined) return
    this.#effects.push({ kind: 'reply', reply: job.reply, error: job.error })
  }
}

function errorOf(result: Result): string | undefined {
  if (result.kind === 'txn') return result.response.Errors?.[0]?.What
  return result.kind === 'failed' ? result.message : undefined
}
