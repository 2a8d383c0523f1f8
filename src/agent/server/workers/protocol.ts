/** Everything that passes between the main thread and a read worker. Types only. */

import type { TransferLimits } from '../../../base/limits/transfer-budget.ts'
import type { LogRecord } from '../../../base/logging/log.ts'
import type { OpenWatches } from '../../../base/metrics/callers.ts'
import type { CallerUsage } from '../../../base/metrics/usage-table.ts'
import type { MetricsDelta } from '../../../base/metrics/worker-metrics.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import type { DenialRow } from '../../../core/acl/denials/record.ts'
import type { TakenUses } from '../../../core/use/pending.ts'
import type { KeptConnection } from '../../../host/net/kept-sockets.ts'
import type { Subscription } from '../../../host/workers/broadcast.ts'
import type { ChannelPort, StreamId } from '../../../host/workers/channel.ts'
import type { HttpRelayApi } from '../../../host/workers/http-relay.ts'
import type { SharedUdp } from '../../../host/workers/shared-udp.ts'
import type { DetachedSocket } from '../../../host/workers/sockets.ts'
import type { Method } from '../../../model/rpc.ts'
import type { CachedMethod } from '../../../serve/backend.ts'
import type { Network } from '../../../serve/dns.ts'
import type { Denial } from '../../../serve/dns-log.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { HttpsSettings } from '../../network/tls/tls.ts'

/** What a worker is started with. */
export interface WorkerData {
  config: RuntimeConfig
  nodeId: string
  settings: Settings
  /** The memory of a `SharedStatus`. */
  status: SharedArrayBuffer
  feed: Subscription
  /** The port of the `Channel`. */
  port: ChannelPort
  /** `SocketSender.adopted`. */
  adopted: Int32Array
  /** This worker's budget for caches. */
  cacheBudgetBytes: number
  transferLimits: TransferLimits
}

/** What can change while a worker runs. */
export interface Settings {
  reloadable: Pick<RuntimeConfig, 'dns' | 'translateWanAddrs' | 'telemetry'>
  /** The agent's tokens that reads use. */
  tokens: Record<'default' | 'dns' | 'agent_recovery', string>
  /** A rate limit is on, so the main thread has to count every request. */
  rateLimited: boolean
}

/** The ordered feed. A worker has handled all published messages before it serves a read. */
export type FeedMessage =
  /** Replaces the state, at the start and after a restore. `restoredAt` is the index of the server's latest restore. */
  | { kind: 'state'; stream: StreamId; restoredAt: Index | undefined }
  | { kind: 'entries'; packed: Uint8Array }
  | { kind: 'settings'; settings: Settings }

/** A connection that the main thread has accepted. */
export interface HandedOver extends DetachedSocket {
  secure: boolean
  /** Present with the first HTTPS connection, and with the first after a change. */
  tls?: HttpsSettings
}

/** What a worker has done since its previous report. */
export interface Report {
  reads: number
  /** Estimated time spent on them. */
  readMs: Millis
  /** Time that its event loop was not idle. */
  busyMs: Millis
}

/** What the main thread offers to a worker. RPC replies are in their wire format. */
export interface MainApi extends HttpRelayApi {
  rpc(call: { method: Method; args: unknown }): Uint8Array
  cached(call: { method: CachedMethod; args: unknown }): { reply: Uint8Array; hit: boolean; ageMs: Millis }
  /** Resolves once a quorum has confirmed that this server leads. */
  verifyLeader(_: null): void
  recurse(query: { message: Uint8Array; network: Network }): Uint8Array | undefined
  /** The main thread warns of it, so that the warning appears once for all threads. */
  dnsDenial(denial: Denial): void
  log(record: LogRecord): void
  /** Part of what the worker has recorded. All parts precede their report. */
  metrics(part: MetricsDelta): void
  /** What some callers have used since they were last passed on. */
  callers(usage: CallerUsage[]): void
  /** What ACLs have refused since it was last passed on. */
  denials(rows: DenialRow[]): void
  /** The uses that it has served since they were last passed on. */
  uses(taken: TakenUses): void
  connectionClosed(id: number): void
}

/** What a worker offers to the main thread. */
export interface WorkerApi {
  /** Resolves once the worker has its state and serves these DNS sockets. */
  open(udp: SharedUdp[]): void
  serve(connection: HandedOver): void
  report(_: null): Report
  /** Passes on the usage of all callers, and the denials, first. */
  openWatches(_: null): OpenWatches[]
  /** Closes up to this many connections, each after a read, so that their clients reconnect to another thread. */
  shed(connections: number): void
  /**
   * A retired worker serves no DNS, asks each client to reconnect, and closes idle connections once it gets no more
   * requests.
   */
  setRetired(retired: boolean): void
  /**
   * While its server is cut off, a worker serves no DNS and relays all requests, since only the main thread can correct
   * a result by the server's own instances.
   */
  setCutOff(isCutOff: boolean): void
  /** The steps of `Drainable`, for a retired worker. */
  prepare(_: null): string | undefined
  cancel(_: null): void
  drain(_: null): KeptConnection[]
  /** Ends blocking queries and closes all connections, after a grace period for the requests in flight. */
  stop(_: null): Report
}
