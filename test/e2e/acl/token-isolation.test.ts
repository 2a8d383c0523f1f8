/**
 * No response may contain data that only another token can read. Responses are cached, also in encoded and compressed
 * form, and blocking queries that wake together share their result. So several tokens send the same request
 * concurrently, in every supported mode, and each must see only its own data.
 */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
const NAMES = ['alpha', 'beta'] as const
/** The names that each token may see. Requests without a token see nothing. */
const VISIBLE_NAMES: Record<string, readonly string[]> = {
  '22222222-2222-4222-8222-00000000000a': ['alpha'],
  '22222222-2222-4222-8222-00000000000b': ['beta'],
  // Has the same permissions as the previous token.
  '22222222-2222-4222-8222-00000000000c': ['beta'],
  [MANAGEMENT]: NAMES,
  '': [],
}

/** Endpoints whose responses can contain both names. */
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
/** The subset that blocks on catalog changes. */
const BLOCKING = LISTS.slice(0, 6)
const CACHED = [
  '/v1/catalog/services',
  '/v1/catalog/service/shared',
  '/v1/health/service/shared',
  '/v1/query/shared/execute',
]

function rulesFor(name: string): string {
  const kinds = ['event', 'key', 'node', 'query', 'session']
  // Every token may read the service that both nodes share, but sees only the instances on its own node.
  const shared = 'service "shared" { policy = "read" }\nquery "shared" { policy = "read" }'
  const service = `service_prefix "${name}" { policy = "read" intentions = "read" }`
  return [...kinds.map((kind) => `${kind}_prefix "${name}" { policy = "read" }`), service, shared].join('\n')
}

const seenIn = (body: string) => NAMES.filter((name) => body.includes(name))

suite('responses for different tokens', () => {
  let agent: AgentProcess

  async function manage(method: string, path: string, body: unknown): Promise<void> {
    const text = typeof body === 'string' ? body : JSON.stringify(body)
    const response = await agent.http(method, path, text, { 'X-Consul-Token': MANAGEMENT })
    assert.equal(response.status, 200, `${method} ${path}: ${response.body}`)
  }

  function change(port: number): Promise<void>[] {
    return NAMES.map((Node, i) => {
      const Service = { Service: 'shared', ID: 'shared', Port: port }
      const Check = { Name: `c-${Node}`, Status: 'passing', ServiceID: 'shared', Output: String(port) }
      return manage('PUT', '/v1/catalog/register', { Node, Address: `10.0.0.${i}`, Service, Check })
    })
  }

  before(async () => {
    const agentTokens = `tokens { initial_management = "${MANAGEMENT}" agent = "${MANAGEMENT}" }`
    const acl = `-hcl=acl { enabled = true default_policy = "deny" ${agentTokens} }`
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', acl], { token: MANAGEMENT })
    for (const Name of NAMES) await manage('PUT', '/v1/acl/policy', { Name, Rules: rulesFor(Name) })
    for (const [SecretID, [name, extra]] of Object.entries(VISIBLE_NAMES)) {
      if (name === undefined || extra !== undefined) continue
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
        Node: Name,
        Coord: { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 1e-5 },
      })
    }
    await manage('POST', '/v1/query', { Name: 'shared', Service: { Service: 'shared' } })
    const hasCoordinates = async () => {
      const { body } = await agent.http('GET', '/v1/coordinate/nodes', undefined, { 'X-Consul-Token': MANAGEMENT })
      return seenIn(body).length === NAMES.length
    }
    while (!(await hasCoordinates())) await delay(20)
  })
  after(() => agent.kill())

  /** Sends the request concurrently, several times per token. */
  async function checkAll(path: string, headers: Record<string, string> = {}): Promise<void> {
    const clients = Object.entries(VISIBLE_NAMES).flatMap((client) => [client, client, client])
    await Promise.all(
      clients.map(async ([token, names]) => {
        const response = await get(agent.ports.http, path, {
          ...headers,
          ...(token !== '' && { 'X-Consul-Token': token }),
        })
        assert.deepEqual(seenIn(response), names, `${path} by ${token || 'nobody'}: ${response}`)
      }),
    )
  }

  test('are isolated, also when compressed, pretty-printed, stale or repeated', async () => {
    for (const path of LISTS) {
      const mark = path.includes('?') ? '&' : '?'
      for (const extra of ['', 'stale', 'pretty=false', 'consistent']) {
        await checkAll(extra === '' ? path : path + mark + extra)
        await checkAll(extra === '' ? path : path + mark + extra, { 'Accept-Encoding': 'gzip' })
      }
    }
  })

  test('are isolated in the agent cache', async () => {
    for (const path of [...CACHED, ...CACHED]) await checkAll(`${path}?cached`)
  })

  test('are isolated when one change wakes all blocking queries', async () => {
    for (const path of BLOCKING) {
      const { headers } = await agent.http('GET', path, undefined, { 'X-Consul-Token': MANAGEMENT })
      const waiting = checkAll(`${path}?index=${headers['x-consul-index']}&wait=10s`)
      await delay(50)
      await Promise.all(change(path.length))
      await manage('PUT', '/v1/catalog/register', { Node: 'third', Address: `10.1.1.${path.length}` })
      await waiting
    }
  })

  test('are isolated in event streams', async () => {
    for (const path of BLOCKING) {
      const streams = Object.entries(VISIBLE_NAMES).map(([token, names]) => ({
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

function get(port: number, path: string, headers: Record<string, string>): Promise<string> {
  return new Promise((done, fail) => {
    const call = request({ host: '127.0.0.1', port, path, headers, agent: false }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('end', () => {
        const bytes = Buffer.concat(chunks)
        const isGzip = response.headers['content-encoding'] === 'gzip' && bytes.length > 0
        done((isGzip ? gunzipSync(bytes) : bytes).toString())
      })
    })
    call.on('error', fail)
    call.end()
  })
}

/** Opens a server-sent event stream and returns its events one at a time. */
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
