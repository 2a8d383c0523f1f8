/**
 * Nobody is answered with what another token may see. Answers are kept, encoded and compressed ones too, reads that wait are
 * woken together and share what they find: so the same is asked by several tokens at the same time, in every way in which
 * one can ask, and each must see what it alone may.
 */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
const NAMES = ['alpha', 'beta'] as const
/** Who may see what; whoever shows no token sees nothing. */
const ASKERS: Record<string, readonly string[]> = {
  '22222222-2222-4222-8222-00000000000a': ['alpha'],
  '22222222-2222-4222-8222-00000000000b': ['beta'],
  // With the same rights as another.
  '22222222-2222-4222-8222-00000000000c': ['beta'],
  [MANAGEMENT]: NAMES,
  '': [],
}

/** All that lists or tells something of both names. */
const LISTS = [
  ...['catalog/nodes', 'catalog/services', 'catalog/service/shared', 'health/state/any', 'health/service/shared'],
  ...['health/checks/shared', 'kv/?recurse', 'kv/?keys', 'session/list', 'query', 'connect/intentions'],
  ...[
    'config/service-defaults',
    'internal/ui/nodes',
    'internal/ui/services',
    'coordinate/nodes',
    'query/shared/execute',
  ],
  ...['event/list', 'agent/services', 'agent/checks'],
].map((path) => `/v1/${path}`)
/** Of those, the ones that can wait for a change of the catalog. */
const WAITING = LISTS.slice(0, 6)
const CACHED = [
  '/v1/catalog/services',
  '/v1/catalog/service/shared',
  '/v1/health/service/shared',
  '/v1/query/shared/execute',
]

function rulesFor(name: string): string {
  const kinds = ['event', 'key', 'node', 'query', 'session']
  // The service that both nodes have in common is everybody's; of its instances each sees those of its node.
  const shared = 'service "shared" { policy = "read" }\nquery "shared" { policy = "read" }'
  const service = `service_prefix "${name}" { policy = "read" intentions = "read" }`
  return [...kinds.map((kind) => `${kind}_prefix "${name}" { policy = "read" }`), service, shared].join('\n')
}

const seenIn = (body: string) => NAMES.filter((name) => body.includes(name))

