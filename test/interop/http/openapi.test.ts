/**
 * What the tables of the side-by-side runs get no answer of, held against the description: access control, the mesh's
 * certificate authority and federation of the real Consul, keys of gossip and snapshots of both. What ours does not
 * answer yet is thereby described as it will have to be.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { describedBy } from '../../support/openapi-responses.ts'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { ELSEWHERE } from '../harness/openapi-check.ts'

const real = realConsul()
const skip = NO_CONSUL

/** A dollar sign before a brace would pass for a mistake in a template. */
const NAME_OF_BEARER = '\u0024{value.name}'
const MASTER = '5d3b1ca4-0f5f-4d5e-8b0a-7b4c0c3e2a11'
const LOOK_MS = 50
/** What the real Consul here does not send yet. */
const SINCE_1_8 = /^header X-Consul-(Default-ACL-Policy|Query-Backend) is missing$/
const described = describedBy(openApi(ROUTES))

/** Asks, wants an answer that is described for its status, and gives its JSON back. */
class Asker {
  readonly answered = new Set<string>()
  readonly #agent: AgentProcess

  constructor(agent: AgentProcess) {
    this.#agent = agent
  }

  async ask(method: string, url: string, body?: unknown, token = MASTER): Promise<Record<string, string>> {
    const sent = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
    const answer = await this.#agent.http(method, url, sent, {
      'X-Consul-Token': token,
      'Content-Length': String(Buffer.byteLength(sent ?? '')),
    })
    const { status, headers, body: text } = answer
    const operation = described.operationOf(method, url)!
    assert.ok(described.tells(operation, status), `${method} ${url}: ${status} ${text}`)
    const pairs = Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)])
    const fault = described.answerFault({ method, url, status, headers: pairs, body: text })
    assert.ok(fault === undefined || SINCE_1_8.test(fault), `${method} ${url}: ${fault}`)
    this.answered.add(operation)
    if (sent?.startsWith('{')) assert.deepEqual(described.unknownIn(method, url, sent), [], url)
    return /^[[{]/.test(text) ? (JSON.parse(text) as Record<string, string>) : {}
  }
}

/** A bearer token of an issuer whose public key is given. */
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

