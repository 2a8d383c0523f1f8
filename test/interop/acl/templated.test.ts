/**
 * Templated policies in running datacenters with default deny: through a client agent, in secondary datacenters and
 * across a restore; and together with Consul agents, which do not know them.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { AclExplained, AclRole, AclToken, AclTokenExpanded } from '../../../src/api/index.ts'
import { makeTestCa, writeAll } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const service = (Name: string, Datacenters?: string[]) => ({
  TemplateName: 'builtin/service',
  TemplateVariables: { Name },
  Datacenters,
})

/** Whether the agent itself lets the token register the service. It decides without asking a server to. */
async function mayRegister(at: SecuredAgent, Name: string, { SecretID }: AclToken): Promise<boolean> {
  const { status, body } = await at.request('PUT', '/v1/agent/service/register', { Name }, SecretID)
  assert.ok(status === 200 || /^Permission denied/.test(body), `${status} ${body}`)
  return status === 200
}

const writable = (all: Secured, at: SecuredAgent) =>
  all.until(`${at.name} takes writes`, async () => (await at.request('PUT', '/v1/kv/x', 'x')).status === 200)

suite('templated policies', { timeout: 300_000 }, () => {
  const all = secured()
  let server: SecuredAgent
  let client: SecuredAgent
  /** A secondary with token replication, and one without. */
  let replica: SecuredAgent
  let remote: SecuredAgent

  async function cli(...args: string[]): Promise<string> {
    const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${client.ports.http}`, CONSUL_HTTP_TOKEN: MANAGEMENT }
    const { code, stdout, stderr } = await runCommand(['acl', ...args], { env })
    assert.equal(code, 0, stderr)
    return stdout
  }
  const json = async <T>(...args: string[]): Promise<T> => JSON.parse(await cli(...args, '-format=json'))
  const names = ({ TemplatedPolicies = [] }: AclToken | AclRole) =>
    TemplatedPolicies.map((each) => each.TemplateVariables?.Name ?? each.TemplateName)

  before(async () => {
    const ca = await makeTestCa()
    const pair = await ca.issue({ names: ['dc1', 'dc2', 'dc3'].map((dc) => `server.${dc}.consul`) })
    const files = writeAll(all.folder, { ca: ca.cert, cert: pair.cert, key: pair.key })
    const internal_rpc = {
      ca_file: files.ca,
      cert_file: files.cert,
      key_file: files.key,
      verify_incoming: true,
      verify_outgoing: true,
      verify_server_hostname: true,
    }
    const settings = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1', tls: { internal_rpc } }
    const common = { kind: 'ours', settings } as const
    server = await all.start({ ...common, name: 'server', server: true })
    const secondary = (datacenter: string, enable_token_replication: boolean) =>
      all.start({
        ...common,
        name: datacenter,
        datacenter,
        server: true,
        wan: [server],
        acl: { enable_token_replication, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } },
      })
    client = await all.start({ ...common, name: 'client', lan: [server] })
    replica = await secondary('dc2', true)
    remote = await secondary('dc3', false)
    for (const each of [server, client, replica, remote]) await writable(all, each)
    // Until then it asks the primary, and could accept a new token that its first copy then lacks.
    await all.until('the first replication of tokens', async () => {
      return (
        (await replica.must<{ ReplicatedTokenIndex: number }>('GET', '/v1/acl/replication')).ReplicatedTokenIndex > 0
      )
    })
  })
  after(() => all.stop())

  test('of a token and its role apply on every agent, in their datacenters', async () => {
    const role = await client.must<AclRole>('PUT', '/v1/acl/role', { Name: 'db', TemplatedPolicies: [service('db')] })
    const token = await client.must<AclToken>('PUT', '/v1/acl/token', {
      Roles: [{ ID: role.ID }],
      TemplatedPolicies: [service('web'), service('near', ['dc2'])],
    })
    for (const each of [server, client, replica, remote]) {
      await all.until(`${each.name} knows the role`, () => mayRegister(each, 'db', token))
      assert.equal(await mayRegister(each, 'web', token), true, each.name)
      assert.equal(await mayRegister(each, 'near', token), each === replica, each.name)
      assert.equal(await mayRegister(each, 'other', token), false, each.name)
    }
    assert.deepEqual(await client.must('GET', '/v1/acl/token/self', undefined, token.SecretID), token)
    const expanded = await client.must<AclTokenExpanded>('GET', `/v1/acl/token/${token.AccessorID}?expanded`)
    assert.equal(expanded.ExpandedPolicies?.length, 3)
    const explain = '/v1/acl/explain?resource=service&access=write&name=db'
    const { Reason } = await client.must<AclExplained>('GET', explain, undefined, token.SecretID)
    assert.deepEqual([Reason.Kind, Reason.Name, Reason.Role?.Name], ['templated-policy', 'builtin/service (db)', 'db'])

    await all.until(
      'the token is replicated',
      async () => names(await replica.must('GET', `/v1/acl/token/${token.AccessorID}`)).length === 2,
    )
    for (const each of [replica, remote])
      await all.until('the role is replicated', () => each.must('GET', `/v1/acl/role/${role.ID}`))
    await client.must('PUT', `/v1/acl/role/${role.ID}`, { ...role, TemplatedPolicies: [service('cache')] })
    await client.must('PUT', `/v1/acl/token/${token.AccessorID}`, { ...token, TemplatedPolicies: [service('api')] })
    for (const each of [server, client, replica, remote]) {
      for (const name of ['cache', 'api'])
        await all.until(`${each.name}: ${name}`, () => mayRegister(each, name, token))
      for (const name of ['db', 'web']) assert.equal(await mayRegister(each, name, token), false, each.name)
    }
  })

  test("builtin/dns serves as an agent's DNS token", async () => {
    const answers = async () => (await queryDns(client.ports.dns, 'consul.service.consul')).answers?.length
    assert.equal(await answers(), 0)
    const { SecretID } = await json<AclToken>('token', 'create', '-templated-policy=builtin/dns')
    await client.must('PUT', '/v1/agent/token/dns', { Token: SecretID })
    await all.until('DNS answers', async () => (await answers()) === 1)
  })

  test('the CLI attaches, keeps, replaces and shows them', async () => {
    const file = join(all.folder, 'templated.hcl')
    writeFileSync(file, 'TemplatedPolicy "builtin/node" { Name = "n1" }')
    const role = await json<AclRole>('role', 'create', '-name=nodes', `-templated-policy-file=${file}`)
    const extended = await json<AclRole>('role', 'update', `-id=${role.ID}`, '-append-templated-policy=builtin/dns')
    assert.deepEqual(names(extended), ['n1', 'builtin/dns'])
    const token = await json<AclToken>('token', 'create', '-templated-policy=builtin/service', '-var=name:web')
    const id = `-accessor-id=${token.AccessorID}`
    assert.match(
      await cli('token', 'update', id, '-role-name=nodes'),
      /\nTemplated Policies:\n {3}builtin\/service\n {6}Name: web\n {6}Datacenters: all\n/,
    )
    assert.match(await cli('token', 'read', id, '-expanded'), /service "web-sidecar-proxy" \{.*Roles:.*node "n1" \{/s)
    assert.deepEqual(names(await json('token', 'update', id, `-replace-templated-policy-file=${file}`)), ['n1'])
    assert.match(await cli('templated-policy', 'list'), /^builtin\/api-gateway\nbuiltin\/dns\n/)
    assert.match(await cli('templated-policy', 'read', '-name=builtin/node'), /Required - The name of the node\./)
    assert.match(await cli('templated-policy', 'preview', `-file=${file}`), /builtin\/node\n.*Rules:\s+node "n1" \{/s)
  })

  test('the template endpoints refuse unknown names and invalid variables', async () => {
    const preview = '/v1/acl/templated-policy/preview/builtin'
    assert.equal((await client.request('GET', '/v1/acl/templated-policy/name/builtin/none')).status, 404)
    for (const body of [undefined, 'null'])
      assert.equal((await client.request('POST', `${preview}/dns`, body)).status, 200)
    for (const body of [undefined, { Name: 'a"' }, { Name: 1 }, { Name: 'a', Port: 1 }]) {
      assert.equal((await client.request('POST', `${preview}/service`, body)).status, 400, JSON.stringify(body))
    }
  })

  test('a login gets the template of a binding rule', async () => {
    const key = newKey()
    const Config = { JWTValidationPubKeys: [key.pem], JWTSupportedAlgs: ['ES256'], ClaimMappings: { sub: 'job' } }
    await client.must('PUT', '/v1/acl/auth-method', { Name: 'jobs', Type: 'jwt', Config })
    const binding = ['-bind-type=templated-policy', '-bind-name=builtin/api-gateway', '-bind-vars=Name=\x24{value.job}']
    const { ID } = await json<{ ID: string }>('binding-rule', 'create', '-method=jobs', ...binding)
    assert.match(await cli('binding-rule', 'update', `-id=${ID}`, '-description=d'), /BindVars: +Name=\$\{value\.job\}/)
    const login = { AuthMethod: 'jobs', BearerToken: await sign(key, { sub: 'edge' }) }
    const token = await client.must<AclToken>('POST', '/v1/acl/login', login, '')
    assert.deepEqual([await mayRegister(client, 'edge', token), await mayRegister(client, 'web', token)], [true, false])
  })

  test('a snapshot restores them', async () => {
    const token = await server.must<AclToken>('PUT', '/v1/acl/token', { TemplatedPolicies: [service('saved')] })
    const url = `http://127.0.0.1:${server.ports.http}/v1/snapshot`
    const headers = { 'X-Consul-Token': MANAGEMENT }
    const body = await (await fetch(url, { headers })).arrayBuffer()
    await server.must('DELETE', `/v1/acl/token/${token.AccessorID}`)
    assert.equal((await fetch(url, { method: 'PUT', headers, body })).status, 200)
    assert.deepEqual(await server.must('GET', `/v1/acl/token/${token.AccessorID}`), token)
    assert.equal(await mayRegister(server, 'saved', token), true)
  })
})

