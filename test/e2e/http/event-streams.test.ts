/**
 * Follows every blocking endpoint of a running agent as server-sent events: the current state first, no repeat for a
 * client that already has it, and the new state after a change.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'

/** Values for path parameters. */
const PATH_PARAMETERS: Record<string, string> = {
  kind: 'service-defaults/es-web',
  state: 'any',
  key: 'es/key',
  gateway: 'es-gate',
  gate: 'consul-ai',
}
const PARAMETERS_BY_PATTERN: Record<string, string> = {
  '/v1/agent/service/': 'es-own',
  '/v1/session/node/': 'x',
  '/v1/session/info/': '{session}',
  '/v1/connect/intentions/': '{intention}',
  '/v1/coordinate/node/': 'x',
  '/v1/internal/federation-state/': 'dc1',
}
const QUERIES: Record<string, string> = {
  '/v1/connect/intentions/match': '?by=source&name=es-a',
  '/v1/internal/ui/service-topology/': '?kind=',
}
/** Endpoints whose index does not reflect changes. */
const NO_CHANGE = [
  ...['/v1/query/', '/v1/operator/raft/configuration'],
  // There are no peers.
  ...['/v1/peerings', '/v1/peering/', '/v1/internal/ui/exported-services', '/v1/imported-services'],
  // No backups are scheduled.
  '/v1/operator/backups',
  // Nothing is drained.
  '/v1/drains',
  // No service has a failover.
  '/v1/failovers',
  // No gate is set.
  ...['/v1/operator/features', '/v1/operator/feature/'],
]
const SKIPPED = ['/v1/agent/monitor', '/v1/snapshot', '/v1/agent/connect/ca', '/v1/connect/ca', '/v1/acl', '/debug']

