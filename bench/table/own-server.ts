/**
 * Finds out whether a client agent's own server is the leader. That holds for one agent in three and saves it a hop, so
 * the benchmark avoids it: chance would otherwise decide a ratio.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Agent } from './agents.ts'
import { TimedHttp } from './timed-http.ts'

/** A follower can report an age of 0 ms too, but not several times in a row. */
const READS = 4
const INTERVAL_MS = 30

export async function usesLeader(client: Agent, token: string): Promise<boolean> {
  const http = new TimedHttp(client.ports.https, token)
  try {
    for (let i = 0; i < READS; i++) {
      const { head } = await http.send('GET', `/v1/health/node/${randomUUID()}?stale`)
      if (!/^x-consul-lastcontact: 0$/im.test(head)) return false
      await sleep(INTERVAL_MS)
    }
    return true
  } finally {
    http.close()
  }
}