for (const kind of ['1.8.7', '1.16.4'] as const) {
  suite(`templated policies with Consul ${kind}`, { skip: missing(kind), timeout: 300_000 }, () => {
    const all = secured()
    const settings = { ...PATIENT_GOSSIP, primary_datacenter: 'dc1' }
    const TemplatedPolicies = [service('web'), service('far', ['dc2'])]
    let server: SecuredAgent
    after(() => all.stop())

    test('its client agent enforces those of a token and its role', async () => {
      server = await all.start({ kind: 'ours', name: 'server', server: true, settings })
      await writable(all, server)
      const client = await all.start({ kind, name: 'client', lan: [server], settings })
      await writable(all, client)
      await server.must('PUT', '/v1/acl/role', { Name: 'db', TemplatedPolicies: [service('db')] })
      const token = await server.must<AclToken>('PUT', '/v1/acl/token', { Roles: [{ Name: 'db' }], TemplatedPolicies })
      await all.until('the client agent has left legacy ACL mode', () => mayRegister(client, 'web', token))
      assert.equal(await mayRegister(client, 'db', token), true)
      for (const name of ['far', 'other']) assert.equal(await mayRegister(client, name, token), false, name)
    })

    test('its server in another datacenter is reported, and only local tokens can use them', async () => {
      await all.start({ kind, name: 'far', datacenter: 'dc2', server: true, wan: [server], settings })
      await server.agent.printed(/stored data uses templated policies.*server=far\.dc2/)
      const reason = new RegExp(`^500 templated policies cannot be used yet: server "far.dc2" runs Consul ${kind}`)
      for (const path of ['/v1/acl/token', '/v1/acl/role']) {
        const { status, body } = await server.request('PUT', path, { TemplatedPolicies })
        assert.match(`${status} ${body}`, reason)
      }
      await server.must('PUT', '/v1/acl/token', { TemplatedPolicies, Local: true })
    })

    test('a client agent refuses what its leader would silently drop', async () => {
      const own = { datacenter: 'dc9', settings: { ...PATIENT_GOSSIP, primary_datacenter: 'dc9' } }
      const leader = await all.start({ kind, name: 'leader', server: true, ...own })
      const client = await all.start({ kind: 'ours', name: 'ours', lan: [leader], ...own })
      await all.until(
        'tokens can be created',
        async () => (await client.request('PUT', '/v1/acl/token', {})).status === 200,
      )
      for (const [path, request, feature] of [
        ['token', { TemplatedPolicies, Local: true }, 'templated policies'],
        ['role', { Name: 'r', TemplatedPolicies }, 'templated policies'],
        ['binding-rule', { BindType: 'templated-policy' }, 'templated policies'],
        ['binding-rule', { BindType: 'policy' }, 'binding rules of type "policy"'],
      ] as const) {
        const { status, body } = await client.request('PUT', `/v1/acl/${path}`, request)
        assert.match(`${status} ${body}`, new RegExp(`^500 ${feature} cannot be used yet: server "leader" runs Consul`))
      }
    })
  })
}
