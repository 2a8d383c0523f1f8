/** Times paced KV gets right after a burst of reads, while the agents clean up after it. */
import { randomInt } from 'node:crypto'
import { percentile } from '../statistics.ts'
import { TimedHttp } from '../timed-http.ts'
import { CONNECTIONS, type LoadOutcome } from '../workload.ts'
import { atRate, KEYS, keyName, keyValue, range } from './data.ts'
import { generateRequests, type Target } from './requests.ts'
import { MEMORY_LOADS } from './rows.ts'

export const PACED_PER_SECOND = 300
/** The paced gets last this many times as long as other runs, since p99.9 needs thousands of them. */
export const PACED_FACTOR = 3
/** For each kind of read. */
const BURST_SECONDS = 1

export async function generateBurst(target: Target, seconds: number): Promise<LoadOutcome> {
  const http = new TimedHttp(target.client.ports.https, target.token)
  const latenciesMs: number[] = []
  const wrong: string[] = []
  async function get(): Promise<void> {
    const key = randomInt(KEYS)
    const { ms, body } = await http.send('GET', `/v1/kv/${keyName(key)}`)
    latenciesMs.push(ms)
    if (!body.includes(btoa(keyValue(key)))) wrong.push(`${keyName(key)}: wrong value`)
  }
  try {
    // Opens the connections, so that no timed request waits for a handshake.
    await Promise.all(range(CONNECTIONS).map(get))
    latenciesMs.length = 0
    let requests = 0
    for (const request of MEMORY_LOADS) requests += (await generateRequests(request, target, BURST_SECONDS)).requests
    const pacedSeconds = seconds * PACED_FACTOR
    await Promise.all([atRate(PACED_PER_SECOND, pacedSeconds, get), target.changes.run(pacedSeconds)])
    const [p99Ms, p999Ms] = [percentile(latenciesMs, 0.99), percentile(latenciesMs, 0.999)]
    const verified = latenciesMs.length
    return { requests: requests + verified, rate: PACED_PER_SECOND, p99Ms, p999Ms, verified, wrong }
  } finally {
    http.close()
  }
}
