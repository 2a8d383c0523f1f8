/** Describes a load independently of the tool that generates it. */
import type { Process } from './processes.ts'
import type { Throughput } from './tool-output.ts'

export const CONNECTIONS = 32

export interface HttpWorkload {
  protocol: 'http/1.1' | 'h2'
  /** Scheme, host and port. */
  origin: string
  method: 'GET' | 'PUT' | 'POST'
  /** Requested in turn, unless `random`. */
  paths: string[]
  /** Only with HTTP/1.1: all of `h2load`'s connections request the paths in the same order. */
  random?: boolean
  /** In place of `CONNECTIONS`. */
  connections?: number
  /** Sends HTTP/1.1 with `h2load` too, so that the generator costs as much as with etcd. */
  usesH2load?: boolean
  headers: Record<string, string>
  body?: Buffer
  /** Only with HTTP/1.1, in place of `body`: sent in turn to the first path. Each is one line. */
  bodies?: string[]
}

export interface DnsWorkload {
  protocol: 'dns'
  port: number
  /** Each A query is for a random one of these. */
  names: string[]
}

export type Workload = HttpWorkload | DnsWorkload

export interface Response {
  /** Response headers and trailers; none for DNS. */
  headers: Record<string, string>
  /** The body or DNS message as it was sent, compressed or not. */
  bytes: Buffer
}

export interface LoadOutcome extends Throughput {
  /** Absent for DNS: see `dnsP99Ms`. */
  p99Ms?: number
  p999Ms?: number
  /** Only where responses are verified during the load: how many were, and what was wrong with them. */
  verified?: number
  wrong?: string[]
}

/** A running system and the load to put on it. */
export interface Loadable {
  generate(seconds: number): Promise<LoadOutcome>
  processes: Process[]
  /** The process that receives the load. */
  loaded: Process
  /** The CPU time so far of the leader's threads that serve RPCs. */
  leaderCpuMs?: () => number
}

/** A load that repeats one request, which must never fail. */
export interface Subject extends Omit<Loadable, 'generate'> {
  workload: Workload
  /** Sends one request of the workload, and throws unless the response is correct. */
  verify(): Promise<Response>
}
