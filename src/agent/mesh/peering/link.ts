/**
 * A leader's link to one peer: its stream, its dialer if this cluster dials, and the status that operators see. It
 * lives from the start of the leader's duties, or of the peering, until either ends.
 */
import { containment } from '../../../base/containment.ts'
import type { Limit, ReportLimit } from '../../../base/limits/limits.ts'
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { dialAddresses } from '../../../core/peering/addresses.ts'
import { LinkStatus } from '../../../core/peering/link-status.ts'
import type { StreamEnd } from '../../../core/peering/stream-end.ts'
import { guardedStore } from '../../../core/store/guarded-store.ts'
import { dials } from '../../../core/store/peering/peering.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Peering, StreamView } from '../../../model/peering/peering.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Replica } from '../../raft/replica.ts'
import { connectToPeer } from './dial.ts'
import { Dialer } from './dialer.ts'
import { openExporter } from './exporter.ts'
import { openImporter } from './importer.ts'
import { PeerStream, type Transport, type TransportEvents } from './stream.ts'

/** Generous, since a slow address delays no other; below the attempt's timeout, whose message is less specific. */
const CONNECT_MS: Millis = 9_000
/** Each new stream costs a full export. */
const STREAMS_PER_SECOND = 2
const STREAMS_BURST = 20
const LOG_LINES_PER_SECOND = 0.1
const LOG_LINES_BURST = 10

const RECONNECTS: Limit = {
  name: 'peering_reconnects',
  message: "refused peering stream: the peer reconnects too often; check its leader's log",
}
const DUPLICATE: Limit = {
  name: 'peering_duplicate_streams',
  message:
    "refused peering stream: the peering has a live one; if this lasts, another cluster runs on a copy of the peer's state",
}
const NOT_REPLICATED: Limit = {
  name: 'peering_rejected_resources',
  message: 'a peering resource was not replicated; it is sent again when it changes',
}

export interface LinkDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'connect' | 'locality' | 'peering'>
  /** Dials without this datacenter's TLS. */
  host: Host
  store: Store
  replica: Pick<Replica, 'propose' | 'barrier'>
  /** Whether all servers store named ports. */
  keepsPorts(): boolean
  /** Whether a server runs Consul or an earlier release. */
  isMixed(): boolean
  log: Log
  reportLimit: ReportLimit
  /** The state or the error of this peering has changed. */
  onChange(id: string): void
}

export class PeerLink {
  readonly #deps: LinkDeps
  readonly #status = new LinkStatus()
  readonly #accepts: TokenBucket
  readonly #logLines: TokenBucket
  #peering: Peering
  /** The active stream secret; "" before the peering is established. */
  #secret = ''
  #stream: PeerStream | undefined
  #dialer: Dialer | undefined
  #unwatchAddresses: Cancel | undefined
  #stopped = false
  #logged = ''

  constructor(deps: LinkDeps, peering: Peering) {
    this.#deps = deps
    this.#peering = peering
    this.#accepts = new TokenBucket(STREAMS_PER_SECOND, STREAMS_BURST, deps.host.now())
    this.#logLines = new TokenBucket(LOG_LINES_PER_SECOND, LOG_LINES_BURST, deps.host.now())
  }

  get isConnected(): boolean {
    return this.#stream !== undefined
  }

  view(): StreamView {
    if (this.#stream !== undefined) this.#status.setServices(this.#stream.imported(), this.#stream.exported())
    return this.#status.view()
  }

  /** Marks an acceptor whose dialer was connected to an earlier leader, or before a restore. */
  expectDialer(): void {
    this.#status.fail(this.#deps.host.date(), 'the peer has not connected to this leader yet')
  }

  /** Follows a change of the stored peering or of its active secret. */
  update(peering: Peering, secret: string): void {
    const isReestablished = secret !== this.#secret || peering.PeerID !== this.#peering.PeerID
    this.#peering = peering
    this.#secret = secret
    if (isReestablished) {
      this.#stopDialing()
      if (this.#stream !== undefined) {
        this.#status.fail(
          this.#deps.host.date(),
          'the peering was established again, and its new stream is not open yet',
        )
        this.#deps.onChange(peering.ID)
      }
      this.#replace({ cause: 'denied', message: 'invalid peering stream secret: the peering was established again' })
      if (dials(peering)) this.#startDialing()
    }
    this.#watchAddresses()
  }

  /** Takes an authenticated dialer's stream. It replaces a silent one, whose sender may be a deposed leader. */
  accept(transport: Transport, address: string): TransportEvents | StreamEnd {
    if (this.#stream?.isLive()) {
      this.#deps.reportLimit(DUPLICATE, { ...this.#fields, client: address })
      return { cause: 'lost', message: 'there is an active stream for the given PeerID already' }
    }
    if (this.#accepts.take(this.#deps.host.now())) return this.#run(transport, address)
    this.#deps.reportLimit(RECONNECTS, { ...this.#fields, client: address })
    return { cause: 'limit', message: 'too many streams were opened for this peering, try again later' }
  }

  /** @returns the stream, which stays open until the peer has read that the peering was deleted */
  terminate(): PeerStream | undefined {
    const stream = this.#release()
    stream?.terminate()
    return stream
  }

  stop(end: StreamEnd): void {
    this.#release()?.abort(end)
  }

  get #fields() {
    return { peer_name: this.#peering.Name, peer_id: this.#peering.ID }
  }

  #release(): PeerStream | undefined {
    const stream = this.#stream
    this.#stopped = true
    this.#stream = undefined
    this.#stopDialing()
    return stream
  }

