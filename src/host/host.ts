/**
 * The interface to all side effects: clock, randomness, network, disk and processes. An agent runs on the real host
 * (node.ts) in production, and on a simulated one, in virtual time, in tests. This file contains only types.
 */

import type { Socket } from 'node:net'
import type { Contain } from '../base/containment.ts'
import type { Checkable } from '../base/invariants.ts'
import type { Limit, ReportLimit } from '../base/limits/limits.ts'
import type { TransferLimits } from '../base/limits/transfer-budget.ts'
import type { Log } from '../base/logging/log.ts'
import type { Callers } from '../base/metrics/callers.ts'
import type { Metrics } from '../base/metrics/metrics.ts'
import type { Random } from '../base/random.ts'
import type { Instant, Millis, WallMs } from '../base/text/units.ts'
import type { DenialSink } from '../model/acl/denial-sink.ts'
import type { Probe, ProbeCredentials, ProbeResult } from '../model/catalog/check-settings.ts'
import type { UseSink } from '../model/cluster/use-sink.ts'
import type { GzipStreams } from '../wire/archive/gzip.ts'
import type { Paths } from './net/paths.ts'
import type { Memory } from './process/memory.ts'
import type { Stall } from './process/stalls.ts'
import type { Scheduler } from './scheduler.ts'
import type { Disk, DiskEncryption, EventFile, EventFileOptions } from './storage.ts'
import type { TlsServer } from './tls/options.ts'
import type { WallSteps } from './wall-steps.ts'
import type { CertSigner } from './x509/signer.ts'

export type * from './storage.ts'

export type Cancel = () => void

export interface Address {
  /** An IP address. For HTTP and gRPC it can also be `unix://` followed by a socket path; the port is then 0. */
  host: string
  /** 0 selects any free port. */
  port: number
}

/** Work that a restart must not interrupt (docs/internals/restart.md). */
export interface Drainable {
  /** Prepares for `drain` without delaying any request. It is polled. @returns what it still waits for */
  prepare?(): string | undefined | Promise<string | undefined>
  /** Undoes `prepare`. */
  cancel?(): void
  /** Finishes the work in flight, within a deadline of its own, and leaves further work to the next program. */
  drain?(): Promise<void>
}

export interface Listener extends Drainable {
  readonly address: Address
  /** Stops accepting and closes open connections. Resolves when all are closed. */
  close(): Promise<void>
}

/** One address of a local network interface. */
export interface NetworkInterface {
  name: string
  address: string
  family: 4 | 6
  /** True for loopback addresses. */
  internal: boolean
  /** Prefix length of the network. */
  prefixLength: number
  /** The default route uses this interface. */
  defaultRoute: boolean
  /** Absent if the interface is running. */
  link?: 'down' | 'no-carrier'
}

export interface HttpRequest {
  method: string
  /** Path and query as on the request line, not decoded. */
  url: string
  /** First value of the header, by lower-case name. */
  header(name: string): string | undefined
  /** All headers as alternating names and values. Absent in the agent's internal requests. */
  headers?(): readonly string[]
  /** The complete body, within the listener's size limit; empty if the request has none. */
  body: Uint8Array
  /** True if the body exceeded the size limit; `body` is then empty. */
  tooLarge: boolean
  /** Set, with `tooLarge`, if the listener has discarded the body because of `HttpLimits.refusesBody`. */
  isBodyRefused?: boolean | undefined
  /** The body as a stream, for routes without a size limit; `body` is then empty. Throws if the body is truncated. */
  chunks?: AsyncIterable<Uint8Array> | undefined
  remote: Address
  /** Over HTTP/2: the number of streams that its connection has open now. */
  openStreams?: number
  /** Minimum interval between two events of a streamed response. Set for the agent's internal requests. */
  eventIntervalMs?: number
  /** It is one of the blocking queries behind an event stream. */
  isOfEventStream?: boolean
  /** Set when the agent retries an internal request: the error of the previous attempt, which was already logged. */
  previousError?: string | undefined
  /** Calls `run` once if the client disconnects before the response is sent; in a microtask if it already has. */
  onAbort(run: () => void): void
  readonly isAborted?: boolean
  /** Likewise if an HTTP/1 client closes its side. It may have left, or may still read the response. */
  onHalfClose?(run: () => void): void
}

