/**
 * `npm run bench -- kv-expiry`: the stalls of a durable server while 100,000 keys expire at one moment, how late
 * they are deleted, and the lateness of single keys. `BENCH_KEYS` sets another number of keys.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Consul } from '../../src/api/index.ts'
import { connect } from '../../src/client/index.ts'
import { pickPorts } from '../../test/support/ports.ts'
import { CACHE } from '../load.ts'
import { type Agent, start } from '../watched-agent.ts'

const KEYS = Number(process.env.BENCH_KEYS ?? 100_000)
const TXN_OPS = 64
const VALUE = 'x'.repeat(100)
const SINGLE_KEYS = 20
/** Time for writing the keys before they are due. */
const FILL_MS = 3_000 + KEYS * 0.4

const keyOf = (n: number) => `bench/${n % 100}/${n}`
const show = (what: string, ms: number, target = '') =>
  console.log(`${what.padEnd(64)}${ms.toFixed(1).padStart(8)} ms   ${target}`)

/** Writes the keys, each with the duration that is left until `dueAt`. */
async function fill({ txn }: Consul, dueAt: number): Promise<void> {
  let next = 0
  async function work(): Promise<void> {
    while (next < KEYS) {
      if (dueAt - Date.now() < 1_000) throw new Error('the keys were not written in time: the machine is too busy')
      const ExpireAfter = `${dueAt - Date.now()}ms`
      const length = Math.min(TXN_OPS, KEYS - next)
      await txn(Array.from({ length }, () => ({ KV: { Verb: 'set', Key: keyOf(next++), Value: VALUE, ExpireAfter } })))
    }
  }
  await Promise.all([work(), work()])
}

/** Follows the keys under the prefix with blocking queries. @returns the time at which none was left */
async function emptied({ kv }: Consul, prefix: string): Promise<number> {
  for (let index = 0; ;) {
    const { value, meta } = await kv.keys(prefix, { index, separator: '/' })
    if (value.length === 0) return Date.now()
    index = meta.index
  }
}

/** Repeats a request until `done` settles. @returns its highest latency */
async function slowest(request: () => Promise<unknown>, done: Promise<unknown>): Promise<number> {
  let isDone = false
  void Promise.allSettled([done]).then(() => {
    isDone = true
  })
  let worst = 0
  while (!isDone) {
    const startedAt = performance.now()
    await request()
    worst = Math.max(worst, performance.now() - startedAt)
    await sleep(2)
  }
  return worst
}

async function measure(agent: Agent): Promise<void> {
  const consul = connect({ address: `127.0.0.1:${agent.port}`, keepAlive: true, env: {} })
  const { kv } = consul
  console.log(`\nkv-expiry, ${KEYS} keys`)
  let late = 0
  for (let n = 0; n < SINGLE_KEYS; n++) {
    await kv.put('single', VALUE, { expireAfter: '200ms' })
    const expiresAt = Date.parse((await kv.get('single')).value?.ExpiresAt ?? '')
    late = Math.max(late, (await emptied(consul, 'single')) - expiresAt || 0)
  }
  show(`a single key: from ExpiresAt until a watcher knows, worst of ${SINGLE_KEYS}`, late, 'at most 1000 ms')

  const dueAt = Date.now() + FILL_MS
  await fill(consul, dueAt)
  const gone = emptied(consul, 'bench/')
  await sleep(dueAt - Date.now() - 200)
  await agent.stalls('reset')
  const [read, write] = await Promise.all([
    slowest(() => kv.get('other'), gone),
    slowest(() => kv.put('other', String(Date.now())), gone),
  ])
  const { clockMs, processorMs, busyMs } = await agent.stalls('read')
  show('all at once, with a watcher of the tree: longest event loop stall', clockMs, 'at most 20 ms')
  show('  the same in CPU time', processorMs, 'at most 20 ms')
  show('  slowest read of another key', read)
  show('  slowest write of another key', write)
  show('  until the last key is gone', (await gone) - dueAt)
  show('  CPU time of the main thread', busyMs)
}

export async function benchKvExpiry(): Promise<void> {
  const folder = mkdtempSync(join(CACHE, 'kv-expiry-'))
  const agent = await start(folder, await pickPorts(5))
  try {
    await measure(agent)
  } finally {
    await agent.kill()
    rmSync(folder, { recursive: true, force: true })
  }
}
