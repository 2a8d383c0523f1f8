/** What a walk needs from the machines on which it runs, be they simulated or real. */
import type { DecodedPacket } from 'dns-packet'
import type { Instant, Millis } from '../../../src/base/text/units.ts'

/** A TCP check of the first always passes, since it is the agent's own HTTP port. One of the second always fails. */
export const CHECK_TARGETS = { healthy: '127.0.0.1:8500', dead: '127.0.0.1:1' }
/** Large enough for every instance of a service. */
export const DNS_PAYLOAD_BYTES = 1400

export type Version = 'current' | 'previous' | 'consul'

/** Called for a machine that has not enrolled yet. @returns its join token, or undefined for the first server */
export type Enrollment = () => Promise<{ server: string; token: string } | undefined>

export interface Launch {
  /** Names the data directory, which is empty at its first use. */
  directory: string
  /** The directory is first prepared from it, as by `consul snapshot restore -data-dir`. */
  snapshot?: Uint8Array | undefined
  version: Version
  settings: { node_name: string; bind_addr: string; [key: string]: unknown }
  enrollment: Enrollment | undefined
  /** Otherwise only errors matter. */
  isVerbose: boolean
  onLog(line: string): void
}

export interface Reply {
  /** 0 if the connection failed or the time ran out. */
  status: number
  body: Buffer
  index?: string | undefined
}

export const NO_REPLY: Reply = { status: 0, body: Buffer.alloc(0) }

export interface AgentProcess {
  readonly exited: Promise<unknown>
  /** @param token defaults to that of `tokenFor` */
  request(method: string, path: string, body: string | Uint8Array, timeoutMs: Millis, token?: string): Promise<Reply>
  /** @param type defaults to A. @returns undefined at the timeout */
  resolve(name: string, timeoutMs: Millis, type?: 'A' | 'SRV'): Promise<DecodedPacket | undefined>
  terminate(): void
  kill(): void
  /** Its address is silent until an agent starts there. */
  powerOff(): void
  /** Kills it once it has changed this many more files of services and checks. */
  killAfterWrites(count: number): void
}

/** Gets the header `Webhook-Id` and the body. @returns the status */
export type Webhook = (id: string, body: string) => number

export interface Driver {
  /** The first three octets of all addresses. */
  readonly network: string
  readonly managementToken: string
  /** For encryption at rest. */
  readonly keyFile: string
  /** The number of cores that all machines share. Absent if each has its own. */
  readonly sharedCores?: number
  /** Absent if the agents run without the mesh's CA. */
  readonly hasMeshCa?: true
  now(): Instant
  sleep(ms: Millis): Promise<void>
  /** Suspends all machines, while `now` stands still. Absent if the driver cannot skip time. */
  suspend?(ms: Millis): Promise<void>
  /** Resolves once the agent listens. */
  start(launch: Launch): Promise<AgentProcess>
  /** Replaces the addresses of host names, for all machines. */
  setHosts(addresses: ReadonlyMap<string, string>): void
  /** Copies a directory while no agent uses it. @returns the function that puts the copy in its place */
  backUp(directory: string): Promise<() => void>
  /** Drops all packets between these addresses and the others. An empty list heals the network. */
  partition(addresses: readonly string[]): void
  /** Drops the packets between two groups, or only those of one TCP port, until the next `partition`. */
  cutPartially(some: readonly string[], others: readonly string[], port: number | undefined): void
  /** Like `cutPartially`, but a firewall resets the connections. Absent for real processes. */
  reject?(some: readonly string[], others: readonly string[]): void
  /** Unpacks a snapshot, by the path that its agent reports. Absent for real processes, which may encrypt it. */
  readSnapshot?(directory: string, path: string): Promise<Buffer | undefined>
  /** Call before the first start. @returns a URL that all agents reach, also in a partition */
  serveWebhook(webhook: Webhook): string
  /** Sets the result of the HTTP probes of an endpoint. @returns its URL, which all agents reach */
  setEndpoint(name: string, isPassing: boolean): string
  /** Makes every leader ignore unsynced reports, as Consul's does, or ends that. Absent for real processes. */
  ignoreReports?(isIgnoring: boolean): void
}

export const RECOVERY_TOKEN = '00000000-0000-4000-8000-00000000eeee'

/** An agent must join and leave even if no server can resolve a token for it. */
export function tokenFor(path: string, { managementToken }: Driver): string {
  return /^\/v1\/agent\/(join|leave)\b/.test(path) ? RECOVERY_TOKEN : managementToken
}