suite('answers to several tokens', () => {
  let agent: AgentProcess

  async function manage(method: string, path: string, body: unknown): Promise<void> {
    const text = typeof body === 'string' ? body : JSON.stringify(body)
    const answer = await agent.http(method, path, text, { 'X-Consul-Token': MANAGEMENT })
    assert.equal(answer.status, 200, `${method} ${path}: ${answer.body}`)
  }

  function change(port: number): Promise<void>[] {
    return NAMES.map((Node, i) => {
      const Service = { Service: 'shared', ID: 'shared', Port: port }
      const Check = { Name: `c-${Node}`, Status: 'passing', ServiceID: 'shared', Output: String(port) }
      return manage('PUT', '/v1/catalog/register', { Node, Address: `10.0.0.${i}`, Service, Check })
    })
  }

  before(async () => {
    const own = `tokens { initial_management = "${MANAGEMENT}" agent = "${MANAGEMENT}" }`
    const acl = `-hcl=acl { enabled = true default_policy = "deny" ${own} }`
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', acl], { token: MANAGEMENT })
    for (const Name of NAMES) await manage('PUT', '/v1/acl/policy', { Name, Rules: rulesFor(Name) })
    for (const [SecretID, [name, more]] of Object.entries(ASKERS)) {
      if (name === undefined || more !== undefined) continue
      await manage('PUT', '/v1/acl/token', { SecretID, Policies: [{ Name: name }] })
    }
    await Promise.all(change(1))
    for (const Name of NAMES) {
      await manage('PUT', `/v1/kv/${Name}`, Name)
      await manage('PUT', '/v1/agent/service/register', { Name, Check: { TTL: '1h' } })
      await manage('PUT', '/v1/config', { Kind: 'service-defaults', Name, Protocol: 'tcp' })
      await manage('PUT', `/v1/connect/intentions/exact?source=${Name}&destination=${Name}`, { Action: 'allow' })
      await manage('PUT', '/v1/session/create', { Node: Name, Name, Checks: [] })
      await manage('POST', '/v1/query', { Name, Service: { Service: Name } })
      await manage('PUT', `/v1/event/fire/${Name}`, '')
      await manage('PUT', '/v1/coordinate/update', {
        ...{ Node: Name, Coord: { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 1e-5 } },
      })
    }
    await manage('POST', '/v1/query', { Name: 'shared', Service: { Service: 'shared' } })
    const placed = async () => {
      const { body } = await agent.http('GET', '/v1/coordinate/nodes', undefined, { 'X-Consul-Token': MANAGEMENT })
      return seenIn(body).length === NAMES.length
    }
    while (!(await placed())) await delay(20)
  })
  after(() => agent.kill())

  /** All at the same time, each several times. */
  async function askAll(path: string, headers: Record<string, string> = {}): Promise<void> {
    const askers = Object.entries(ASKERS).flatMap((asker) => [asker, asker, asker])
    await Promise.all(
      askers.map(async ([token, names]) => {
        const answer = await ask(agent.ports.http, path, {
          ...headers,
          ...(token !== '' && { 'X-Consul-Token': token }),
        })
        assert.deepEqual(seenIn(answer), names, `${path} by ${token || 'nobody'}: ${answer}`)
      }),
    )
  }

  test('are told apart, also when compressed, laid out, stale or asked for again', async () => {
    for (const path of LISTS) {
      const mark = path.includes('?') ? '&' : '?'
      for (const more of ['', 'stale', 'pretty=false', 'consistent']) {
        await askAll(more === '' ? path : path + mark + more)
        await askAll(more === '' ? path : path + mark + more, { 'Accept-Encoding': 'gzip' })
      }
    }
  })

  test('are told apart by the cache', async () => {
    for (const path of [...CACHED, ...CACHED]) await askAll(`${path}?cached`)
  })

  test('are told apart when a change wakes them all', async () => {
    for (const path of WAITING) {
      const { headers } = await agent.http('GET', path, undefined, { 'X-Consul-Token': MANAGEMENT })
      const waiting = askAll(`${path}?index=${headers['x-consul-index']}&wait=10s`)
      await delay(50)
      await Promise.all(change(path.length))
      await manage('PUT', '/v1/catalog/register', { Node: 'third', Address: `10.1.1.${path.length}` })
      await waiting
    }
  })

  test('are told apart as streams of events', async () => {
    for (const path of WAITING) {
      const streams = Object.entries(ASKERS).map(([token, names]) => ({
        names,
        ...follow(agent.ports.http, path, token),
      }))
      const first = streams.map(({ next }) => next())
      for (const [i, event] of first.entries()) assert.deepEqual(seenIn(await event), streams[i]!.names, path)
      const second = streams
        .filter(({ names }) => names.length > 0)
        .map(({ names, next }) => ({ names, event: next() }))
      await Promise.all(change(100 + path.length))
      await manage('PUT', '/v1/catalog/register', { Node: 'third', Address: `10.1.2.${path.length}` })
      for (const { names, event } of second) assert.deepEqual(seenIn(await event), names, path)
      for (const { end } of streams) end()
    }
  })
})

function ask(port: number, path: string, headers: Record<string, string>): Promise<string> {
  return new Promise((done, fail) => {
    const call = request({ host: '127.0.0.1', port, path, headers, agent: false }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('end', () => {
        const bytes = Buffer.concat(chunks)
        const isPressed = response.headers['content-encoding'] === 'gzip' && bytes.length > 0
        done((isPressed ? gunzipSync(bytes) : bytes).toString())
      })
    })
    call.on('error', fail)
    call.end()
  })
}

/** A stream of events, one at a time. */
function follow(port: number, path: string, token: string): { next(): Promise<string>; end(): void } {
  const events: string[] = []
  let text = ''
  let wake = () => {}
  const headers = { Accept: 'text/event-stream', ...(token !== '' && { 'X-Consul-Token': token }) }
  const call = request({ host: '127.0.0.1', port, path, headers, agent: false }, (response) => {
    response.on('data', (chunk) => {
      text += chunk
      const parts = text.split('\n\n')
      text = parts.pop()!
      events.push(...parts.filter((part) => part.includes('data:')))
      wake()
    })
    response.on('error', () => {})
  })
  call.on('error', () => {})
  call.end()
  return {
    async next() {
      while (events.length === 0) {
        await new Promise<void>((done) => {
          wake = done
        })
      }
      return events.shift()!
    },
    end: () => void call.destroy(),
  }
}