export interface HttpResponse {
  status: number
  /** Alternating names and values. The host adds `Date`, and `Content-Length` or `Transfer-Encoding`. */
  headers: string[]
  body?: string | Uint8Array | BodyChunks
  /** Close the connection after this response. */
  close?: boolean
  /** A live stream: the headers are flushed immediately, and chunks are not buffered for compression. */
  live?: boolean
}

/**
 * A body that is too large to encode at once. Chunks are pulled with backpressure, one per event loop tick. If the
 * client disconnects, the iterator's `return` is called.
 */
export type BodyChunks = (Iterable<string | Uint8Array> & object) | AsyncIterable<Uint8Array>

/** An HTTP request to an external server, sent the way Go's client would send it. */
export interface OutboundRequest {
  method: 'GET' | 'POST' | 'PUT' | 'DELETE'
  url: string
  headers: Record<string, string>
  body: string
  /** CA certificates (PEM) to trust instead of the system's. */
  ca?: string
  /** Client certificate, and CA certificates that take precedence over `ca` and the system's. */
  credentials?: ProbeCredentials
  /** The name to verify the server's certificate against. Defaults to the URL's host. */
  serverName?: string
  /** Skip verification of the server's certificate. */
  skipVerify?: boolean
  /**
   * Return redirects to the caller. By default they are followed, but a request with a body or an Authorization header
   * fails rather than leave its server.
   */
  manualRedirect?: boolean
  /** Takes precedence over the proxy environment variables. */
  proxyUrl?: string
  /** Bypass any proxy, as a request to a metadata service must. */
  noProxy?: boolean
  /** Connect to this Unix socket instead of the URL's host. */
  socketPath?: string
  /** Maximum size of the decompressed response body. Defaults to 4 MiB. */
  bodyBytesMax?: number
  /**
   * For a caller that the status can satisfy. If the body fails, is too large or times out, the response has none. With
   * `unless-success`, the body of a 2xx response is not awaited at all.
   */
  readsBody?: 'if-possible' | 'unless-success'
  timeoutMs: number
  signal?: AbortSignal
}

export interface OutboundResponse {
  status: number
  /** Status code and reason phrase: "200 OK". */
  reason: string
  /** Empty if the response has no Content-Type. */
  contentType: string
  headers?: { [name in 'age' | 'cache-control' | 'location' | 'retry-after']?: string | undefined }
  /** The request's `readsBody` allowed it to be left out. */
  lacksBody?: boolean
  body: Uint8Array
}

/** A request to forward unchanged, as a reverse proxy does. Redirects are not followed. */
export interface RelayRequest {
  /** The upstream URL, `http` or `https`. */
  url: string
  /** Alternating names and values, with one character for each byte. */
  headers: readonly string[]
  /** Timeout for the response headers, and idle timeout between body chunks. */
  timeoutMs: Millis
  /** Maximum size of the response body; a longer response is aborted. */
  bodyBytesMax: number
  /** Aborted when the caller no longer needs the response. */
  signal: AbortSignal
}

/** TLS settings of an HTTPS listener. */
export interface SecureHttp {
  /** Called for each connection, so that a renewed certificate takes effect immediately. */
  server(): TlsServer
  /** Timeout from accepting a connection until its first request. */
  handshakeMs: Millis
}

/** Owner and octal mode of a Unix socket; "" keeps the default. */
export interface SocketPermissions {
  user: string
  group: string
  mode: string
}

export interface HttpTimeouts {
  headersTimeoutMs?: Millis | undefined
  requestTimeoutMs?: Millis | undefined
  /** For a response that the client does not read. */
  responseTimeoutMs?: Millis | undefined
  /** Unlimited if absent. */
  idleTimeoutMs?: Millis | undefined
}