  #startDialing(): void {
    const { host, config, log } = this.#deps
    const { PeerID, Partition } = this.#peering
    if (this.#secret === '') return
    log.secrets.hide(this.#secret)
    const Remote = { Partition, Datacenter: config.datacenter, Locality: config.locality ?? null }
    this.#dialer = new Dialer({
      host,
      open: { PeerID, StreamSecretID: this.#secret, Remote },
      connect: (address, signal) => connectToPeer(host, this.#peering, address, { signal, timeoutMs: CONNECT_MS }),
      onAccepted: (transport, address) => this.#run(transport, address),
      onFailing: (message) => this.#fail(message),
    })
  }

  #stopDialing(): void {
    this.#dialer?.stop()
    this.#dialer = undefined
    this.#unwatchAddresses?.()
  }

  #watchAddresses(): void {
    const { host, store } = this.#deps
    this.#unwatchAddresses?.()
    if (this.#dialer === undefined) return
    const { value, watchSet } = store.trace((txn) => dialAddresses(txn, this.#peering))
    this.#dialer.setAddresses([...new Set([...value.gateways, ...value.direct])])
    this.#unwatchAddresses = store.watch(watchSet, () => host.soon(() => this.#watchAddresses()))
  }

  /** Ends the stream without logging a failure, since another is about to follow. */
  #replace(end: StreamEnd): void {
    const stream = this.#stream
    this.#stream = undefined
    stream?.abort(end)
  }

  #run(transport: Transport, address: string): PeerStream {
    const { host, replica, config, keepsPorts, isMixed, log, reportLimit, onChange } = this.#deps
    const [peering, status] = [this.#peering, this.#status]
    this.#replace({ cause: 'lost', message: 'the stream was replaced by a newer one of the same peering' })
    const contain = containment(host, log)
    // Commit listeners run in the apply path, which must neither see their exceptions nor end a stream.
    const store = guardedStore(this.#deps.store, (error) => {
      contain('peering', error)
      host.soon(() => stream.abort({ cause: 'lost', message: `failed to replicate: ${messageOf(error)}` }))
    })
    const stream = new PeerStream({
      contain,
      host,
      transport,
      remoteId: dials(peering) ? peering.PeerID : '',
      openExporter: (wake) =>
        openExporter({ host, store, peering, datacenter: config.datacenter, connect: config.connect.enabled }, wake),
      openImporter: (events) => openImporter({ host, store, replica, peering, keepsPorts, isMixed }, events),
      observer: {
        received: (message) => {
          status.onReceived(host.date(), message.type)
          if (message.type !== 'response' || !log.on('debug')) return
          const bytes = message.Resource?.Value.length ?? 0
          log.debug('received a resource from a peer', { ...this.#fields, resource: message.ResourceID, bytes })
        },
        exported: () => status.onExported(host.date()),
        outcome: (direction, id, error) => {
          if (error !== undefined) reportLimit(NOT_REPLICATED, { ...this.#fields, direction, resource: id, error })
          if (status.onOutcome(direction, id, error)) onChange(peering.ID)
        },
        suspect: (suspect) => this.#dialer?.suspect(suspect),
        ended: (end) => (this.#stream === stream ? this.#onEnded(stream, end) : undefined),
      },
    })
    this.#stream = stream
    status.connect()
    this.#logged = ''
    if (this.#logLines.take(host.now()))
      log.info('peering stream established', { ...this.#fields, address, dialer: dials(peering) })
    onChange(peering.ID)
    return stream
  }

  #onEnded(stream: PeerStream, { cause, message }: StreamEnd): void {
    const { replica, log } = this.#deps
    this.#status.setServices(stream.imported(), stream.exported())
    this.#stream = undefined
    const dialer = this.#dialer
    const resume = (reason: string) => {
      if (this.#stopped || this.#stream !== undefined) return
      this.#fail(reason)
      dialer?.streamEnded()
    }
    if (cause !== 'terminated') return resume(message)
    log.info('the peer has deleted the peering: marking it as terminated and removing its imports', this.#fields)
    replica
      .propose({ type: 'PeeringTerminateByID', body: { ID: this.#peering.ID } })
      .catch((error: unknown) => resume(`${message}, but marking it as terminated failed: ${messageOf(error)}`))
  }

  #fail(message: string): void {
    const { host, log, onChange } = this.#deps
    if (this.#status.fail(host.date(), message)) onChange(this.#peering.ID)
    // The first reason is how the stream ended; why it does not come back is often another.
    if (message === this.#logged || !this.#logLines.take(host.now())) return
    this.#logged = message
    log.warn('peering is failing', { ...this.#fields, error: message })
  }
}
