/** Rotation and delegation across datacenters, and beside Consul's agents. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { runCommand } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

interface Token {
  AccessorID: string
  SecretID: string
  ExpirationTime?: string
  GraceEndTime: string
}

const settings = { primary_datacenter: 'dc1', ...PATIENT_GOSSIP }

function consul({ ports }: SecuredAgent, token: string, ...args: string[]) {
  return runCommand(args, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`, CONSUL_HTTP_TOKEN: token } })
}

async function startPrimary(t: TestContext, kind: Kind) {
  const cluster = secured()
  t.after(() => cluster.stop())
  const server = await cluster.start({ kind, settings, name: 'primary', server: true })
  await cluster.until('ACLs', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
  return { cluster, server }
}

for (const kind of ['ours', '1.16.4'] as const) {
  test(`a secondary and a client agent (${kind}) end a rotated token on time`, { skip: missing(kind) }, async (t) => {
    const { cluster, server } = await startPrimary(t, 'ours')
    assert.equal((await consul(server, MANAGEMENT, 'acl', 'team', 'create', 'pay')).code, 0)
    const admin = await server.must<Token>('PUT', '/v1/acl/token', { Roles: [{ Name: 'pay-admin' }] })
    const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' } }
    const secondary = await cluster.start({
      kind,
      settings,
      name: 'secondary',
      server: true,
      datacenter: 'dc2',
      wan: [server],
      acl,
    })
    const client = await cluster.start({ kind, settings, name: 'client', lan: [server], acl: { token_ttl: '100ms' } })
    await cluster.until('the client', async () => (await client.request('GET', '/v1/acl/token/self')).status === 200)
    const old = await client.must<Token>('PUT', '/v1/acl/token', { Roles: [{ Name: 'pay-app' }] }, admin.SecretID)
    const copy = () => secondary.must<Token>('GET', `/v1/acl/token/${old.AccessorID}`)
    await cluster.until('the copy', async () => Boolean(await copy()))

    // Consul has no such route.
    const entry = kind === 'ours' ? secondary : server
    const successor = await entry.must<Token>(
      'PUT',
      `/v1/acl/token/rotate/${old.AccessorID}?grace=10s`,
      undefined,
      admin.SecretID,
    )
    await cluster.until(
      'the expiry',
      async () => Date.parse((await copy()).ExpirationTime!) === Date.parse(successor.GraceEndTime),
    )
    const write = async (agent: SecuredAgent, { SecretID }: Token) =>
      (await agent.request('PUT', '/v1/kv/pay/a', '', SecretID)).status
    const refused = await consul(
      client,
      admin.SecretID,
      'acl',
      'token',
      'rotate',
      `-accessor-id=${old.AccessorID}`,
      '-grace=1h',
    )
    assert.match(
      refused.stderr,
      kind === 'ours' ? /has been rotated|token is expired|does not exist/ : /does not support token rotations/,
    )
    await cluster.until('the end', async () => (await write(client, old)) === 403)
    assert.ok(Date.now() >= Date.parse(successor.GraceEndTime))
    // The secondary ends it by itself.
    await server.agent.kill('SIGKILL')
    assert.deepEqual([await write(secondary, old), await write(secondary, successor)], [403, 200])
  })
}

test("a team's token as the replication token deletes no copy", async (t) => {
  const { cluster, server } = await startPrimary(t, 'ours')
  assert.equal((await consul(server, MANAGEMENT, 'acl', 'team', 'create', 'pay')).code, 0)
  const admin = await server.must<Token>('PUT', '/v1/acl/token', { Roles: [{ Name: 'pay-admin' }] })
  await server.must('PUT', '/v1/acl/role', { Name: 'other' })
  const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' } }
  const secondary = await cluster.start({
    kind: 'ours',
    settings,
    name: 'secondary',
    server: true,
    datacenter: 'dc2',
    wan: [server],
    acl,
  })
  const copies = () =>
    Promise.all(
      ['role/name/other', `token/${admin.AccessorID}`].map((path) => secondary.must('GET', `/v1/acl/${path}`)),
    )
  await cluster.until('the copies', async () => Boolean(await copies()))
  await secondary.must('PUT', '/v1/agent/token/replication', { Token: admin.SecretID })
  await cluster.until('both refusals', async () => {
    await server.must('PUT', '/v1/acl/token', {
      Roles: [{ ID: (await server.must<{ ID: string }>('PUT', '/v1/acl/role', { Name: `r${Date.now()}` })).ID }],
    })
    const lines = secondary.agent
      .output()
      .split('\n')
      .filter((line) => line.includes('replication token lacks acl:read'))
    return ['role', 'tokens'].every((noun) => lines.some((line) => line.includes(noun)))
  })
  await copies()
})

test('in front of a Consul server, both are refused and write nothing', { skip: missing('1.16.4') }, async (t) => {
  const { cluster, server } = await startPrimary(t, '1.16.4')
  const client = await cluster.start({ kind: 'ours', settings, name: 'client', lan: [server] })
  await cluster.until('the client', async () => (await client.request('GET', '/v1/acl/token/self')).status === 200)
  const { AccessorID } = await server.must<Token>('PUT', '/v1/acl/token', {})
  const stored = () => Promise.all(['tokens', 'policies', 'roles'].map((kind) => server.must('GET', `/v1/acl/${kind}`)))
  const before = await stored()
  for (const args of [
    ['token', 'rotate', `-accessor-id=${AccessorID}`, '-grace=1h'],
    ['team', 'create', 'pay'],
  ]) {
    const { code, stderr } = await consul(client, MANAGEMENT, 'acl', ...args)
    assert.equal(code, 1)
    assert.match(stderr, /cannot be used yet: server "primary" runs Consul 1\.16\.4/)
  }
  assert.deepEqual(await stored(), before)
})