async function askForAccessControl({ ask }: { ask: Asker['ask'] }): Promise<void> {
  const policy = await ask('PUT', '/v1/acl/policy', {
    Name: 'p',
    Description: 'd',
    Rules: 'key "" { policy = "read" }',
    Datacenters: ['dc1'],
  })
  await ask('GET', `/v1/acl/policy/${policy.ID}`)
  await ask('GET', '/v1/acl/policy/name/p')
  await ask('PUT', `/v1/acl/policy/${policy.ID}`, { Name: 'p', Rules: '' })
  await ask('GET', '/v1/acl/policies')
  const grants = {
    Policies: [{ Name: 'p' }],
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc1'] }, { ServiceName: 'api' }],
    NodeIdentities: [{ NodeName: 'x', Datacenter: 'dc1' }],
  }
  const role = await ask('PUT', '/v1/acl/role', { Name: 'r', Description: 'd', ...grants })
  await ask('GET', `/v1/acl/role/${role.ID}`)
  await ask('GET', '/v1/acl/role/name/r')
  await ask('PUT', `/v1/acl/role/${role.ID}`, { Name: 'r', ...grants })
  await ask('GET', '/v1/acl/roles')
  const token = await ask('PUT', '/v1/acl/token', {
    Description: 't',
    ...grants,
    Roles: [{ Name: 'r' }],
    ExpirationTTL: '1h',
  })
  await ask('GET', `/v1/acl/token/${token.AccessorID}`)
  await ask('GET', '/v1/acl/token/self', undefined, token.SecretID)
  await ask('PUT', `/v1/acl/token/${token.AccessorID}`, { Description: 'u' })
  await ask('GET', '/v1/acl/tokens')
  const { publicKey, bearer } = jwtIssuer()
  await ask('PUT', '/v1/acl/auth-method', {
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
  await ask('GET', '/v1/acl/auth-method/m')
  await ask('GET', '/v1/acl/auth-methods')
  const rule = await ask('PUT', '/v1/acl/binding-rule', {
    Description: 'd',
    AuthMethod: 'm',
    BindType: 'service',
    BindName: NAME_OF_BEARER,
    Selector: 'value.name == "web"',
  })
  await ask('GET', `/v1/acl/binding-rule/${rule.ID}`)
  await ask('GET', '/v1/acl/binding-rules')
  const change = { AuthMethod: 'm', BindType: 'service', BindName: NAME_OF_BEARER }
  await ask('PUT', `/v1/acl/binding-rule/${rule.ID}`, change)
  const login = await ask('POST', '/v1/acl/login', { AuthMethod: 'm', BearerToken: bearer, Meta: { a: 'b' } }, '')
  await ask('POST', '/v1/acl/logout', undefined, login.SecretID)
  await ask('POST', '/v1/acl/rules/translate', 'key "" { policy = "read" }')
  await ask('GET', '/v1/acl/replication')
  await ask('POST', '/v1/internal/acl/authorize', '[{"Resource": "key", "Segment": "a", "Access": "read"}]')
  const legacy = await ask('PUT', '/v1/acl/create', {
    Name: 'old',
    Type: 'client',
    Rules: 'key "" { policy = "read" }',
  })
  await ask('PUT', '/v1/acl/update', { ID: legacy.ID, Name: 'older', Type: 'client', Rules: '' })
  await ask('GET', `/v1/acl/info/${legacy.ID}`)
  await ask('GET', '/v1/acl/list')
  const clone = await ask('PUT', `/v1/acl/clone/${legacy.ID}`)
  await ask('PUT', `/v1/acl/destroy/${clone.ID}`)
  await ask('DELETE', `/v1/acl/token/${token.AccessorID}`)
  await ask('DELETE', `/v1/acl/binding-rule/${rule.ID}`)
  await ask('DELETE', '/v1/acl/auth-method/m')
  await ask('DELETE', `/v1/acl/role/${role.ID}`)
  await ask('DELETE', `/v1/acl/policy/${policy.ID}`)
  await ask('PUT', '/v1/agent/token/default', { Token: MASTER })
}

async function askForTheMesh({ ask }: { ask: Asker['ask'] }): Promise<void> {
  await ask('PUT', '/v1/agent/service/register', { Name: 'web', Connect: { SidecarService: {} } })
  const { ServiceURI } = await ask('GET', '/v1/agent/connect/ca/leaf/web')
  const client = { ClientCertURI: ServiceURI, ClientCertSerial: '00' }
  await ask('POST', '/v1/agent/connect/authorize', { Target: 'web', ...client })
  await ask('GET', '/v1/connect/ca/roots')
  await ask('GET', '/v1/agent/connect/ca/roots?cached')
  await ask('GET', '/v1/connect/ca/configuration')
  const Config = { LeafCertTTL: '72h', RotationPeriod: '2160h', IntermediateCertTTL: '8760h' }
  await ask('PUT', '/v1/connect/ca/configuration', { Provider: 'consul', Config })
  await ask('GET', '/v1/internal/federation-states')
  await ask('GET', '/v1/internal/federation-states/mesh-gateways')
  await ask('GET', '/v1/internal/federation-state/dc1')
}

async function askForGossip({ ask }: { ask: Asker['ask'] }): Promise<void> {
  const Key = randomBytes(32).toString('base64')
  await ask('GET', '/v1/operator/keyring')
  await ask('POST', '/v1/operator/keyring', { Key, RelayFactor: 1 })
  await ask('PUT', '/v1/operator/keyring', { Key })
  await ask('GET', '/v1/operator/keyring?local-only=true')
  await ask('POST', '/v1/operator/keyring', { Key: KEY })
  await ask('PUT', '/v1/operator/keyring', { Key: KEY })
  await ask('DELETE', '/v1/operator/keyring', { Key })
  await ask('PUT', '/v1/coordinate/update', { Node: 'x', Coord: { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Height: 0.1 } })
  await ask('PUT', '/v1/agent/reload')
  await ask('GET', '/v1/snapshot')
}

const KEY = randomBytes(32).toString('base64')

/** What is not asked for: it ends the agent or goes on for ever, wants a second server, or is ours alone. */
const NOT_ASKED = [
  ...['PUT /v1/acl/bootstrap', 'GET /v1/acl/rules/translate/{accessor}', 'PUT /v1/acl/auth-method/{name}'],
  ...['GET /v1/agent/monitor', 'PUT /v1/agent/join/{address}', 'PUT /v1/agent/leave', 'DELETE /v1/operator/raft/peer'],
  ...['PUT /v1/snapshot', 'GET /v1/openapi.json', 'GET /v1/acl/explain'],
  ...['POST /v1/acl/oidc/auth-url', 'POST /v1/acl/oidc/callback'],
]

suite('the description, of what is answered only sometimes', { skip, timeout: 300_000 }, () => {
  test('the real Consul, with ACLs', async () => {
    const hcl = `acl { enabled = true default_policy = "allow" tokens { master = "${MASTER}" } }`
    const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-encrypt=${KEY}`, `-hcl=${hcl}`], {
      command: real!,
    })
    try {
      const asker = new Asker(agent)
      const ask = asker.ask.bind(asker)
      // A leader comes first, access control a moment later.
      const isReady = async () =>
        (await agent.http('GET', '/v1/acl/token/self', undefined, { 'X-Consul-Token': MASTER })).status === 200
      while (!(await isReady())) await delay(LOOK_MS)
      await askForAccessControl({ ask })
      await askForTheMesh({ ask })
      await askForGossip({ ask })
      const missing = described.operations().filter((each) => ELSEWHERE.test(each) && !asker.answered.has(each))
      assert.deepEqual(missing.sort(), NOT_ASKED.toSorted())
    } finally {
      await agent.kill()
    }
  })

  test('ours, with keys of gossip', async () => {
    const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', `-encrypt=${KEY}`])
    try {
      const asker = new Asker(agent)
      await askForGossip({ ask: asker.ask.bind(asker) })
    } finally {
      await agent.kill()
    }
  })
})
