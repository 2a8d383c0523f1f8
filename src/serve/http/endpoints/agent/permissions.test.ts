/** What the agent's own endpoints check beyond the permission that their routes declare. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../../../test/support/authorizers.ts'
import { makeTestHttpApi, type TestHttpApiOptions } from '../../../../../test/support/http-api.ts'
import { allowAll } from '../../../../core/acl/authorizer.ts'
import { SHARED_NODE_DEFAULT } from '../../../../model/catalog/shared-node.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { makeHttpHandler } from '../../index.ts'

const ROOT = 'root'
const WRITES_WEB = rule('service', 'web', 'write')

/** An agent with the services `web` and `db`, and a node check. A request's token is the text of its rules. */
async function agentWith(options: TestHttpApiOptions = {}) {
  const api = makeTestHttpApi({ authorize: (rules) => (rules === ROOT ? allowAll : tokenWith(rules)), ...options })
  const send = (rules: string, line: string, body: object = {}) => {
    const [method, path] = line.split(' ') as [string, string]
    return api.request(method, `/v1/${path}`, { body: JSON.stringify(body), headers: { 'X-Consul-Token': rules } })
  }
  for (const Name of ['web', 'db']) await send(ROOT, 'PUT agent/service/register', { Name })
  await send(ROOT, 'PUT agent/check/register', { Name: 'disk', TTL: '1h' })
  return { api, send }
}

test("a service's health lists the node's checks only to a reader of the node", async () => {
  const { send } = await agentWith()
  for (const by of ['id', 'name']) {
    const health = async (rules: string) => (await send(rules, `GET agent/health/service/${by}/web`)).text
    assert.match(await health(WRITES_WEB + rule('node', 'x', 'read')), /"disk"/)
    assert.doesNotMatch(await health(WRITES_WEB), /"disk"/)
  }
})

test("maintenance mode does not replace another service's check that has its ID", async () => {
  const { send } = await agentWith()
  await send(ROOT, 'PUT agent/check/register', { Name: '_service_maintenance:web', ServiceID: 'db', TTL: '1h' })
  const { text } = await send(WRITES_WEB, 'PUT agent/service/maintenance/web?enable=true')
  assert.match(text, /lacks permission 'service:write' on "db"/)
})

test('exports and imports need mesh:read, also if the servers lack their methods', async () => {
  const { api, send } = await agentWith()
  for (const method of ['ConfigEntry.ResolveExports', 'Internal.ListImports'] as const) {
    api.stubs.set(method, () => {
      throw new ConsulError('refused', `rpc: can't find method ${method}`, { kind: 'unknown-method' })
    })
  }
  for (const path of ['exported-services', 'imported-services'])
    assert.match((await send(WRITES_WEB, `GET ${path}`)).text, /lacks permission 'mesh:read'/)
  assert.equal((await send('mesh = "read"', 'GET exported-services')).status, 200)
})

test('an explanation of a DNS name says what the caller and the DNS token may not read', async () => {
  const { send } = await agentWith({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const explain = async (rules: string) => {
    const { text } = await send(rule('agent', 'x', 'read') + rules, 'GET agent/dns/explain?name=db.service.consul')
    const { MissingPermissions, Problem } = JSON.parse(text)
    return [...MissingPermissions, Problem]
  }
  assert.deepEqual(await explain(WRITES_WEB), ['service:read', 'node:read', 'permission-denied'])
  assert.deepEqual(await explain(rule('service', 'db', 'read') + rule('node', '*', 'read')), [undefined])
})

test("a shared service replaces the server's earlier one with its ID only if the token may write that too", async () => {
  const { api, send } = await agentWith()
  api.handle = makeHttpHandler(api.backend, { sharedNode: SHARED_NODE_DEFAULT })
  for (const ID of ['web', 'db']) {
    const rules = WRITES_WEB + rule('service', 'db', 'read')
    const { status } = await send(rules, 'PUT agent/service/register', { ID, Name: 'web', Address: '10.0.0.1' })
    assert.equal(status, 200)
  }
  const own = api.backend.self.services().map(({ service }) => service.ID)
  assert.deepEqual(own, ['db'])
})

test('only a token that may represent a service learns whether a connection to it is authorized', async () => {
  const { send } = await agentWith()
  const body = { Target: 'web', ClientCertURI: 'spiffe://a.consul/ns/default/dc/dc1/svc/db' }
  const { text } = await send(rule('service', 'web', 'read'), 'POST agent/connect/authorize', body)
  assert.match(text, /lacks permission 'service:write' on "web"/)
})

test("reading a service suffices neither for its certificate, nor for its proxy, nor for the servers' ID", async () => {
  const { send } = await agentWith()
  const proxy = { Name: 'web', Kind: 'connect-proxy', Port: 80, Proxy: { DestinationServiceName: 'db' } }
  for (const [name, line, body] of [
    ['db', 'GET agent/connect/ca/leaf/db', {}],
    ['db', 'PUT agent/service/register', proxy],
    ['consul', 'PUT agent/service/register', { ID: 'consul', Name: 'web' }],
  ] as const) {
    const { text } = await send(WRITES_WEB + rule('service', '*', 'read'), line, body)
    assert.match(text, new RegExp(`lacks permission 'service:write' on "${name}"`))
  }
})

test('a registration is authorized again when it is applied, since another may have taken its ID meanwhile', async () => {
  const { api, send } = await agentWith()
  const { self } = api.backend
  const { registerService } = self
  self.registerService = async (registration, sidecar, recheck) => {
    self.registerService = registerService
    await send(ROOT, 'PUT agent/service/register', { ID: 'new', Name: 'db' })
    return registerService(registration, recheck?.() ?? sidecar)
  }
  const { text } = await send(WRITES_WEB, 'PUT agent/service/register', { ID: 'new', Name: 'web' })
  assert.match(text, /lacks permission 'service:write' on "db"/)
})
