/**
 * Validates responses that the differential request tables do not cover against the OpenAPI description: ACLs, the mesh
 * CA and federation on Consul, and the keyring and snapshots on both. This also checks the description of endpoints
 * that Proconsul does not implement yet.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { makeOpenApiValidator } from '../../support/openapi-responses.ts'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'
import { ELSEWHERE } from '../harness/openapi-check.ts'

const real = realConsul()
const skip = NO_CONSUL

/** Escaped, because the linter takes a dollar sign before a brace for a mistyped template. */
const BIND_NAME = '\u0024{value.name}'
const MASTER = '5d3b1ca4-0f5f-4d5e-8b0a-7b4c0c3e2a11'
const WAIT_MS = 60_000
/** A new leader sets these up one after another, some in the background. Until then they return errors. */
const INITIALIZED_BY_LEADER = ['/v1/acl/policies', '/v1/connect/ca/roots', '/v1/internal/federation-state/dc1']
const RETRY_MS = 200
/** Headers that Consul 1.8 does not send. */
const SINCE_1_8 = /^header X-Consul-(Default-ACL-Policy|Query-Backend) is missing$/
const described = makeOpenApiValidator(openApi(ROUTES))

/** Sends requests, validates each response against the description for its status, and returns its JSON. */
class ValidatingClient {
  readonly covered = new Set<string>()
  readonly #agent: AgentProcess

  constructor(agent: AgentProcess) {
    this.#agent = agent
  }

  async request(method: string, url: string, body?: unknown, token = MASTER): Promise<Record<string, string>> {
    const sent = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
    const sentHeaders = { 'X-Consul-Token': token, 'Content-Length': String(Buffer.byteLength(sent ?? '')) }
    const send = () => this.#agent.http(method, url, sent, sentHeaders)
    let response = await send()
    // On a busy machine Consul fails some valid requests: in dev mode, keyring queries time out within two seconds.
    for (const end = Date.now() + WAIT_MS; response.status === 500 && Date.now() < end; response = await send()) {
      await delay(RETRY_MS)
    }
    const { status, headers, body: text } = response
    const operation = described.operationOf(method, url)!
    assert.ok(described.documentsStatus(operation, status), `${method} ${url}: ${status} ${text}`)
    const pairs = Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)])
    const problem = described.responseError({ method, url, status, headers: pairs, body: text })
    assert.ok(problem === undefined || SINCE_1_8.test(problem), `${method} ${url}: ${problem}`)
    this.covered.add(operation)
    if (sent?.startsWith('{')) assert.deepEqual(described.unknownFields(method, url, sent), [], url)
    return /^[[{]/.test(text) ? (JSON.parse(text) as Record<string, string>) : {}
  }
}

/** A bearer token, with its issuer's public key. */
function jwtIssuer(): { publicKey: string; bearer: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const now = Math.floor(Date.now() / 1000)
  const claims = { iss: 'issuer', sub: 'web', aud: 'consul', iat: now, nbf: now - 60, exp: now + 3600 }
  const head = `${part({ alg: 'ES256', typ: 'JWT' })}.${part(claims)}`
  const signature = sign('sha256', Buffer.from(head), { key: privateKey, dsaEncoding: 'ieee-p1363' })
  return {
    publicKey: publicKey.export({ type: 'spki', format: 'pem' }).toString(),
    bearer: `${head}.${signature.toString('base64url')}`,
  }
}

