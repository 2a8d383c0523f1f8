/** The histories, drains and the audit log name whoever has logged in: also after the logout, and only to some readers. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AclToken, type Consul, connect } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const ADA = 'sso: email=ada@example.com sub=4711'
const rules = (policy: string) =>
  `key_prefix "" { policy = "${policy}" }\nservice_prefix "" { policy = "${policy}" }\nnode_prefix "" { policy = "read" }`
const urlOf = ({ ports }: SecuredAgent) => `http://127.0.0.1:${ports.http}`

suite('the identity of a login', () => {
  const cluster = secured()
  const key = newKey()
  const auditFile = join(cluster.folder, 'audit.json')
  const startServer = (after?: SecuredAgent) =>
    cluster.start({ kind: 'ours', name: 'server', server: true, settings: PATIENT_GOSSIP, after })
  let server: SecuredAgent
  let agent: SecuredAgent
  let root: Consul
  let login: AclToken
  const as = (token: string) => connect({ address: urlOf(agent), token })
  const cli = async (...argv: string[]) =>
    run(argv, { env: { CONSUL_HTTP_ADDR: urlOf(agent), CONSUL_HTTP_TOKEN: MANAGEMENT } })

  /** What each record says, for a reader. */
  async function identities(consul: Consul) {
    const of = (rows: readonly { Identity?: string }[]) => rows.map(({ Identity }) => Identity ?? '-')
    const { Events } = (await consul.history.list({ service: 'web' })).value
    const event = (type: string) => Events.find(({ Type }) => Type === type)!
    return [
      ...of((await consul.kv.history('app/a')).value.slice(1)),
      ...of((await consul.kv.deleted('app/')).value),
      ...of((await consul.drains.list()).value),
      ...of(
        [
          'instance-registered',
          'drain-started',
          'maintenance-started',
          'maintenance-ended',
          'instance-deregistered',
        ].map(event),
      ),
    ]
  }
  const EVERYWHERE = Array(10).fill(ADA)

  before(async () => {
    server = await startServer()
    const audit = { enabled: true, sink: { file: { type: 'file', format: 'json', path: auditFile } } }
    agent = await cluster.start({ kind: 'ours', name: 'client', lan: [server], settings: { ...PATIENT_GOSSIP, audit } })
    root = as(MANAGEMENT)
    await cluster.until('both nodes are healthy', async () => (await root.health.state('passing')).value.length > 1)
    for (const Name of ['read', 'write']) await root.acl.policies.create({ Name, Rules: rules(Name) })
    await root.acl.roles.create({ Name: 'staff', Policies: [{ Name: 'write' }] })
    const Config = { JWTValidationPubKeys: [key.pem], ClaimMappings: { email: 'email' } }
    await root.acl.authMethods.create({ Name: 'sso', Type: 'jwt', Config })
    await root.acl.bindingRules.create({ AuthMethod: 'sso', BindType: 'role', BindName: 'staff' })
    await root.kv.retention.set('app/', { versions: 10 })
    const BearerToken = await sign(key, { sub: '4711', email: 'ada@example.com', unmapped: 'private' })
    login = await as('').acl.login({ AuthMethod: 'sso', BearerToken, Meta: { email: 'eve@example.com' } })
    assert.equal(login.Description, 'token created via login: {"email":"eve@example.com"}')
    // An update of the token neither changes nor removes it.
    const forged = { Name: 'eve', Description: 'eve' }
    await server.must('PUT', `/v1/acl/token/${login.AccessorID}`, { Roles: login.Roles, Local: true, ...forged })

    const ada = as(login.SecretID)
    await ada.kv.put('app/a', '1')
    const { ModifyIndex } = (await ada.kv.get('app/a')).value!
    await ada.kv.put('app/a', '2')
    await ada.kv.restore('app/a', { at: ModifyIndex })
    await ada.kv.put('app/b', '1')
    await ada.kv.delete('app/b')
    for (const ID of ['one', 'two']) await ada.agent.registerService({ Name: 'web', ID })
    await cluster.until('two instances', async () => (await root.health.service('web')).value.length === 2)
    await ada.drains.start({ ServiceName: 'web', ServiceID: 'one', Reason: 'test', Author: 'eve' })
    for (const enable of [true, false]) await ada.agent.maintain({ service: 'two', enable })
    await ada.agent.deregisterService('two')
    await cluster.until('one instance', async () => (await root.health.service('web')).value.length === 1)
    await ada.acl.logout()
    // A token that takes over the accessor ID does not take over the identity.
    const heir = { AccessorID: login.AccessorID, Policies: [{ Name: 'write' }], ...forged }
    const { SecretID } = await server.must<AclToken>('PUT', '/v1/acl/token', heir)
    await as(SecretID).kv.put('app/a', '3')
  })
  after(() => cluster.stop())

  test('stays after the logout, in the API, the commands and the audit log', async () => {
    assert.deepEqual(await identities(root), EVERYWHERE)
    const [latest] = (await root.kv.history('app/a')).value
    assert.deepEqual([latest!.AccessorID, latest!.Identity], [login.AccessorID, undefined])
    for (const argv of [
      ['kv', 'history', 'app/a'],
      ['history', '-service=web'],
      ['drain', 'list'],
    ])
      assert.ok(JSON.stringify(await cli(...argv)).includes(ADA), String(argv))
    const writers = () =>
      readFileSync(auditFile, 'utf8')
        .split('\n')
        .filter((line) => line.includes('"PUT","endpoint":"/v1/kv/app/a"') && line.includes('OperationComplete'))
        .map((line) => JSON.parse(line).payload.auth.identity)
    await cluster.until('three writes are logged', async () => writers().length === 3)
    assert.deepEqual(writers(), [ADA, ADA, undefined])
  })

  test('is shown to writers, but not to readers or to the anonymous token', async () => {
    const holderOf = async (Name: string) => as((await root.acl.tokens.create({ Policies: [{ Name }] })).SecretID)
    const [reader, writer] = [await holderOf('read'), await holderOf('write')]
    await root.acl.tokens.update('00000000-0000-0000-0000-000000000002', { Policies: [{ Name: 'write' }] })
    assert.deepEqual(await identities(writer), EVERYWHERE)
    for (const consul of [reader, as('')]) assert.deepEqual(await identities(consul), Array(10).fill('-'))
    const after = (await root.kv.history('app/a')).value.at(-1)!.ModifyIndex
    for (const [consul, expected] of [
      [writer, ADA],
      [reader, undefined],
    ] as const) {
      for await (const { Identity } of consul.kv.changes('app/', { after })) {
        assert.equal(Identity, expected)
        break
      }
      const { Events } = (await consul.history.list({ filter: 'Identity contains "ada"' })).value
      assert.equal(Events.length > 0, expected !== undefined)
    }
    assert.equal((await reader.kv.history('app/a')).meta.filteredByAcls, false)
  })

  test('stays after a restart, and after the restore of a snapshot', async () => {
    const again = await as('').acl.login({ AuthMethod: 'sso', BearerToken: await sign(key, { sub: 'bob' }) })
    await server.agent.kill()
    server = await startServer(server)
    root = connect({ address: urlOf(server), token: MANAGEMENT })
    await cluster.until('the log is replayed', async () => (await root.acl.tokens.read(again.AccessorID)).Local)
    assert.deepEqual(await identities(root), EVERYWHERE)
    const file = join(cluster.folder, 'saved.snap')
    for (const verb of ['save', 'restore']) {
      const { code } = await cli('snapshot', verb, `-http-addr=${urlOf(server)}`, file)
      assert.equal(code, 0)
    }
    assert.deepEqual(await identities(root), EVERYWHERE)
    await root.kv.put('app/c', '', { token: again.SecretID })
    assert.equal((await root.kv.history('app/c')).value[0]!.Identity, 'sso: sub=bob')
  })
})