export interface HttpLimits extends HttpTimeouts {
  /** Whether an HTTP/1 request will be refused for overload, so that its large body need not be collected. */
  refusesBody?: ((request: HttpRequest) => boolean) | undefined
  /** Serve HTTPS and reject plaintext connections. */
  secure?: SecureHttp
  socket?: SocketPermissions
  /** Maximum concurrent connections per client address; further ones get a 429. Unlimited if absent or 0. */
  connsPerClientMax?: number
  /** Raises that maximum for the first seconds, because a restart has closed the clients' connections. */
  expectsReconnects?: boolean
  /** Maximum size of the request line and headers. Defaults to 1 MiB. */
  headBytesMax?: number
  /** The budgets for requests and for unread responses. By default they follow the memory limit. */
  transfers?: TransferLimits
  closeGraceMs?: number
  /**
   * Offers a TCP connection that was just accepted to another thread.
   * @param release to be called when a connection that was taken has closed
   * @returns whether it was taken
   */
  handOver?(socket: Socket, release: () => void): boolean
  /** Reports an exception that has ended a connection. If absent, the exception is thrown on. */
  contain?: Contain
  reportLimit?: ReportLimit
}

export type HttpHandler = (request: HttpRequest) => HttpResponse | Promise<HttpResponse>

export interface UdpOptions {
  /**
   * Clients accept a reply only from the address that they asked. On a wildcard address, a packet that is sent to a
   * `from` object then leaves from that address.
   */
  replies?: boolean
}

export interface UdpPort extends Listener {
  send(bytes: Uint8Array, to: Address): void
  /**
   * Stops receiving; sending still works. Packets stay in the kernel's queue, for the other threads that serve the
   * socket or until `resume`. Both are idempotent, and absent if the platform cannot pause.
   */
  pause?(): void
  resume?(): void
}

/**
 * Handles one message of a TCP stream in which each message has a 16-bit length prefix (DNS, RFC 1035 section 4.2.2).
 */
export type MessageHandler = (
  message: Uint8Array,
  from: Address,
) => Uint8Array | undefined | Promise<Uint8Array | undefined>

/** The events of a connection. Each is delivered in its own event loop tick. */
export interface ConnHandler {
  /** The handler takes ownership of the chunk. */
  data(chunk: Uint8Array): void
  /**
   * The peer has half-closed the connection; writing is still possible. A handler with nothing left to write calls
   * `end` or `destroy`.
   */
  end(): void
  /**
   * The final event, delivered exactly once: after both sides have ended, after `destroy`, on an error, or at the
   * deadline (ETIMEDOUT).
   */
  close(error: Error | undefined): void
  /** The write buffer was flushed to the kernel after `write` returned false. */
  drain?(): void
}

/** One TCP connection. Nothing is read before `open`. */
export interface Conn {
  readonly remote: Address
  readonly local: Address
  /** Starts reading. Call it only once. */
  open(handler: ConnHandler): void
  /** Applies backpressure: no chunks, except those in flight, are delivered until `resume`. */
  pause(): void
  resume(): void
  /**
   * Sends the bytes in order, or discards them if the connection is closed. The caller must not modify them afterwards.
   * @returns false if the writer should wait for `drain`; nothing is lost if it does not
   */
  write(bytes: Uint8Array): boolean
  /** Writes between `cork` and `uncork` are coalesced into one. */
  cork(): void
  uncork(): void
  /** Buffered bytes that the kernel has not accepted yet. */
  readonly unsent: number
  /** Half-closes the connection after flushing pending writes. */
  end(): void
  /**
   * Closes immediately and drops pending writes; for `Abandoned`, also those in the kernel. `error` is passed to
   * `close`.
   */
  destroy(error?: Error): void
  /** Sets the time at which the connection is destroyed; null clears the deadline. */
  deadline(at: Instant | null): void
}

