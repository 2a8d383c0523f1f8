/**
 * Sets every duration that the OpenAPI document has in a request body to extreme values, at an agent with real timers.
 * The helpers fail the test if the agent logs an exception.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect } from 'proconsul/api'
import { CONFIG_KINDS, ENTRY_FIELDS } from '../../../src/model/config-entries/config-entry.ts'
import type { FieldShape } from '../../../src/model/fields.ts'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { EXTREMES, LONG, withValueAt } from '../../support/durations.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

interface Schema {
  $ref?: string
  description?: string
  properties?: Record<string, Schema>
  items?: Schema
  anyOf?: Schema[]
  oneOf?: Schema[]
  allOf?: Schema[]
}
interface Document {
  paths: Record<string, Record<string, { requestBody?: { content: Record<string, { schema: Schema }> } }>>
  components: { schemas: Record<string, Schema> }
}
const DOCUMENT = openApi(ROUTES) as unknown as Document

function* durationsIn(schema: Schema | undefined, path: string[] = [], seen: string[] = []): Generator<string[]> {
  if (schema === undefined) return
  const { $ref, description = '', properties = {}, items, anyOf = [], oneOf = [], allOf = [] } = schema
  if ($ref !== undefined && !seen.includes($ref))
    yield* durationsIn(DOCUMENT.components.schemas[$ref.split('/').at(-1)!], path, [...seen, $ref])
  if (/^(A Go duration|Nanoseconds)/.test(description)) yield path
  for (const [name, each] of Object.entries(properties)) yield* durationsIn(each, [...path, name], seen)
  yield* durationsIn(items, [...path, '0'], seen)
  for (const each of [...anyOf, ...oneOf, ...allOf]) yield* durationsIn(each, path, seen)
}

const CHECK = { Name: 'c', TTL: '1m' }
const SERVICE = { Name: 'web', Port: 80, Check: CHECK, Checks: [CHECK] }
const NODE_CHECK = { Node: 'n', CheckID: 'c', Name: 'c' }
/** What an entry needs besides the duration. */
const ENTRIES: Record<string, object> = {
  'service-defaults': { UpstreamConfig: { Overrides: [{ Name: 'db' }] } },
  'service-resolver': { LoadBalancer: { Policy: 'maglev', HashPolicies: [{ Field: 'cookie', FieldValue: 'a' }] } },
  'ingress-gateway': { Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: 'web' }] }] },
  'api-gateway': { Listeners: [{ Name: 'a', Port: 80, Protocol: 'http' }] },
  'http-route': { Rules: [{ Services: [{ Name: 'web' }] }] },
  'tcp-route': { Services: [{ Name: 'web' }] },
  'jwt-provider': { JSONWebKeySet: { Remote: { URI: 'https://127.0.0.1:1/keys' } } },
}

function hasPath(field: FieldShape | undefined, path: readonly string[]): boolean {
  if (field === undefined || path.length === 0) return field !== undefined
  if (field.kind === 'struct') return hasPath(field.fields[path[0]!], path.slice(1))
  return 'of' in field && hasPath(field.of, field.kind === 'pointer' ? path : path.slice(1))
}

function entryWith(path: string[]): object {
  const Kind = CONFIG_KINDS.find((kind) => hasPath(ENTRY_FIELDS[kind], path)) ?? assert.fail(`no kind has ${path}`)
  return { Kind, Name: Kind, ...ENTRIES[Kind] }
}