suite('event streams of all blocking endpoints', () => {
  let agent: AgentProcess
  const names: Record<string, string> = {}

  async function put(path: string, body: unknown = '', method = 'PUT'): Promise<string> {
    const text = typeof body === 'string' ? body : JSON.stringify(body)
    const response = await agent.http(method, path, text)
    assert.equal(response.status, 200, `${method} ${path}: ${response.body}`)
    return response.body
  }
  const idOf = (body: string) => (JSON.parse(body) as { ID: string }).ID

  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err'])
    await settled(agent)
    names.session = idOf(await put('/v1/session/create'))
    await put('/v1/agent/service/register', { Name: 'es-own' })
    await put('/v1/catalog/register', { Node: 'es-node', Address: '10.0.0.1' })
    const intention = { SourceName: 'es-a', DestinationName: 'es-b', Action: 'allow' }
    names.intention = idOf(await put('/v1/connect/intentions', intention, 'POST'))
    await put('/v1/config', { Kind: 'service-defaults', Name: 'es-web', Protocol: 'http' })
  })
  after(() => agent?.kill())

  const url = (pattern: string, rest = '') => {
    const end = PARAMETERS_BY_PATTERN[pattern] ?? PATH_PARAMETERS[rest] ?? (rest === '' ? '' : `es-${rest}`)
    const filled = end.replace(/\{(\w+)\}/, (_, name: string) => names[name]!)
    return `http://127.0.0.1:${agent.ports.http}${pattern}${filled}${QUERIES[pattern] ?? ''}`
  }
  const reads = ROUTES.flatMap(operationsOf)
    .filter(({ method, subpath }) => method === 'GET' && subpath === '')
    .filter(({ pattern }) => !SKIPPED.some((each) => pattern.startsWith(each)))
    .map(({ pattern, pathParameter, operation }) => ({ pattern, rest: pathParameter, blocks: operation.blocking }))
  const followed = reads.filter(({ pattern, blocks }) => blocks && !NO_CHANGE.includes(pattern))

  test('exactly the endpoints that return an index or a hash are declared as blocking', async () => {
    for (const { pattern, rest, blocks } of reads) {
      if (NO_CHANGE.includes(pattern)) continue
      const { status, headers, body } = await fetch(url(pattern, rest))
      await body?.cancel()
      const hasIndex = headers.has('X-Consul-Index') || headers.has('X-Consul-ContentHash')
      assert.equal(hasIndex, blocks === true, `${pattern}: ${status}`)
    }
  })

  /** Opens a stream and reads its events until `close` is called. */
  async function open(pattern: string, rest: string | undefined, last?: string) {
    const close = new AbortController()
    const headers = { Accept: 'text/event-stream', ...(last === undefined ? {} : { 'Last-Event-ID': last }) }
    const response = await fetch(url(pattern, rest), { headers, signal: close.signal })
    assert.equal(response.headers.get('Content-Type'), 'text/event-stream', pattern)
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
    let text = ''
    return {
      close: () => close.abort(),
      async next(): Promise<{ id: string; data: string }> {
        for (;;) {
          const end = text.indexOf('\n\n')
          if (end >= 0) {
            const event = text.slice(0, end)
            text = text.slice(end + 2)
            const id = /^id: (.*)$/m.exec(event)
            if (id !== null) return { id: id[1]!, data: /^data: ?(.*)$/m.exec(event)![1]! }
            continue
          }
          const { value, done } = await reader.read()
          assert.ok(!done, `${pattern} ended`)
          text += value
        }
      },
    }
  }

  test('each sends the current state; a resumed stream waits for the next change', async () => {
    const streams = await Promise.all(
      followed.map(async ({ pattern, rest }) => {
        const fresh = await open(pattern, rest)
        const first = await fresh.next()
        const again = await open(pattern, rest, first.id)
        const next = again.next()
        next.catch(() => {})
        return { pattern, fresh, again, first, next }
      }),
    )
    await change()
    for (const { pattern, fresh, again, first, next } of streams) {
      assert.notEqual((await next).id, first.id, pattern)
      // The index may advance before the data changes.
      let latest = first
      while (latest.data === first.data) {
        const event = await fresh.next()
        assert.notEqual(event.id, latest.id, pattern)
        latest = event
      }
      fresh.close()
      again.close()
    }
  })

  /** Changes the result of every endpoint. */
  async function change(): Promise<void> {
    const proxy = { Service: 'es-proxy', Kind: 'connect-proxy', Port: 3 }
    const service = { Service: 'es-service', Port: 1 }
    const Check = { CheckID: 'es', Name: 'es', Status: 'passing', ServiceID: 'es-service' }
    const node = { Node: 'es-node', Address: '10.0.0.2' }
    await put('/v1/catalog/register', {
      ...node,
      Service: { ...proxy, Proxy: { DestinationServiceName: 'es-service' } },
    })
    await put('/v1/config', {
      Kind: 'ingress-gateway',
      Name: 'es-gate',
      Listeners: [{ Port: 1, Protocol: 'tcp', Services: [{ Name: 'es-service' }] }],
    })
    await put('/v1/catalog/register', { ...node, Service: { Service: 'es-gate', Kind: 'ingress-gateway', Port: 2 } })
    await put('/v1/catalog/register', { ...node, Service: service, Check })
    await put('/v1/catalog/register', { ...node, Service: { Service: 'es-between', Kind: 'mesh-gateway', Port: 3 } })
    await put('/v1/config', { Kind: 'service-resolver', Name: 'es-service', ConnectTimeout: '7s' })
    await put('/v1/config', { Kind: 'service-defaults', Name: 'es-web', Protocol: 'tcp' })
    await put('/v1/agent/service/register', { Name: 'es-own', Port: 9 })
    await put('/v1/config', {
      Kind: 'exported-services',
      Name: 'default',
      Services: [{ Name: 'es-own', Consumers: [{ Peer: 'es-peer' }] }],
    })
    await put('/v1/catalog/register', { ...node, Check: { CheckID: 'es-failing', Name: 'es', Status: 'warning' } })
    await put('/v1/kv/es/key', 'v')
    await put(`/v1/connect/intentions/${names.intention}`, {
      ID: names.intention,
      SourceName: 'es-a',
      DestinationName: 'es-b',
      Action: 'deny',
    })
    await put('/v1/connect/intentions/exact?source=es-a&destination=es-service', { Action: 'deny' })
    await put('/v1/query', { Name: 'es', Service: { Service: 'es-service' } }, 'POST')
    await put('/v1/event/fire/es')
    await put(`/v1/session/destroy/${names.session}`)
    await put('/v1/session/create')
    const Coord = { Vec: [0.1, 0, 0, 0, 0, 0, 0, 0], Error: 1.5, Adjustment: 0, Height: 1e-5 }
    await put('/v1/coordinate/update', { Node: 'x', Coord })
  }
})