export interface StreamLimits {
  /** Maximum open connections of the listener; further ones are closed immediately. */
  connectionsMax?: number
  /** How reaching `connectionsMax` is reported. */
  connectionsLimit?: Limit
  /** For `listen`: whether an address is that of a server, which `connectionsMax` does not keep out. */
  isServer?(address: string): boolean
  /** For `listen`: reports when connections begin to wait in the kernel's queue, and when that is over. */
  onBacklog?(exists: boolean): void
  /** Who connects. Only other agents, the default, may use reserved file descriptors. */
  peers?: 'agent' | 'client'
  /** For `messages`: the budgets for requests and for unread responses. By default they follow the memory limit. */
  transfers?: TransferLimits
  socket?: SocketPermissions
  reportLimit?: ReportLimit
}

/** What to run: a program with arguments, a shell command, or a script. */
export type Program =
  | { kind: 'args'; args: readonly string[] }
  | { kind: 'command'; command: string }
  | { kind: 'script'; bytes: Uint8Array }

export interface CaptureRequest {
  /** The program and its arguments; no shell is involved. */
  args: readonly string[]
  env: Readonly<Record<string, string | undefined>>
  timeoutMs: Millis
  outputBytesMax: number
  signal: AbortSignal
}

export interface ProfileRequest {
  kind: 'profile' | 'heap' | 'allocs' | 'goroutine'
  /** Duration of the profile; 0 selects the default of its kind. */
  ms: number
  /** Run the garbage collector before taking a heap profile. */
  collect?: boolean
  asText?: boolean
  /** Stops profiling early. */
  signal: AbortSignal
}

/** Profiles the CPU and memory use of the process. */
export interface Profiler {
  /**
   * Returns the profile in gzipped pprof format, or as text. Rejects if a profile of the same type is already running.
   */
  take(request: ProfileRequest): Promise<Uint8Array>
  /** Counts Node's active handles and requests (the closest equivalent of goroutines) by kind, in descending order. */
  resources(): [kind: string, count: number][]
  /** The program and its arguments. */
  commandLine(): string[]
}

/** What it takes to decide on worker threads. */
export interface Threads {
  usableCores(): number
  spareMemoryBytes(): number
  /** The idle time of all the machine's cores so far; undefined if it is unknown. */
  idleCpuMs(): Millis | undefined
}

