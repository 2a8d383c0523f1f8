/** The hub that carries the live reads of all browser tabs, against a running agent with default deny. */
import assert from 'node:assert/strict'
import { after, before, suite, type TestContext, test } from 'node:test'
import { type Consul, connect, type FollowedRead } from '../../../src/api/index.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { Hub, type Tab } from '../../../ui/live/hub.ts'

const ROOT = '0e6f0d9c-5c0b-4a43-9a55-1f4f0c1b7a01'

suite('the live hub', { timeout: 120_000 }, () => {
  let agent: Agent
  let consul: Consul
  before(async () => {
    const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT } }
    agent = await startTestAgent({ config: { acl } })
    consul = connect({ address: agent.http, token: ROOT })
  })
  after(() => agent?.stop())

  /** Counts the hub's open streams. */
  function watchStreams(context: TestContext) {
    const real = globalThis.fetch
    const streams = { open: 0, most: 0, opened: 0 }
    context.mock.method(globalThis, 'fetch', (url: string, init: RequestInit) => {
      if (String(url).includes('/v1/follow')) {
        streams.opened++
        streams.most = Math.max(streams.most, ++streams.open)
        init.signal!.addEventListener('abort', () => streams.open--)
      }
      return real(url, init)
    })
    return streams
  }

  function openTab(context: TestContext, hub: Hub, token: string, urls: string[]) {
    const results = new Map<string, FollowedRead>()
    let changed = () => {}
    const tab: Tab = (message) => {
      if (message.kind !== 'result') return
      assert.equal(message.token, token)
      results.set(message.result.Url, message.result)
      changed()
    }
    const close = () => hub.subscribe(tab, { token, urls: [] })
    context.after(close)
    hub.subscribe(tab, { token, urls })
    return {
      results,
      close,
      async until(holds: (result: FollowedRead) => boolean = () => true) {
        while (!urls.every((url) => results.has(url) && holds(results.get(url)!))) {
          await new Promise<void>((done) => (changed = done))
        }
      },
    }
  }

  test('tabs share a read, a later one gets its result at once, and the last one closes the stream', async (context) => {
    const streams = watchStreams(context)
    const hub = new Hub(agent.http)
    await consul.kv.put('shared', 'one')
    const first = openTab(context, hub, ROOT, ['/v1/kv/shared?raw'])
    await first.until()
    const second = openTab(context, hub, ROOT, ['/v1/kv/shared?raw'])
    assert.equal(second.results.get('/v1/kv/shared?raw')?.Body, 'one')
    first.close()
    await consul.kv.put('shared', 'two')
    await second.until(({ Body }) => Body === 'two')
    assert.equal(first.results.get('/v1/kv/shared?raw')?.Body, 'one')
    second.close()
    assert.deepEqual(streams, { open: 0, most: 1, opened: 1 })
  })

  test("a read that the agent refuses to follow fails alone, and other tabs' reads stay live", async (context) => {
    const hub = new Hub(agent.http)
    await consul.kv.put('beside', 'one')
    const odd = openTab(context, hub, ROOT, ['/v1/kv/..%2F..%2Fkey'])
    const other = openTab(context, hub, ROOT, ['/v1/kv/beside?raw'])
    await odd.until(({ Kind }) => Kind === 'failure')
    await other.until(({ Body }) => Body === 'one')
  })

  test('more reads than three streams can carry all stay live', async (context) => {
    const streams = watchStreams(context)
    const hub = new Hub(agent.http)
    const keys = Array.from({ length: 120 }, (_, i) => `many/${i}`)
    const urls = keys.map((key) => `/v1/kv/${key}?raw`)
    const tab = openTab(context, hub, ROOT, urls)
    await tab.until(({ Kind }) => Kind === 'not-found')
    for (const key of keys) await consul.kv.put(key, 'set')
    await tab.until(({ Body }) => Body === 'set')
    assert.equal(streams.most, 3)
  })

  test('each token gets its own results, marked if ACLs removed some', async (context) => {
    const hub = new Hub(agent.http)
    await consul.kv.put('team/open', '')
    await consul.kv.put('team/secret', '')
    await consul.acl.policies.create({ Name: 'open', Rules: 'key "team/open" { policy = "read" }' })
    const { SecretID } = await consul.acl.tokens.create({ Policies: [{ Name: 'open' }] })
    const url = '/v1/kv/team/?keys'
    const tabs = [ROOT, SecretID].map((token) => openTab(context, hub, token, [url]))
    for (const tab of tabs) await tab.until()
    assert.deepEqual(
      tabs.map(({ results }) => [results.get(url)!.Body, results.get(url)!.Filtered]),
      [
        [['team/open', 'team/secret'], undefined],
        [['team/open'], true],
      ],
    )
  })

  test('event streams tell nginx not to buffer them', async () => {
    const headers = { Accept: 'text/event-stream', 'X-Consul-Token': ROOT }
    for (const path of ['follow?url=/v1/status/leader', 'catalog/nodes']) {
      const response = await fetch(`${agent.http}/v1/${path}`, { headers })
      await response.body!.cancel()
      assert.equal(response.headers.get('X-Accel-Buffering'), 'no', path)
    }
  })
})
