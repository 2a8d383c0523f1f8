/** Times paced KV gets right after a burst of reads, while the agents clean up after it. */
import { randomInt, randomUUID } from 'node:crypto'
import type { Disposables } from '../../../src/base/disposables.ts'
import { startSecuredFloor } from '../floor/cluster.ts'
import { generateLoad } from '../generators.ts'
import { percentile } from '../statistics.ts'
import { TimedHttp } from '../timed-http.ts'
import { CONNECTIONS, type Loadable, type LoadOutcome } from '../workload.ts'
import { atRate, KEYS, keyName, keyValue, range } from './data.ts'
import { generateRequests, type Target, workloadOf } from './requests.ts'
import { MEMORY_LOADS, type Request } from './rows.ts'

export const PACED_PER_SECOND = 300
/** The paced gets last this many times as long as other runs, since p99.9 needs thousands of them. */
export const PACED_FACTOR = 3
/** For each kind of read. */
const BURST_SECONDS = 1

/** What differs between the agents and the floor. */
interface BurstTarget {
  port: number
  token: string
  burst(request: Request): Promise<LoadOutcome>
  /** Runs beside the paced gets. */
  background?(seconds: number): Promise<unknown>
  isRight(key: number, body: string): boolean
}

export function generateBurst(target: Target, seconds: number): Promise<LoadOutcome> {
  return timeAfterBurst(seconds, {
    port: target.client.ports.https,
    token: target.token,
    burst: (request) => generateRequests(request, target, BURST_SECONDS),
    background: (pacedSeconds) => target.changes.run(pacedSeconds),
    isRight: (key, body) => body.includes(btoa(keyValue(key))),
  })
}

/** The floor gets the same reads, but no health changes. Its responses mean nothing. */
export async function startBurstFloor(disposables: Disposables): Promise<Loadable> {
  const { client, servers } = await startSecuredFloor(disposables)
  const [port, token] = [client.port, randomUUID()]
  const burst = (request: Request) =>
    generateLoad(workloadOf(request, { dns: port, https: port }, token), BURST_SECONDS)
  const generate = (seconds: number) => timeAfterBurst(seconds, { port, token, burst, isRight: () => true })
  return { processes: [client, ...servers], loaded: client, generate }
}

async function timeAfterBurst(seconds: number, target: BurstTarget): Promise<LoadOutcome> {
  const http = new TimedHttp(target.port, target.token)
  const latenciesMs: number[] = []
  const wrong: string[] = []
  async function get(): Promise<void> {
    const key = randomInt(KEYS)
    const { ms, body } = await http.send('GET', `/v1/kv/${keyName(key)}`)
    latenciesMs.push(ms)
    if (!target.isRight(key, body)) wrong.push(`${keyName(key)}: wrong value`)
  }
  try {
    // Opens the connections, so that no timed request waits for a handshake.
    await Promise.all(range(CONNECTIONS).map(get))
    latenciesMs.length = 0
    let requests = 0
    for (const request of MEMORY_LOADS) requests += (await target.burst(request)).requests
    const pacedSeconds = seconds * PACED_FACTOR
    await Promise.all([atRate(PACED_PER_SECOND, pacedSeconds, get), target.background?.(pacedSeconds)])
    const [p99Ms, p999Ms] = [percentile(latenciesMs, 0.99), percentile(latenciesMs, 0.999)]
    const verified = latenciesMs.length
    return { requests: requests + verified, rate: PACED_PER_SECOND, p99Ms, p999Ms, verified, wrong }
  } finally {
    http.close()
  }
}
