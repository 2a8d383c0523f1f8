/** What the churn soak needs of a datacenter, whether its agents are simulated or real processes. */
import type { Instant, Millis } from '../../../src/base/text/units.ts'

export const MANAGEMENT_TOKEN = '00000000-0000-4000-8000-00000000ffff'
export const SERIES_RETENTION_MS: Millis = 20_000
const SNAPSHOT_THRESHOLD = 64

/** Of all agents. */
export const SETTINGS = {
  telemetry: {
    prometheus_retention_time: `${SERIES_RETENTION_MS}ms`,
    disable_hostname: true,
    enable_host_metrics: false,
  },
}

/** A short log, so that few writes replace all of it. */
export const SERVER_SETTINGS = {
  raft_snapshot_threshold: SNAPSHOT_THRESHOLD,
  raft_snapshot_interval: '5s',
  raft_trailing_logs: SNAPSHOT_THRESHOLD / 2,
  proconsul: { agentless: { leases: true } },
}

export interface Reply {
  status: number
  body: Buffer
  /** `X-Consul-Index`. */
  index: number
}

/** A client agent that joins for a short time. */
export interface Visitor {
  leave(): Promise<void>
  /** Stops it without a word to anyone. */
  crash(): Promise<void>
}

/** One measured quantity. */
export interface Figure {
  name: string
  value: number
  unit: 'bytes' | 'ms' | 'count'
  /** By how much it may exceed an earlier measurement. */
  allowance: number
}

export interface ChurnCluster {
  readonly servers: readonly string[]
  readonly client: string
  /** Whether its agents can use TLS and the thread pool, as peerings and logins do. */
  readonly isReal: boolean
  now(): Instant
  sleep(ms: Millis): Promise<void>
  /** @param request such as "PUT /v1/kv/a" */
  send(agent: string, request: string, body: string, token: string): Promise<Reply>
  /** Sends a DNS query, and waits for its response. */
  lookUp(agent: string, name: string): Promise<void>
  startVisitor(name: string, nodeId: string): Promise<Visitor>
  /** Lets so much time pass at once. Real processes cannot. */
  skip?(ms: Millis): Promise<void>
  /** Runs a task of the soak itself that takes real time. */
  outside<T>(task: () => Promise<T>): Promise<T>
  /** Memory, after a garbage collection, and disk. @param label names the moment */
  resources(label: string): Promise<Figure[]>
}

/** The status 200 is required, and the management token is the default. */
export async function call(
  cluster: ChurnCluster,
  agent: string,
  request: string,
  body: object | string = '',
  token = MANAGEMENT_TOKEN,
): Promise<Buffer> {
  const reply = await cluster.send(agent, request, typeof body === 'string' ? body : JSON.stringify(body), token)
  if (reply.status !== 200) throw new Error(`${agent}: ${request}: ${reply.status} ${reply.body}`)
  return reply.body
}

const WAIT_MS: Millis = 120_000
const POLL_MS: Millis = 100

/** Polls until the condition holds; a rejection counts as "not yet". */
export async function until(cluster: ChurnCluster, what: string, holds: () => Promise<unknown>): Promise<void> {
  const deadline = cluster.now() + WAIT_MS
  for (let cause = ''; ; await cluster.sleep(POLL_MS)) {
    try {
      if (await holds()) return
    } catch (error) {
      cause = `: ${error}`
    }
    if (cluster.now() > deadline) throw new Error(`timed out waiting until ${what}${cause}`)
  }
}

/** Replaces the whole log of each server, and both of its snapshots. */
export async function flushLog(cluster: ChurnCluster): Promise<void> {
  for (let round = 0; round < 3; round++) {
    for (let n = 0; n < SNAPSHOT_THRESHOLD; n++) await call(cluster, cluster.client, 'PUT /v1/kv/filler', `${n % 10}`)
    // Servers check at least every 10 s whether a snapshot is due.
    await cluster.sleep(11_000)
  }
}
