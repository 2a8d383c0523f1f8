/**
 * Continuous application load on the client agents of a secured mesh: it writes keys and intentions, requests leaf
 * certificates, and watches a changing service. It also verifies the results.
 */
import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import type { SecuredAgent } from './secured.ts'

/** ACL rules that permit this load. */
export const RULES = `key_prefix "app/" { policy = "write" } node_prefix "" { policy = "write" }
  service_prefix "" { policy = "write" intentions = "write" }`

const WATCHED = 'ticker'
/** Number of KV writes that count as progress. Other operations need a sixth of that. */
const EACH = 30
const PAUSE_MS = 50

export interface MeshLoad {
  /** Resolves once every kind of operation has made progress. Rejects as soon as a request is denied. */
  waitForProgress(): Promise<void>
  stop(): Promise<void>
  /** Verifies that every server has all acknowledged writes. */
  verify(servers: readonly SecuredAgent[]): Promise<void>
  /** The longest gaps between two successes, and the longest delay from a change to its watchers. */
  longest: { write: number; intention: number; certificate: number; news: number }
  counts(): Record<string, number>
}

const pause = (ms = PAUSE_MS) => new Promise<void>((done) => setTimeout(done, ms))

export function startMeshLoad(clients: readonly SecuredAgent[], secret: string): MeshLoad {
  const longest = { write: 0, intention: 0, certificate: 0, news: 0 }
  const last = { write: performance.now(), intention: performance.now(), certificate: performance.now() }
  const done = { write: [] as string[], intention: [] as string[], certificate: [] as string[] }
  const denied: string[] = []
  /** When each value was acknowledged, and the last value that each watcher saw. */
  const acknowledgedAt: number[] = []
  const seen = clients.map(() => -1)
  let running = true

  const request = async (at: SecuredAgent, method: string, path: string, body?: unknown) => {
    const response = await at
      .request(method, path, body, secret)
      .catch((error: Error) => ({ status: 0, body: error.message }))
    // A 500, such as for no leader, may be retried. Any other error means that permissions were lost.
    if (response.status !== 200 && response.status !== 500)
      denied.push(`${method} ${path}: ${response.status} ${response.body}`)
    return { ...response, at: performance.now() }
  }

  async function work(
    kind: keyof typeof done,
    worker: number,
    send: (name: string, at: SecuredAgent) => Promise<number>,
  ) {
    for (let n = 0; running; n++) {
      const name = `${kind}-${worker}-${n}`
      const at = await send(name, clients[(worker + n) % clients.length]!)
      if (at === 0) continue
      longest[kind] = Math.max(longest[kind], at - last[kind])
      last[kind] = at
      done[kind].push(name)
      await pause()
    }
  }

  const put = async (at: SecuredAgent, path: string, body: unknown) => {
    const response = await request(at, 'PUT', path, body)
    return response.status === 200 && response.body.trim() === 'true' ? response.at : 0
  }
  const write = (name: string, at: SecuredAgent) => put(at, `/v1/kv/app/${name}`, name)
  const writeIntention = (name: string, at: SecuredAgent) =>
    put(at, `/v1/connect/intentions/exact?source=web&destination=${name}`, { Action: 'allow' })
  const requestLeaf = async (name: string, at: SecuredAgent) => {
    const response = await request(at, 'GET', `/v1/agent/connect/ca/leaf/${name}`)
    return response.status === 200 && response.body.includes('BEGIN CERTIFICATE') ? response.at : 0
  }

  /** Keeps incrementing a counter in a service's metadata. */
  async function tick(): Promise<void> {
    while (running) {
      const Meta = { n: String(acknowledgedAt.length) }
      const Service = { Service: WATCHED, Port: 80, Meta }
      const at = await put(clients[0]!, '/v1/catalog/register', { Node: 'outside', Address: '10.0.0.9', Service })
      if (at !== 0) acknowledgedAt.push(at)
      await pause(4 * PAUSE_MS)
    }
  }

  async function watch(watcher: number): Promise<void> {
    let index = '1'
    while (running) {
      const path = `/v1/health/service/${WATCHED}?wait=5s&index=${index}`
      const response = await clients[watcher]!.request('GET', path, undefined, secret).catch(() => undefined)
      if (response?.status !== 200) {
        await pause()
        continue
      }
      index = String(response.headers['x-consul-index'])
      const [instance] = JSON.parse(response.body) as { Service: { Meta: { n: string } } }[]
      const n = Number(instance?.Service.Meta.n ?? -1)
      for (let value = seen[watcher]! + 1; value <= n; value++) {
        longest.news = Math.max(longest.news, performance.now() - (acknowledgedAt[value] ?? performance.now()))
      }
      seen[watcher] = Math.max(seen[watcher]!, n)
    }
  }

  const all = Promise.all([
    ...[0, 1, 2].map((worker) => work('write', worker, write)),
    work('intention', 0, writeIntention),
    work('certificate', 0, requestLeaf),
    tick(),
    ...clients.map((_, watcher) => watch(watcher)),
  ])
  all.catch(() => {})

  return {
    longest,
    counts: () => ({
      ...Object.fromEntries(Object.entries(done).map(([kind, names]) => [kind, names.length])),
      changes: acknowledgedAt.length,
    }),
    async waitForProgress() {
      const goal = { write: done.write.length + EACH, seen: acknowledgedAt.length + EACH / 6 }
      const certified = done.certificate.length + EACH / 6
      const intended = done.intention.length + EACH / 6
      const isMet = () =>
        done.write.length >= goal.write &&
        done.certificate.length >= certified &&
        done.intention.length >= intended &&
        seen.every((n) => n >= goal.seen)
      for (const end = performance.now() + 60_000; !isMet() && denied.length === 0; await pause()) {
        const state = JSON.stringify({ seen, told: acknowledgedAt.length, done: this.counts() })
        assert.ok(performance.now() < end, `the load made no progress: ${state}`)
      }
      assert.deepEqual(denied, [])
    },
    async stop() {
      running = false
      await all
    },
    async verify(servers) {
      await this.stop()
      assert.deepEqual(denied, [])
      for (const server of servers) {
        const keys = new Set(await server.must<string[]>('GET', '/v1/kv/app/?keys'))
        assert.deepEqual(
          done.write.filter((name) => !keys.has(`app/${name}`)),
          [],
          `keys at ${server.name}`,
        )
        const rows = await server.must<{ DestinationName: string }[]>('GET', '/v1/connect/intentions')
        const names = new Set(rows.map(({ DestinationName }) => DestinationName))
        assert.deepEqual(
          done.intention.filter((name) => !names.has(name)),
          [],
          `intentions at ${server.name}`,
        )
      }
    },
  }
}
