/** How soon an agent without a certificate notices the end of an outage, and what many of them cost the servers. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { Instant } from '../../../base/text/units.ts'
import { sleep } from '../../../host/sleep.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import { World } from '../../../sim/world.ts'
import { load } from '../../config/build.testing.ts'
import { type Attempt, attemptUntilGranted } from './attempts.ts'
import { type BootstrapDeps, bootstrapAgent } from './bootstrap.ts'

const hostIn = (world: World, seed = 1) => ({
  now: () => world.now,
  wake: (at: Instant, run: () => void) => world.at(at, run),
  random: seededRandom(seed),
})
type TestHost = ReturnType<typeof hostIn>
type Server = (host: TestHost, onConnected: () => void) => Promise<void>

const never = () => new Promise<never>(() => {})
const closed: Server = () => Promise.reject(new Error('connection refused'))
const poweredOff: Server = (host) => sleep(host, 10_000).then(() => Promise.reject(new Error('i/o timeout')))
const paused: Server = never
const working: Server = async (_, onConnected) => onConnected()
const until =
  (at: Instant, before: Server, after = working): Server =>
  (host, onConnected) =>
    (host.now() < at ? before : after)(host, onConnected)
const electingUntil =
  (at: Instant): Server =>
  async (host, onConnected) => {
    onConnected()
    await sleep(host, Math.min(7_000, at - host.now()))
    if (host.now() < at) throw new ConsulError('no-leader')
  }

/** Starts agents together. @returns when each was granted its request, and when the servers were called */
async function run(servers: Server[], { agents = 1, members = 0, seed = 1, hasSlowLookup = false } = {}) {
  const world = new World()
  const [grants, calls]: [Instant[], Instant[]] = [[], []]
  for (let agent = 0; agent < agents; agent++) {
    const host = hostIn(world, 1000 * seed + agent)
    async function* round(): AsyncGenerator<Attempt<true>> {
      for (const [i, server] of servers.entries()) {
        const send: Attempt<true>['send'] = async (_, onConnected) => {
          calls.push(world.now)
          await server(host, onConnected)
          return true
        }
        yield { address: `s${i}`, send }
      }
      if (hasSlowLookup) await sleep(host, 30_000)
    }
    const deps = { host, members, round, onRoundFailed() {} }
    void attemptUntilGranted(deps, new AbortController().signal).then(() => grants.push(world.now))
  }
  await world.run(600_000, () => grants.length === agents)
  return { grants, calls }
}

suite('in a small cluster, a request is granted within 9 s after', () => {
  const OUTAGES: Record<string, (end: Instant) => Server[]> = {
    'the servers start again': (end) => [1, 2, 3].map(() => until(end, closed)),
    'they are powered on, except the first': (end) => [poweredOff, until(end, poweredOff), until(end, poweredOff)],
    'they start again, while the first hangs': (end) => [paused, until(end, closed), until(end, closed)],
    'they elect a leader': (end) => [closed, electingUntil(end), electingUntil(end)],
  }
  for (const [title, outage] of Object.entries(OUTAGES)) {
    test(title, async () => {
      for (let end = 40_000; end < 52_000; end += 1_100) {
        const [grant] = (await run(outage(end), { seed: end, hasSlowLookup: end % 200 === 0 })).grants
        assert.ok(grant! >= end && grant! - end <= 9_000, `granted at ${grant}, after an outage until ${end}`)
      }
    })
  }
})

test('a server that holds the request for an election is the only one that is asked', async () => {
  assert.deepEqual(await run([1, 2, 3].map(() => electingUntil(6_000))), { grants: [6_000], calls: [0] })
})

test('a slow response still counts', async () => {
  const slow: Server = (host, onConnected) => working(host, onConnected).then(() => sleep(host, 30_000))
  assert.deepEqual((await run([slow])).grants, [30_000])
})

test('the agents of a large cluster return at a rate that the CA can sign', async () => {
  const { grants } = await run([until(40_000, closed)], { agents: 500, members: 500 })
  const inFirstSeconds = grants.filter((at) => at < 45_000).length
  assert.ok(inFirstSeconds <= 5 * 50, `${inFirstSeconds} requests in 5 s`)
  assert.ok(grants.length === 500 && grants.at(-1)! <= 40_000 + 15_000)
})

test('an agent that working servers refuse backs off, whatever it knows of the cluster', async () => {
  for (const error of [refused('Rate limit reached', 'signing-rate-limited'), new ConsulError('permission-denied')]) {
    const { calls } = await run([closed, () => Promise.reject(error)])
    assert.ok(calls.length > 20 && calls.length < 45, `${calls.length} calls in 10 minutes`)
  }
})

test('an agent takes the size of its cluster from the gossip snapshot, also after a leave', async () => {
  async function intervals(snapshot: string): Promise<number[]> {
    const world = new World()
    const settings = { data_dir: '/data', bind_addr: '192.0.2.9', retry_join: ['192.0.2.1'] }
    const { config } = load({ args: [], settings: { ...settings, auto_encrypt: { tls: true } } })
    const dials: Instant[] = []
    const dial = () => Promise.reject(new Error(`connection ${dials.push(world.now)} refused`))
    const deps = {
      config,
      host: { ...hostIn(world), log: silentLog, dial, date: () => 0 },
      disk: { readFile: async () => Buffer.from(snapshot) },
      tokens: { forAgent: () => '' },
      signer: { run: async () => ({ request: '', privateKey: '' }) },
    }
    const stop = new AbortController()
    const started = bootstrapAgent(deps as unknown as BootstrapDeps, stop.signal)
    await world.run(300_000)
    stop.abort()
    await assert.rejects(started, /interrupted during auto_encrypt/)
    return dials.slice(1).map((at, i) => at - dials[i]!)
  }
  const alive = (length: number) => Array.from({ length }, (_, i) => `alive: n${i} 192.0.2.1:8301\n`).join('')
  for (const snapshot of ['', alive(100)]) {
    const all = await intervals(snapshot)
    assert.ok(all.length >= 75 && all.every((ms) => ms <= 4_000), String(all))
  }
  for (const snapshot of [alive(3000), `${alive(3000)}leave\n`]) assert.ok((await intervals(snapshot)).at(-1)! > 37_000)
})
