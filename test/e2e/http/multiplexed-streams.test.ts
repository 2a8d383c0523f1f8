/** Follows several endpoints of a running agent in one stream, both blocking and non-blocking ones. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { connect } from '../../../src/client/index.ts'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'

interface StreamEvent {
  Url: string
  Kind: string
  Body: unknown
}

suite('multiplexed event streams', () => {
  let agent: AgentProcess
  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x'])
    await settled(agent)
  })
  after(() => agent?.kill())

  async function follow(urls: string[], last = '') {
    const query = urls.map((url) => `url=${encodeURIComponent(url)}`).join('&')
    const controller = new AbortController()
    const response = await fetch(`http://127.0.0.1:${agent.ports.http}/v1/follow?${query}`, {
      headers: last === '' ? {} : { 'Last-Event-ID': last },
      signal: controller.signal,
    })
    assert.equal(response.headers.get('content-type'), 'text/event-stream')
    const chunks = response.body!.pipeThrough(new TextDecoderStream())[Symbol.asyncIterator]()
    let text = ''
    let id = ''
    return {
      id: () => id,
      close: () => controller.abort(),
      async next(): Promise<StreamEvent> {
        for (;;) {
          const end = text.indexOf('\n\n')
          if (end < 0) {
            const { value, done } = await chunks.next()
            assert.ok(!done, 'the stream ended')
            text += value
            continue
          }
          const event = text.slice(0, end)
          text = text.slice(end + 2)
          const found = /^id: (.*)\ndata: (.*)$/s.exec(event)
          if (found === null) continue
          id = found[1]!
          return JSON.parse(found[2]!)
        }
      },
    }
  }

  test('sends the current state and each change, and resumes from the last event ID', async () => {
    const urls = ['/v1/health/service/web?passing', '/v1/kv/many/colour', '/v1/agent/members', '/v1/nothing']
    const stream = await follow(urls)
    const first = [await stream.next(), await stream.next(), await stream.next(), await stream.next()]
    const by = new Map(first.map((event) => [event.Url, event]))
    assert.deepEqual(by.get(urls[0]!), { Url: urls[0], Kind: 'value', Body: [] })
    assert.equal(by.get(urls[1]!)!.Kind, 'not-found')
    assert.equal((by.get(urls[2]!)!.Body as { Name: string }[])[0]!.Name, 'x')
    assert.equal(by.get(urls[3]!)!.Kind, 'not-found')

    await agent.http('PUT', '/v1/kv/many/colour', 'line\n\nid: 7')
    const changed = await stream.next()
    assert.deepEqual([changed.Url, changed.Kind], [urls[1], 'value'])
    const [{ Value }] = changed.Body as [{ Value: string }]
    assert.equal(Buffer.from(Value, 'base64').toString(), 'line\n\nid: 7')
    stream.close()

    await agent.http('PUT', '/v1/agent/service/register', '{"Name": "web"}')
    const again = await follow(urls.slice(0, 2), stream.id().split(',').slice(0, 2).join(','))
    const missed = await again.next()
    assert.deepEqual([missed.Url, (missed.Body as unknown[]).length], [urls[0], 1])
    again.close()
  })

  test('sends a constantly changing value at most twice a second, ending with the latest', async () => {
    const stream = await follow(['/v1/kv/busy'])
    await stream.next()
    const began = performance.now()
    let writes = 0
    for (; performance.now() - began < 1200; writes++) await agent.http('PUT', '/v1/kv/busy', `${writes}`)
    let events = 0
    for (let value = ''; value !== `${writes - 1}`; events++) {
      const [{ Value }] = (await stream.next()).Body as [{ Value: string }]
      value = Buffer.from(Value, 'base64').toString()
    }
    stream.close()
    const seconds = (performance.now() - began) / 1000
    assert.ok(events <= 2 * seconds + 1, `${events} events in ${seconds} s, of ${writes} writes`)
  })

  test('reports a result that is too large for an event, and continues with the others', async () => {
    for (let n = 0; n < 7; n++) await agent.http('PUT', `/v1/kv/large/${n}`, 'x'.repeat(500_000))
    const urls = ['/v1/kv/large/?recurse', '/v1/kv/beside']
    const stream = await follow(urls)
    const first = [await stream.next(), await stream.next()]
    assert.deepEqual(first.map(({ Url, Kind }) => `${Url} ${Kind}`).sort(), [
      '/v1/kv/beside not-found',
      '/v1/kv/large/?recurse too-large',
    ])
    await agent.http('PUT', '/v1/kv/beside', 'here')
    assert.equal((await stream.next()).Kind, 'value')
    stream.close()
  })

  test('the typed client follows them and resumes from a mark', async () => {
    const consul = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
    const urls = ['/v1/kv/typed', '/v1/status/leader']
    const found: string[] = []
    let after = ''
    for await (const { Url, Kind, mark } of consul.followMany(urls)) {
      found.push(`${Url} ${Kind}`)
      after = mark
      if (found.length === 2) break
    }
    assert.deepEqual(found.sort(), ['/v1/kv/typed not-found', '/v1/status/leader value'])
    await consul.kv.put('typed', 'x')
    for await (const { Url, Kind } of consul.followMany(urls.slice(0, 1), { after: after.split(',')[0] })) {
      assert.deepEqual([Url, Kind], ['/v1/kv/typed', 'value'])
      break
    }
  })

  test('raw values become JSON strings, and pretty results stay on one line', async () => {
    const value = 'not "JSON"\r\n\nid: 7\n'
    await agent.http('PUT', '/v1/kv/forms', value)
    const urls = ['/v1/kv/forms?raw', '/v1/kv/forms?pretty', '/v1/agent/members?pretty', '/v1/agent/members']
    const consul = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
    const bodies = new Map<string, unknown>()
    for await (const { Url, Body } of consul.followMany(urls)) if (bodies.set(Url, Body).size === urls.length) break
    assert.equal(bodies.get(urls[0]!), value)
    assert.equal((bodies.get(urls[1]!) as { Key: string }[])[0]!.Key, 'forms')
    for (const url of urls.slice(2)) assert.equal((bodies.get(url) as { Name: string }[])[0]!.Name, 'x')
  })

  test('rejects invalid URLs and too many URLs', async () => {
    for (const query of [
      '',
      '?url=http://127.0.0.1/',
      '?url=/v1/follow?url=/v1/kv/a',
      '?url=/v1/%2566ollow?url=/v1/kv/a',
      '?url=/v1/agent/monitor',
      '?url=/v1/snapshot',
      `?${'url=/v1/kv/a&'.repeat(33)}`,
    ])
      assert.equal((await agent.http('GET', `/v1/follow${query}`)).status, 400, query)
  })

  test('SIGTERM ends open streams and the agent', { timeout: 60_000 }, async () => {
    for (let n = 0; n < 7; n++) await agent.http('PUT', `/v1/kv/large/${n}`, 'x'.repeat(500_000))
    // One stream per loop that must stop: a read ends its whole stream, which would hide a busy loop beside it.
    const polled = await follow(['/v1/catalog/datacenters'])
    const blocking = await follow(['/v1/kv/unchanged'])
    const heartbeatOnly = await follow(['/v1/kv/large/?recurse'])
    await Promise.all([polled.next(), blocking.next()])
    assert.equal((await heartbeatOnly.next()).Kind, 'too-large')
    const exited = agent.kill('SIGTERM')
    for (const stream of [polled, blocking]) {
      await assert.rejects(async () => {
        for (;;) await stream.next()
      }, /the stream ended/)
    }
    assert.equal(await exited, 1)
  })
})
