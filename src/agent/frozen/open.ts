/**
 * Assembles a served snapshot: an agent's HTTP, DNS and UI handlers on a state that never changes. It has no Raft, no
 * gossip and none of the leader's duties, so nothing expires, is reaped or dials.
 */
import { containment } from '../../base/containment.ts'
import { close, Disposables } from '../../base/disposables.ts'
import { type Log, silentLog } from '../../base/logging/log.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Address, Host, HttpHandler } from '../../host/host.ts'
import type { Caller } from '../../model/rpc.ts'
import { type Dns, makeDns } from '../../serve/dns.ts'
import { bodyBytesMax, type HttpOptions, makeHttpHandler } from '../../serve/http/index.ts'
import { openUdpAndTcp, uiOf } from '../listeners.ts'
import { dnsOptionsOf, httpOptionsOf, udpReceiver } from '../network/listener-options.ts'
import { PendingQueries } from '../network/pending-queries.ts'
import { frozenBackend } from './backend.ts'
import { guarded } from './guard.ts'
import { frozenHost } from './host.ts'
import { configOf, type FrozenState, loadState } from './state.ts'
import { makeViewer } from './viewer.ts'

export interface SnapshotOptions {
  /** What the UI calls the snapshot. */
  name: string
  /** In the format of a configuration file. Only the keys that shape answers have an effect. */
  settings?: Record<string, unknown>
  /** Opens the DNS listener, which any local user can query. */
  dns?: boolean | undefined
  log?: Log
}

/** `call`, `request` and `queryDns` bypass the listeners. There the snapshot's tokens count, as on a server. */
export interface ServedSnapshot extends Omit<FrozenState, 'store'>, Pick<Caller, 'call'> {
  /** The URL of the HTTP listener, without a trailing slash. */
  http: string
  dns: Address | undefined
  /** The only token that the HTTP listener admits. It reads everything. */
  token: string
  datacenter: string
  request(method: string, url: string, token: string, body?: string): Promise<WholeResponse>
  /** Uses the DNS or default token of the settings. Without one, it sees everything. */
  queryDns(message: Uint8Array, network: 'udp' | 'tcp'): Promise<Uint8Array | undefined>
  close(): Promise<void>
}

interface WholeResponse {
  status: number
  headers: Headers
  body: Uint8Array
}

const LOOPBACK: Address = { host: '127.0.0.1', port: 0 }

/** Listens only once the whole archive is verified. @throws SnapshotError, ConfigError, or any error from `archive` */
export async function serveSnapshot(
  archive: AsyncIterable<Uint8Array>,
  { name, settings, dns: hasDns, log = silentLog }: SnapshotOptions,
): Promise<ServedSnapshot> {
  const { store, ...facts } = await loadState(archive)
  const disposables = new Disposables()
  const listeners = new Disposables()
  disposables.adopt(store, close)
  // Listeners wait for their requests, so they close after the blocking queries have ended.
  disposables.defer(() => listeners.disposeAsync())
  try {
    const config = configOf(store, settings)
    const host = frozenHost(log, facts.takenAt)
    const viewer = makeViewer(host)
    const token = viewer.token.SecretID
    const backend = frozenBackend({ config, host, store, viewer, disposables })
    const dnsOptions = dnsOptionsOf(config, backend)
    const dns = makeDns(backend, dnsOptions)
    const dnsAddress = hasDns ? await listenForDns(host, dns, listeners) : undefined
    const options: HttpOptions = {
      ...httpOptionsOf(config),
      dns: { ...dnsOptions, addresses: dnsAddress ? [joinHostPort(dnsAddress.host, dnsAddress.port)] : [] },
      subRequests: (request) => handle(request),
    }
    const api = makeHttpHandler(backend, options)
    const ui = uiOf(config, host, () => {}, { snapshot: { name, index: facts.index, takenAt: facts.takenAt } })
    const handle = guarded(api, ui, token)
    const limits = { ...config.http.timeouts, contain: containment(host, log) }
    const { address } = listeners.adopt(await host.http(LOOPBACK, bodyBytesMax(options), handle, limits), close)
    return {
      ...facts,
      http: `http://${joinHostPort(address.host, address.port)}`,
      dns: dnsAddress,
      token,
      datacenter: config.datacenter,
      call: backend.call,
      request: requester(api),
      queryDns: async (message, network) => dns[network](message, LOOPBACK.host),
      close: () => disposables.disposeAsync(),
    }
  } catch (error) {
    await disposables.disposeAsync()
    throw error
  }
}

async function listenForDns(host: Host, dns: Dns, listeners: Disposables): Promise<Address> {
  const { udp, tcp } = await openUdpAndTcp(host, LOOPBACK, dns, udpReceiver(dns, new PendingQueries([])), {})
  listeners.adopt(tcp, close)
  return listeners.adopt(udp, close).address
}

function requester(api: HttpHandler): ServedSnapshot['request'] {
  return async (method, url, token, text = '') => {
    const header = (name: string) => (name === 'x-consul-token' ? token : undefined)
    const request = { method, url, header, body: Buffer.from(text), tooLarge: false, remote: LOOPBACK, onAbort() {} }
    const { status, headers: list, body = '' } = await api(request)
    const headers = new Headers()
    for (let at = 0; at < list.length; at += 2) headers.append(list[at]!, list[at + 1]!)
    const chunks: Uint8Array[] = []
    for await (const chunk of typeof body === 'string' || body instanceof Uint8Array ? [body] : body)
      chunks.push(Buffer.from(chunk))
    return { status, headers, body: Buffer.concat(chunks) }
  }
}