async function exerciseAcls({ request }: { request: ValidatingClient['request'] }): Promise<void> {
  const policy = await request('PUT', '/v1/acl/policy', {
    Name: 'p',
    Description: 'd',
    Rules: 'key "" { policy = "read" }',
    Datacenters: ['dc1'],
  })
  await request('GET', `/v1/acl/policy/${policy.ID}`)
  await request('GET', '/v1/acl/policy/name/p')
  await request('PUT', `/v1/acl/policy/${policy.ID}`, { Name: 'p', Rules: '' })
  await request('GET', '/v1/acl/policies')
  const grants = {
    Policies: [{ Name: 'p' }],
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc1'] }, { ServiceName: 'api' }],
    NodeIdentities: [{ NodeName: 'x', Datacenter: 'dc1' }],
  }
  const role = await request('PUT', '/v1/acl/role', { Name: 'r', Description: 'd', ...grants })
  await request('GET', `/v1/acl/role/${role.ID}`)
  await request('GET', '/v1/acl/role/name/r')
  await request('PUT', `/v1/acl/role/${role.ID}`, { Name: 'r', ...grants })
  await request('GET', '/v1/acl/roles')
  const token = await request('PUT', '/v1/acl/token', {
    Description: 't',
    ...grants,
    Roles: [{ Name: 'r' }],
    ExpirationTTL: '1h',
  })
  await request('GET', `/v1/acl/token/${token.AccessorID}`)
  await request('GET', '/v1/acl/token/self', undefined, token.SecretID)
  await request('PUT', `/v1/acl/token/${token.AccessorID}`, { Description: 'u' })
  await request('GET', '/v1/acl/tokens')
  const { publicKey, bearer } = jwtIssuer()
  await request('PUT', '/v1/acl/auth-method', {
    Name: 'm',
    Type: 'jwt',
    DisplayName: 'shown',
    Description: 'd',
    MaxTokenTTL: '1h',
    TokenLocality: 'local',
    Config: {
      JWTValidationPubKeys: [publicKey],
      JWTSupportedAlgs: ['ES256'],
      BoundIssuer: 'issuer',
      BoundAudiences: ['consul'],
      ClaimMappings: { sub: 'name' },
    },
  })
  await request('GET', '/v1/acl/auth-method/m')
  await request('GET', '/v1/acl/auth-methods')
  const rule = await request('PUT', '/v1/acl/binding-rule', {
    Description: 'd',
    AuthMethod: 'm',
    BindType: 'service',
    BindName: BIND_NAME,
    Selector: 'value.name == "web"',
  })
  await request('GET', `/v1/acl/binding-rule/${rule.ID}`)
  await request('GET', '/v1/acl/binding-rules')
  const change = { AuthMethod: 'm', BindType: 'service', BindName: BIND_NAME }
  await request('PUT', `/v1/acl/binding-rule/${rule.ID}`, change)
  const login = await request('POST', '/v1/acl/login', { AuthMethod: 'm', BearerToken: bearer, Meta: { a: 'b' } }, '')
  await request('POST', '/v1/acl/logout', undefined, login.SecretID)
  await request('POST', '/v1/acl/rules/translate', 'key "" { policy = "read" }')
  await request('GET', '/v1/acl/replication')
  await request('POST', '/v1/internal/acl/authorize', '[{"Resource": "key", "Segment": "a", "Access": "read"}]')
  const legacy = await request('PUT', '/v1/acl/create', {
    Name: 'old',
    Type: 'client',
    Rules: 'key "" { policy = "read" }',
  })
  await request('PUT', '/v1/acl/update', { ID: legacy.ID, Name: 'older', Type: 'client', Rules: '' })
  await request('GET', `/v1/acl/info/${legacy.ID}`)
  await request('GET', '/v1/acl/list')
  const clone = await request('PUT', `/v1/acl/clone/${legacy.ID}`)
  await request('PUT', `/v1/acl/destroy/${clone.ID}`)
  await request('DELETE', `/v1/acl/token/${token.AccessorID}`)
  await request('DELETE', `/v1/acl/binding-rule/${rule.ID}`)
  await request('DELETE', '/v1/acl/auth-method/m')
  await request('DELETE', `/v1/acl/role/${role.ID}`)
  await request('DELETE', `/v1/acl/policy/${policy.ID}`)
  await request('PUT', '/v1/agent/token/default', { Token: MASTER })
}

async function exerciseMesh({ request }: { request: ValidatingClient['request'] }): Promise<void> {
  await request('PUT', '/v1/agent/service/register', { Name: 'web', Connect: { SidecarService: {} } })
  const { ServiceURI } = await request('GET', '/v1/agent/connect/ca/leaf/web')
  const client = { ClientCertURI: ServiceURI, ClientCertSerial: '00' }
  await request('POST', '/v1/agent/connect/authorize', { Target: 'web', ...client })
  await request('GET', '/v1/connect/ca/roots')
  await request('GET', '/v1/agent/connect/ca/roots?cached')
  await request('GET', '/v1/connect/ca/configuration')
  const Config = { LeafCertTTL: '72h', RotationPeriod: '2160h', IntermediateCertTTL: '8760h' }
  await request('PUT', '/v1/connect/ca/configuration', { Provider: 'consul', Config })
  await request('GET', '/v1/internal/federation-states')
  await request('GET', '/v1/internal/federation-states/mesh-gateways')
  await request('GET', '/v1/internal/federation-state/dc1')
}

async function exerciseGossip({ request }: { request: ValidatingClient['request'] }): Promise<void> {
  const Key = randomBytes(32).toString('base64')
  await request('GET', '/v1/operator/keyring')
  await request('POST', '/v1/operator/keyring', { Key, RelayFactor: 1 })
  await request('PUT', '/v1/operator/keyring', { Key })
  await request('GET', '/v1/operator/keyring?local-only=true')
  await request('POST', '/v1/operator/keyring', { Key: KEY })
  await request('PUT', '/v1/operator/keyring', { Key: KEY })
  await request('DELETE', '/v1/operator/keyring', { Key })
  await request('PUT', '/v1/coordinate/update', { Node: 'x', Coord: { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Height: 0.1 } })
  await request('PUT', '/v1/agent/reload')
  await request('GET', '/v1/snapshot')
  for (const list of ['nodes', 'services']) await request('GET', `/v1/internal/ui/${list}?brief`)
}

