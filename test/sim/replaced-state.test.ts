/**
 * The only server comes back at once with another history: it was wiped, or its disk was rolled back. Whatever the
 * client agent keeps current must follow, whether the new indexes are lower than the lost ones, the same or higher.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const [LOST, NEW] = ['10.1.0.1', '10.1.0.2']
/** Far below the wait of a blocking query, after which any cache follows. */
const FOLLOW_MS = 15_000
const SHARED = { acl: { enabled: false }, retry_join: ['192.0.2.1'], dns_config: { use_cache: true } }
const CACHED = ['health/service/web', 'catalog/service/web', 'catalog/node/n']

const addressIn = (text: unknown) => /10\.1\.0\.\d+/g.exec(String(text))?.[0] ?? 'none'

async function register(dc: Datacenter, at: Machine, Address: string): Promise<number> {
  const registration = { Node: 'n', Address, Service: { Service: 'web' } }
  assert.equal(await dc.send('PUT /v1/catalog/register', registration, { at }), '200 true')
  return Number((await at.request('/v1/catalog/service/web')).header('x-consul-index'))
}

/** Writes until the log ends at this index. */
async function advanceTo(dc: Datacenter, at: Machine, index: number): Promise<void> {
  for (let last = 0; last < index;) {
    await dc.send('PUT /v1/kv/filler', String(dc.world.now), { at })
    last = Number((await at.request('/v1/kv/filler')).header('x-consul-index'))
  }
}

/** @returns a function that gives the address which each consumer has */
async function consume(dc: Datacenter): Promise<() => Promise<Record<string, string>>> {
  const streamed: Record<string, string> = {}
  for (const path of CACHED.slice(0, 2)) {
    const { chunks } = await dc.client.request(`/v1/${path}`, { headers: { accept: 'text/event-stream' } })
    const follow = async () => {
      for await (const chunk of chunks) {
        const text = Buffer.from(chunk).toString()
        if (text.includes('event: failure')) delete streamed[`events of ${path}`]
        else if (text.includes('data:')) streamed[`events of ${path}`] = addressIn(text)
      }
    }
    follow().catch(dc.world.onError)
  }
  return async () => {
    const seen = { ...streamed, dns: addressIn(await dc.resolve('web.service.consul', dc.client, 2000)) }
    for (const path of CACHED)
      Object.assign(seen, { [path]: addressIn(await bodyOf(await dc.client.request(`/v1/${path}?cached`))) })
    return seen
  }
}

async function assertAllHave(dc: Datacenter, read: () => Promise<Record<string, string>>, address: string) {
  const others = async () => Object.entries(await read()).filter(([, seen]) => seen !== address)
  for (const until = dc.world.now + FOLLOW_MS; dc.world.now < until && (await others()).length > 0;) await dc.sleep(500)
  assert.deepEqual(await others(), [])
}

const CASES = [
  { loss: 'wiped', index: 'lower', streaming: true, downMs: 0 },
  { loss: 'wiped', index: 'lower', streaming: false, downMs: 1_500 },
  { loss: 'wiped', index: 'the same', streaming: true, downMs: 300 },
  { loss: 'rolled back', index: 'lower', streaming: true, downMs: 700 },
  { loss: 'rolled back', index: 'the same', streaming: true, downMs: 0 },
  { loss: 'rolled back', index: 'the same', streaming: false, downMs: 0 },
  { loss: 'rolled back', index: 'higher', streaming: true, downMs: 0 },
] as const

for (const { loss, index, streaming, downMs } of CASES)
  test(`caches follow a server that is ${loss}: ${index} index, streaming ${streaming}, down for ${downMs} ms`, () =>
    runIn(new Datacenter(1, { shared: { ...SHARED, use_streaming_backend: streaming } }), async (dc) => {
      const old = dc.servers[0]!
      await dc.sleep(5_000)
      const next = dc.add('s1', { server: true, bootstrap_expect: 1 })
      if (loss === 'rolled back') await next.disk.copyFrom(old.disk)
      await advanceTo(dc, old, 59)
      const lostIndex = await register(dc, old, LOST)
      const read = await consume(dc)
      await assertAllHave(dc, read, LOST)
      await dc.sleep(2_000)

      // The client agent is paused, so that the new history has its index before the agent asks again.
      const isAhead = index !== 'lower'
      if (isAhead) dc.client.process.suspend()
      old.crash()
      await dc.sleep(downMs)
      next.ip = old.ip
      await next.start()
      await dc.until('a write', async () => (await dc.send('PUT /v1/kv/a', '', { at: next })) === '200 true')
      if (isAhead) await advanceTo(dc, next, lostIndex + (index === 'higher' ? 5 : -1))
      const newIndex = await register(dc, next, NEW)
      assert.equal(['lower', 'the same', 'higher'][Math.sign(newIndex - lostIndex) + 1], index)
      if (isAhead) dc.client.process.wake()
      await assertAllHave(dc, read, NEW)
    }))
