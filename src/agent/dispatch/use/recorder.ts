/** Notes the uses that one thread serves, until the agent reports them (reporter.ts). */

import type { Callers } from '../../../base/metrics/callers.ts'
import type { CallerKey } from '../../../base/metrics/usage-table.ts'
import type { Index } from '../../../base/text/units.ts'
import { LOOKUPS, type Lookups } from '../../../core/use/lookups.ts'
import { PendingUses } from '../../../core/use/pending.ts'
import type { Host } from '../../../host/host.ts'
import { DNS_OPERATION } from '../../../model/acl/denials.ts'
import type { UseKind, UseVia } from '../../../model/cluster/use.ts'
import type { UseSink } from '../../../model/cluster/use-sink.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'

/** The operations of the server port, and of the public gRPC ports. All others are HTTP's. */
const OF_AGENTS = /^(?:RPC |gRPC \/(?:subscribe|hashicorp\.consul\.internal)\.)/
const OF_PROXIES = 'gRPC /envoy.'

interface Read {
  Token?: string
  Datacenter?: string
  PeerName?: string
}

export class UseRecorder implements UseSink, Lookups {
  readonly pending = new PendingUses(
    (secret) => this.isValid(secret),
    () => this.onCrowded(),
  )
  /** On a server: the addresses of the agents that report their callers themselves, so that their RPCs do not count. */
  reporting = new Set<string>()
  isValid: (secret: string) => boolean = () => true
  onCrowded = (): void => {}
  readonly #date: Host['date']
  readonly #datacenter: string
  /** By operation, of which there is a fixed set. */
  readonly #vias = new Map<string, UseVia>()
  /** The caller of the read that `read` is told about. Fields, so that a request allocates nothing for it. */
  #via: UseVia = 'http'
  #address = ''
  #secret = ''

  constructor(host: Pick<Host, 'date'>, datacenter: string, callers?: Callers) {
    if (callers !== undefined) callers.onRequest = this.#requested
    this.#date = host.date
    this.#datacenter = datacenter
  }

  readonly #requested = ({ method, address, token }: CallerKey): void => {
    // The token of DNS is one of the agent's own.
    if (token === null || method === DNS_OPERATION) return
    const via = this.#vias.get(method) ?? this.#learnVia(method)
    if (via !== 'rpc' || !this.reporting.has(address!))
      this.pending.add(this.#date(), via, address || LOCAL_SOCKET, token, 'request', '')
  }

  replied<M extends Method>(via: UseVia, address: string, method: M, args: Args<M>, reply: Reply<M> | undefined): void {
    const lookups = LOOKUPS[method]
    if (lookups === undefined || (via === 'rpc' && this.reporting.has(address))) return
    const { Token = '', Datacenter, PeerName } = args as Read
    // The servers of another datacenter record the RPC that reaches them.
    if (PeerName || (Datacenter && Datacenter !== this.#datacenter)) return
    this.#via = via
    this.#address = address || LOCAL_SOCKET
    this.#secret = Token
    lookups(this, args, reply)
  }

  read(kind: UseKind, name: string, found: boolean, index: Index): void {
    const row = this.pending.add(this.#date(), this.#via, this.#address, this.#secret, kind, name)
    if (row === undefined) return
    if (index > 0) row.index = index
    if (index > 0 || row.index === 0) row.found = found || (index === 0 && row.found)
  }

  follows(via: UseVia, address: string, secret: string, service: string): void {
    if (via === 'rpc' && this.reporting.has(address)) return
    const row = this.pending.add(this.#date(), via, address || LOCAL_SOCKET, secret, 'service', service)
    // A proxy's instances may be read with the token of its registration.
    if (row !== undefined && via === 'proxy') row.found = true
  }

  /** What is still open is in use now, however long ago it began. */
  noteWatches(watches: Callers['watches']): void {
    for (const watch of watches) {
      this.#requested(watch)
      watch.noteReads?.()
    }
  }

  #learnVia(method: string): UseVia {
    const ofGrpc = method.startsWith(OF_PROXIES) ? 'proxy' : 'grpc'
    const via = OF_AGENTS.test(method) ? 'rpc' : method.startsWith('gRPC ') ? ofGrpc : 'http'
    this.#vias.set(method, via)
    return via
  }
}

/** The address of the callers on a Unix socket. An empty one would stand for several. */
const LOCAL_SOCKET = 'unix'
