/** `consul migrate check -back` with real agents: what it names, what it cannot see, and what Consul then does. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { run } from '../../../src/cli/canned.suite.ts'
import { FEATURES, type Feature } from '../../../src/model/features.ts'
import type { Finding } from '../../../src/tools/migrate/rollback/finding.ts'
import { FATES } from '../../../src/tools/migrate/rollback/uses.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { type AgentProcess, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const ROOT = 'root'
const TEMPLATED = '7c2d9f60-0000-4000-8000-000000000001'
const ACL = `-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT}" agent = "${ROOT}" } }`
const until = makeUntil(30_000)
const folder = mkdtempSync(join(tmpdir(), 'proconsul-check-back-'))
const config = join(folder, 'consul.hcl')
const agents: AgentProcess[] = []
let server: AgentProcess

async function start(args: string[], options: Parameters<typeof startAgentProcess>[1] = {}): Promise<AgentProcess> {
  const own = ['-bind=127.0.0.1', `-node=n${agents.length}`, `-data-dir=${mkdtempSync(join(folder, 'data-'))}`]
  const agent = await startAgentProcess([...own, ...args], { token: ROOT, ...options })
  agents.push(agent)
  return agent
}

async function put(agent: AgentProcess, path: string, body: unknown = {}): Promise<void> {
  const response = await agent.http('PUT', `/v1/${path}`, JSON.stringify(body), { 'X-Consul-Token': ROOT })
  assert.equal(response.status, 200, `${path}: ${response.body}`)
}

const envOf = ({ ports }: Pick<AgentProcess, 'ports'>, token = ROOT) => ({
  CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`,
  CONSUL_HTTP_TOKEN: token,
})
const check = (agent: Pick<AgentProcess, 'ports'>, token = ROOT, ...flags: string[]) =>
  run(['migrate', 'check', '-back', ...flags, config], { env: envOf(agent, token) })

before(async () => {
  writeFileSync(config, 'datacenter = "dc1"')
  const own = '-hcl=proconsul { agentless { leases = true } } performance { raft_multiplier = 1 }'
  server = await start(['-server', '-bootstrap', ACL, own], { grpc: true })
})
after(async () => {
  await Promise.all(agents.map((agent) => agent.kill()))
  rmSync(folder, { recursive: true })
})

test('it finds nothing in a cluster that uses only what Consul has', async () => {
  const Check = { Name: 'esm', Definition: { HTTP: 'http://127.0.0.1:1', Interval: '1m' } }
  await put(server, 'catalog/register', { Node: 'far', Address: '127.0.0.1', Check })
  await put(server, 'agent/service/register', {
    Name: 'web',
    Port: 80,
    Check: { TTL: '1h' },
    Connect: { SidecarService: {} },
  })
  await put(server, 'config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  assert.equal((await run(['peering', 'generate-token', '-name=other'], { env: envOf(server) })).code, 0)
  await put(server, 'kv/a')
  const out = 'Nothing was found that Consul 1.16 would reject or lose.\n'
  const err = 'Note: Consul ignores the record of use ("consul callers"), and adds nothing to it.\n'
  assert.deepEqual(await check(server), { code: 0, out, err })
})

test('it says what it could not check, and why', async () => {
  const narrow = '7c2d9f60-0000-4000-8000-000000000002'
  await put(server, 'acl/policy', { Name: 'agents', Rules: 'agent_prefix "" { policy = "read" } operator = "write"' })
  await put(server, 'acl/token', { SecretID: narrow, Policies: [{ Name: 'agents' }] })
  for (const [{ code, out }, reason] of [
    [await check(server, ''), /cluster's data: Permission denied.*management token/],
    [await check(server, narrow), /services: ACLs may hide.*\n.*cluster's data: Permission denied.*management token/],
    [await check({ ports: await freePorts() }), /cluster's data: .*refused/i],
    [await run(['migrate', 'check', '-back'], { env: envOf(server) }), /the configuration: pass/],
  ] as const) {
    assert.equal(code, 2)
    assert.match(out, /^Could not be checked:\n/)
    assert.match(out, reason)
  }
})

test('a token that has the management policy through a role sees everything', async () => {
  const admin = '7c2d9f60-0000-4000-8000-000000000003'
  await put(server, 'acl/role', { Name: 'admins', Policies: [{ Name: 'global-management' }] })
  await put(server, 'acl/token', { SecretID: admin, Roles: [{ Name: 'admins' }] })
  assert.match((await check(server, admin)).out, /^Nothing was found/)
})

test('it names a DNS token that was set at runtime', async (t) => {
  await put(server, 'agent/token/dns', { Token: ROOT })
  t.after(() => put(server, 'agent/token/dns', { Token: '' }))
  assert.match((await check(server)).out, /^Consul would lose:\n {2}the DNS token: [^\n]*default token\n$/)
})

test('it needs no leader', async () => {
  const lonely = await start(['-server', '-bootstrap-expect=2'], { wait: false })
  const other = await start([
    '-server',
    '-bootstrap-expect=2',
    `-retry-join=127.0.0.1:${lonely.ports.serfLan}`,
    '-retry-interval=100ms',
    '-hcl=performance { raft_multiplier = 1 }',
  ])
  await put(lonely, 'kv/a?expire-after=1h')
  await until('the key is applied', async () => (await lonely.http('GET', '/v1/kv/a?stale')).status === 200)
  await other.kill('SIGKILL')
  agents.splice(agents.indexOf(other), 1)
  await until('no leader', async () => (await lonely.http('GET', '/v1/status/leader')).body.trim() === '""')
  assert.match((await check(lonely, '')).out, /^Consul would lose:\n {2}expiring keys: [^\n]*\n$/)
})

test('it names each stored feature, without terminal controls', async () => {
  const key = newKey()
  const Config = { JWTValidationPubKeys: [key.pem] }
  const TemplatedPolicies = [{ TemplateName: 'builtin/service', TemplateVariables: { Name: 'web' } }]
  const register = (more: object) => put(server, 'catalog/register', { Node: 'far', Address: '127.0.0.1', ...more })
  await put(server, 'acl/token', { SecretID: TEMPLATED, Name: 'named', TemplatedPolicies })
  await put(server, 'acl/auth-method', { Name: 'jwt', Type: 'jwt', Config })
  await put(server, 'acl/binding-rule', { AuthMethod: 'jwt', BindType: 'policy', BindName: 'agents' })
  const login = JSON.stringify({ AuthMethod: 'jwt', BearerToken: await sign(key, { sub: 'ada' }) })
  assert.equal((await server.http('POST', '/v1/acl/login', login)).status, 200)
  await put(server, 'acl/policy', { Name: 'delegate', Rules: 'role_prefix "pay-" { policy = "write" }' })
  await register({
    Service: { ID: 'a\u001b[2J\nb', Service: 'api', Ports: [{ Name: 'http', Port: 81, Default: true }] },
  })
  await register({ Check: { Name: 'lease', Status: 'passing', Definition: { TTL: '1h' } } })
  await register({ Check: { Name: 'alive', Type: 'session', Definition: { SessionName: 'esm' } } })
  await put(server, 'config', { Kind: 'mesh', HTTP: { Incoming: { RequestNormalization: { MergeSlashes: true } } } })
  await put(server, 'kv/b?expire-after=1h')
  for (const command of [
    'kv retention -age=30d app/',
    'drain start -node=far -reason=disk -force',
    'services failover -to=nearest web',
    'kv replicate app/',
    'operator feature set api-gateway-upstream-routing enabled',
  ]) {
    const { code, err } = await run(command.split(' '), { env: envOf(server) })
    assert.equal(code, 0, err)
  }
  const { Findings }: { Findings: Finding[] } = JSON.parse((await check(server, ROOT, '-format=json')).out)
  // Consul 1.16 has peerings and conditions, one version stands for all config entries, and the networks need a restart.
  const unused = /^(cluster-peering|template-conditions|entries-(?!1\.20).*|virtual-ip-ranges)$/
  const stored = (Object.keys(FATES) as Feature[]).filter((each) => 'stored' in FATES[each] && !unused.test(each))
  assert.deepEqual(Findings.map(({ subject }) => subject).sort(), stored.map((each) => FEATURES[each].title).sort())
  assert.match((await check(server)).out, /named service ports: a\\u001b\[2J\\nb on far: /)
})

test('on a client agent it names its own services, and the config entries only if it has a proxy', async () => {
  const client = await start([ACL, `-retry-join=127.0.0.1:${server.ports.serfLan}`])
  assert.match((await check(client)).out, /^Nothing was found.*\n\nThis is a client agent/)
  const ConditionalTags = [{ Tag: 'primary', TCP: '127.0.0.1:1', Interval: '1m' }]
  await put(client, 'agent/service/register', { Name: 'db', Port: 1, ConditionalTags, Connect: { SidecarService: {} } })
  const { out } = await check(client)
  assert.match(out, /conditional tags: primary of db/)
  assert.match(out, /Consul 1.20: HTTP.Incoming of mesh:/)
  assert.doesNotMatch(out, /drains/)
})

test('Consul 1.16.4 loses what it has named', { skip: NO_CONSUL_1_16 }, async () => {
  const command = process.env.REAL_CONSUL_1_16!
  const consul = await start(['-server', '-bootstrap', ACL, '-hcl=ports { grpc_tls = -1 }'], { command })
  const file = join(folder, 'back.snap')
  assert.equal((await runCommand(['snapshot', 'save', file], { env: envOf(server) })).code, 0)
  assert.equal((await runCommand(['snapshot', 'restore', file], { env: envOf(consul), command })).code, 0)
  const ask = (method: string, path: string, token = ROOT, body?: string) =>
    consul.http(method, `/v1/${path}`, body, { 'X-Consul-Token': token })
  const token = await ask('GET', 'acl/token/self', TEMPLATED)
  assert.equal(token.status, 200)
  assert.doesNotMatch(token.body, /named|builtin/)
  assert.equal((await ask('PUT', 'agent/service/register', TEMPLATED, '{"Name":"web"}')).status, 403)
  assert.equal((await ask('PUT', 'agent/check/pass/lease')).status, 404)
  const checks = (await ask('GET', 'health/node/far')).body
  assert.match(checks, /"alive".*"lease"/s)
  assert.match(checks, /drain/)
  assert.doesNotMatch(checks, /SessionName/)
  assert.match((await check(consul)).out, /^Could not be checked:\n.*the agent runs Consul/)
})