/** A body for each route, given the path of the duration in it. A route that is missing here fails the test. */
const BODIES: Record<string, ((path: string[]) => object) | 'decoded like the route without an ID'> = {
  '/v1/acl/auth-method': () => ({ Name: 'm', Type: 'jwt', Config: { JWKSURL: 'https://127.0.0.1:1/keys' } }),
  '/v1/acl/auth-method/{name}': 'decoded like the route without an ID',
  '/v1/acl/token': () => ({}),
  '/v1/acl/token/{accessor}': 'decoded like the route without an ID',
  '/v1/agent/check/register': ([name]) => (name === 'Interval' ? { Name: 'c', TCP: '127.0.0.1:1' } : CHECK),
  '/v1/agent/service/register': () => SERVICE,
  '/v1/catalog/register': () => ({ Node: 'n', Address: '10.0.0.1', Check: NODE_CHECK, Checks: [NODE_CHECK] }),
  '/v1/config': entryWith,
  '/v1/discovery-chain/{service}': () => ({}),
  '/v1/drains': () => ({ Node: 'n', Reason: 'test', Force: true }),
  '/v1/operator/autopilot/configuration': () => ({}),
  '/v1/operator/enrollment/token': () => ({}),
  '/v1/session/create': () => ({}),
  '/v1/txn': ([, name]) => [
    name === 'KV' ? { KV: { Verb: 'set', Key: 'a' } } : { Check: { Verb: 'set', Check: NODE_CHECK } },
  ],
}

let agent: AgentProcess
const send = (method: string, path: string, body?: object) => agent.http(method, path, body && JSON.stringify(body))

before(async () => {
  const acl = 'acl { enabled = true, tokens { initial_management = "root", default = "root", agent = "root" } }'
  agent = await startAgentProcess(['-dev', '-enable-script-checks', `-hcl=${acl}`])
  await send('PUT', '/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
})
after(() => agent.kill())

test('a duration in a body is accepted or refused, and a config entry keeps a long one', async () => {
  for (const [route, operations] of Object.entries(DOCUMENT.paths)) {
    for (const [method, { requestBody }] of Object.entries(operations)) {
      const paths = Array.from(durationsIn(requestBody?.content['application/json']?.schema), (path) => path.join('.'))
      for (const path of Array.from(new Set(paths), (each) => each.split('.'))) {
        const bodyFor = BODIES[route] ?? assert.fail(`add a body for ${route}`)
        if (typeof bodyFor === 'string') continue
        const base = bodyFor(path) as { Kind?: string; Name?: string }
        for (const value of EXTREMES) {
          const url = route.replace('{service}', 'web')
          const { status, body } = await send(method.toUpperCase(), url, withValueAt(base, path, value))
          const what = `${route} ${path.join('.')} = ${value}: ${status} ${body}`
          assert.doesNotMatch(body, /invalid duration|NaN|Infinity/, what)
          if (route !== '/v1/config' || value !== LONG[0]) continue
          assert.equal(status, 200, what)
          assert.match(
            (await send('GET', `/v1/config/${base.Kind}/${base.Name}`)).body,
            /"720h0m0s"|2592000000000000/,
            what,
          )
        }
      }
    }
  }
  assert.doesNotMatch(agent.output(), /Timeout\w+Warning/)
})

test('checks with a long timeout or TTL pass', async () => {
  const address = `127.0.0.1:${agent.ports.http}`
  const probes = [{ HTTP: `http://${address}/v1/status/leader` }, { TCP: address }, { Args: ['sleep', '0.1'] }]
  const checks = LONG.flatMap((long) => [
    ...probes.map((probe) => ({ ...probe, Interval: '1s', Timeout: long, DeregisterCriticalServiceAfter: long })),
    { TTL: long, Status: 'passing' },
  ])
  assert.equal((await send('PUT', '/v1/agent/service/register', { Name: 'patient', Checks: checks })).status, 200)
  const isPassing = async () =>
    !(await send('GET', '/v1/agent/checks?filter=ServiceID==patient')).body.includes('critical')
  await makeUntil(30_000)('passing checks', isPassing)
  assert.doesNotMatch(agent.output(), /Timeout\w+Warning/)
})

test('the library takes any number of milliseconds', async (t) => {
  const warn = t.mock.method(process, 'emitWarning')
  const { kv } = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
  await kv.put('key', 'value')
  for (const ms of [2 ** 31, 1e18, Number.POSITIVE_INFINITY])
    await kv.get('key', { index: 1, waitMs: ms, timeoutMs: ms })
  for (const waitMs of [0, -1, 1e-9]) await kv.get('key', { index: 1, waitMs })
  assert.equal(warn.mock.callCount(), 0)
})