const KEY = randomBytes(32).toString('base64')

/** Not covered: these stop the agent, never end, need a second server, or are Proconsul-only. */
const NOT_COVERED = [
  ...['PUT /v1/acl/bootstrap', 'GET /v1/acl/rules/translate/{accessor}', 'PUT /v1/acl/auth-method/{name}'],
  ...['GET /v1/agent/monitor', 'PUT /v1/agent/join/{address}', 'PUT /v1/agent/leave', 'DELETE /v1/operator/raft/peer'],
  ...['PUT /v1/snapshot', 'GET /v1/openapi.json', 'GET /v1/features', 'GET /v1/acl/explain'],
  ...['GET /v1/acl/templated-policies', 'GET /v1/acl/templated-policy/name/{name}'],
  'POST /v1/acl/templated-policy/preview/{name}',
  'GET /v1/operator/backups',
  'PUT /v1/operator/enrollment/token',
  'GET /v1/operator/enrollment/tokens',
  'DELETE /v1/operator/enrollment/token/{id}',
  'GET /v1/operator/enrollment/nodes',
  'DELETE /v1/operator/enrollment/node/{node}',
  'PUT /v1/operator/enrollment/rotate',
  'PUT /v1/operator/enrollment/confirm',
  'GET /v1/operator/federation',
  ...['GET /v1/operator/replicas', 'PUT /v1/operator/replicas/compare', 'PUT /v1/operator/replicas/rebuild'],
  ...['GET /v1/operator/features', 'GET /v1/operator/feature/{gate}', 'PUT /v1/operator/feature/{gate}'],
  ...['GET /v1/imported-services', 'GET /v1/internal/rpc/methods'],
  ...['PUT /v1/catalog/renew/{check}', 'GET /v1/catalog/monitors', 'GET /v1/operator/agentless'],
  ...['GET /v1/callers', 'GET /v1/acl/tokens/not-seen'],
  ...['GET /v1/acl/denials', 'GET /v1/agent/denials', 'PUT /v1/acl/token/rotate/{accessor}'],
  ...['GET /v1/operator/top', 'GET /v1/agent/top', 'GET /v1/agent/diagnostics', 'GET /v1/agent/dns/explain'],
  'GET /v1/agent/conditional-tags',
  ...['GET /v1/internal/ui/health-history', 'GET /v1/agent/restart', 'PUT /v1/agent/restart'],
  ...['GET /v1/history', 'GET /v1/operator/history', 'POST /v1/operator/notify-test/{name}'],
  ...['GET /v1/drains', 'POST /v1/drains', 'DELETE /v1/drains/{id}'],
  ...['GET /v1/failovers', 'PUT /v1/failover/{service}', 'DELETE /v1/failover/{service}'],
  ...[
    'GET /v1/exported-services',
    'GET /v1/kv-changes/{prefix}',
    'PUT /v1/kv-restore/{key}',
    'DELETE /v1/kv-history/{key}',
  ],
  ...['GET /v1/kv-retention', 'PUT /v1/kv-retention/{prefix}', 'DELETE /v1/kv-retention/{prefix}'],
  ...['GET /v1/kv-replications', 'PUT /v1/kv-replication/{prefix}', 'DELETE /v1/kv-replication/{prefix}'],
  ...['POST /v1/acl/oidc/auth-url', 'POST /v1/acl/oidc/callback', 'GET /v1/internal/ui/oidc-auth-methods'],
]

suite('the OpenAPI description of endpoints that need special setup', { skip, timeout: 300_000 }, () => {
  test('matches Consul with ACLs', async () => {
    const hcl = `acl { enabled = true default_policy = "allow" tokens { master = "${MASTER}" } }`
    const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-encrypt=${KEY}`, `-hcl=${hcl}`], {
      command: real!,
    })
    try {
      const client = new ValidatingClient(agent)
      const request = client.request.bind(client)
      const until = makeUntil(WAIT_MS, agent.output)
      for (const path of INITIALIZED_BY_LEADER) {
        await until(path, async () => {
          const { status, body } = await agent.http('GET', path, undefined, { 'X-Consul-Token': MASTER })
          return status === 200 && !/"(State|Roots)": ?(null|\[\])/.test(body)
        })
      }
      await exerciseAcls({ request })
      await exerciseMesh({ request })
      await exerciseGossip({ request })
      const missing = described.operations().filter((each) => ELSEWHERE.test(each) && !client.covered.has(each))
      assert.deepEqual(missing.sort(), NOT_COVERED.toSorted())
    } finally {
      await agent.kill()
    }
  })

  test('matches Proconsul with gossip encryption', async () => {
    const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-encrypt=${KEY}`])
    try {
      const client = new ValidatingClient(agent)
      await exerciseGossip({ request: client.request.bind(client) })
    } finally {
      await agent.kill()
    }
  })
})