export interface Host {
  /** Monotonic, and counts the time for which the machine was suspended (clock.ts). */
  now(): Instant
  date(): WallMs
  /** What expires by `date` is scheduled with `wakeAtDate` (wall-steps.ts), which needs this. */
  wallSteps?: WallSteps
  random: Random
  /** Calls `run` once, at or after `at`. */
  wake(at: Instant, run: () => void): Cancel
  /** Calls `run` at the end of the current event loop tick, after pending input has been handled. */
  soon(run: () => void): void
  /** Runs long work in time slices. All hosts on one event loop share it. */
  scheduler: Scheduler
  /** Set for an agent, so that its connections to a peer share what they learn. */
  paths?: Paths
  http(
    bind: Address,
    bodyBytesMax: (method: string, url: string) => number,
    handle: HttpHandler,
    limits?: HttpLimits,
  ): Promise<Listener>
  udp(
    bind: Address,
    receive: (bytes: Uint8Array, from: Address, port: UdpPort) => void,
    options?: UdpOptions,
  ): Promise<UdpPort>
  messages(bind: Address, handle: MessageHandler, limits?: StreamLimits): Promise<Listener>
  /** Listens on TCP or a Unix socket. `on` is called for each accepted connection, and must `open` or `destroy` it. */
  listen(bind: Address, on: (conn: Conn) => void, limits?: StreamLimits): Promise<Listener>
  /**
   * Opens a TCP connection. Rejects with the system error, or with ETIMEDOUT after `timeoutMs` (default 10 s).
   * @param from the source address, if `to` has an IP address
   */
  dial(to: Address, timeoutMs?: number, from?: string): Promise<Conn>
  /**
   * Sends a DNS query and resolves with the response that has the same ID. Rejects with the system error or ETIMEDOUT.
   * If absent, recursors are not queried.
   */
  exchange?(network: 'udp' | 'tcp', to: Address, message: Uint8Array, timeoutMs: number): Promise<Uint8Array>
  /**
   * Resolves a name to all its addresses with the system resolver. If absent, names are passed to `dial` unresolved.
   */
  lookup?(name: string): Promise<string[]>
  /** Asks the system's DNS servers for the SRV records of a name, also in its search domains. */
  lookupSrv?(name: string, signal: AbortSignal): Promise<{ name: string; port: number }[]>
  /**
   * Sends an HTTP request, honoring the proxy environment variables. Rejects with Go's error message if there is no
   * complete response. If absent, no outbound requests are made.
   */
  fetch?(request: OutboundRequest): Promise<OutboundResponse>
  /**
   * Forwards a GET request to an external server and streams the response back, without hop-by-hop headers. Rejects if
   * there is no response. If absent, nothing is forwarded.
   */
  relay?(request: RelayRequest): Promise<HttpResponse>
  /**
   * Opens and locks the data directory. Rejects if it is in use, unreadable or not Proconsul's. With the path "",
   * nothing is persisted.
   */
  disk(path: string, encryption?: DiskEncryption): Promise<Disk>
  /** Rejects if the file cannot be opened. If absent, no events are recorded. */
  eventFile?(options: EventFileOptions): Promise<EventFile>
  /** Runs a probe once. Never rejects: a failure is reported in the result. `signal` cancels the probe. */
  probe(probe: Probe, signal: AbortSignal): Promise<ProbeResult>
  /** Runs a program to completion. @returns its exit code; 255 if it cannot be started */
  run(program: Program, print: (bytes: Uint8Array) => void, signal: AbortSignal): Promise<number>
  /**
   * Runs a program and returns its standard output. Rejects if it fails, with its standard error in the message. At a
   * limit or an abort, it is killed with its children. If absent, no such programs are run.
   */
  capture?(request: CaptureRequest): Promise<string>
  /** Replaces the signer of x509/signer.ts, which uses the system's randomness and its thread pool. */
  certSigner?(): CertSigner
  /** Replaces the streams of node:zlib, which run on the thread pool, for snapshots. */
  gzip?: GzipStreams
  hostname(): string
  /** Time since the machine booted. Absent if it is unknown. */
  uptimeMs?(): Millis
  /** The machine's UUID from the operating system; undefined if it cannot be read. */
  machineId(): string | undefined
  /** Addresses of this machine's interfaces, for `bind` and `advertise`. */
  interfaces(): NetworkInterface[]
  /** Notifies the service manager that the process is ready. Absent if there is nothing to notify. */
  ready?(): void
  /** Sets the function that is called for each log line that standard output drops. Absent if it drops none. */
  onLogDrop?(run: () => void): void
  /** Absent if profiling is not supported. */
  profiler?: Profiler
  /** Registers the metrics of the process's heap and event loop. If absent, there are none. */
  measureProcess?(metrics: Metrics): Cancel
  /** @returns a function that gives the time for which this thread was busy since its previous call */
  busyMeter?(): () => Millis
  /** If absent, memory is not limited. */
  memory?: Memory
  /** Absent if other threads cannot serve this host's listeners. */
  threads?: Threads
  /** Reports long pauses of this thread's event loop. Absent in virtual time. */
  watchStalls?(listener: (stall: Stall) => void): Cancel
  /** Called after each step of a core. Only a simulation sets it, to check the core's invariants. It never throws. */
  afterStep?(core: Checkable): void
  /** Where requests are charged. Absent outside an agent. */
  callers?: Callers | undefined
  /** Where the refusals of ACLs are recorded. Absent without ACLs. */
  denials?: DenialSink | undefined
  /** Where reads are noted for the record of use. */
  uses?: UseSink | undefined
  log: Log
  /** The metrics registry of this host. */
  metrics: Metrics
}
