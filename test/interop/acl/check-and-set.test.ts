/**
 * `?cas` on ACL writes: through a client agent, under concurrency, across datacenters, and in front of older servers.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import {
  type AclWriteOptions,
  ApiError,
  type Consul,
  connect,
  UnsupportedFeatureError,
} from '../../../src/api/index.ts'
import { newKey } from '../../support/identity-providers.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const clientOf = ({ ports }: SecuredAgent) => connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })
const status = (expected: number, text: RegExp) => (error: unknown) =>
  error instanceof ApiError && error.status === expected && text.test(error.body)
const isConflict = status(409, /ACL check-and-set failed/)

interface Row {
  ID?: string
  AccessorID?: string
  Name?: string
  Description: string
  ModifyIndex: number
}

interface Resource {
  create(input: object, options?: AclWriteOptions): Promise<Row>
  read(id: string): Promise<Row>
  update(id: string, input: object, options?: AclWriteOptions): Promise<Row>
  delete(id: string, options?: AclWriteOptions): Promise<void>
}

const JWT = { Type: 'jwt', Config: { JWTValidationPubKeys: [newKey().pem] } }
let names = 0
const INPUTS = {
  tokens: () => ({}),
  policies: () => ({ Name: `policy-${++names}` }),
  roles: () => ({ Name: `role-${++names}` }),
  authMethods: () => ({ Name: `method-${++names}`, ...JWT }),
  bindingRules: () => ({ AuthMethod: 'shared', BindType: 'service', BindName: 'web' }),
}

suite('conditional ACL writes', { timeout: 240_000 }, () => {
  const all = secured()
  let client: SecuredAgent
  let secondary: SecuredAgent
  let consul: Consul

  before(async () => {
    const common = { kind: 'ours', settings: { primary_datacenter: 'dc1', ...PATIENT_GOSSIP } } as const
    const server = await all.start({ ...common, name: 'server', server: true })
    client = await all.start({ ...common, name: 'client', lan: [server] })
    secondary = await all.start({
      ...common,
      name: 'secondary',
      server: true,
      datacenter: 'dc2',
      wan: [server],
      acl: { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT, master: '' } },
    })
    consul = clientOf(client)
    await all.until('a leader', async () => Boolean(await consul.acl.authMethods.create({ Name: 'shared', ...JWT })))
  })
  after(() => all.stop())

  for (const [kind, newInput] of Object.entries(INPUTS)) {
    const create = async () => {
      const api = consul.acl[kind as keyof typeof INPUTS] as Resource
      const input = newInput()
      const row = await api.create(input, { cas: 0 })
      const id = row.AccessorID ?? row.ID ?? row.Name!
      const update = (Description: string, cas?: number) => api.update(id, { ...input, Description }, { cas })
      return { api, id, row, update }
    }

    test(`${kind}: only the current index updates or deletes`, async () => {
      const { api, id, row, update } = await create()
      await assert.rejects(update('created again', 0), isConflict)
      const plain = await update('unconditional')
      await assert.rejects(update('outdated', row.ModifyIndex), isConflict)
      await assert.rejects(api.delete(id, { cas: row.ModifyIndex }), isConflict)
      assert.deepEqual(await api.read(id), plain)
      const current = await update('current', plain.ModifyIndex)
      assert.equal(current.Description, 'current')
      assert.deepEqual(await api.read(id), current)
      await api.delete(id, { cas: current.ModifyIndex })
      await assert.rejects(update('deleted', current.ModifyIndex), status(409, /does not exist/))
      await assert.rejects(api.read(id), /not found/)
    })

    test(`${kind}: one of several concurrent conditional writers wins, and none overwrites a plain one`, async () => {
      const { api, id, row, update } = await create()
      const results = await Promise.allSettled(['a', 'b', 'c', 'd', 'e'].map((text) => update(text, row.ModifyIndex)))
      const winners = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
      assert.deepEqual(winners, [await api.read(id)])
      assert.ok(results.every((result) => result.status === 'fulfilled' || isConflict(result.reason)))
      await Promise.allSettled([update('plain'), update('conditional', winners[0]!.ModifyIndex)])
      assert.equal((await api.read(id)).Description, 'plain')
    })

    test(`${kind}: an update does not recreate an object that is being deleted`, async () => {
      // A plain write of an auth method also creates it.
      for (const isConditional of kind === 'authMethods' ? [true] : [true, false]) {
        for (let round = 0; round < 5; round++) {
          const { api, id, row, update } = await create()
          await Promise.all([
            api.delete(id),
            update('late', isConditional ? row.ModifyIndex : undefined).catch(() => {}),
          ])
          await assert.rejects(api.read(id), /not found/)
        }
      }
    })
  }

  test('checks the permission before the index, and refuses a malformed condition', async () => {
    const { ID, Name } = await consul.acl.policies.create(INPUTS.policies())
    assert.equal((await client.request('PUT', `/v1/acl/policy/${ID}?cas=1`, { Name }, '')).status, 403)
    for (const cas of ['', '-1', 'x', '1.5', '9'.repeat(30)]) {
      assert.equal((await client.request('DELETE', `/v1/acl/policy/${ID}?cas=${cas}`)).status, 400, cas)
    }
    const { AccessorID, ModifyIndex } = await consul.acl.tokens.create({})
    assert.equal((await client.request('PUT', `/v1/acl/token/${AccessorID}/clone?cas=${ModifyIndex}`, {})).status, 400)
  })

  test('a secondary datacenter refuses its own index for a replicated object, and accepts it for a local one', async () => {
    const { acl } = clientOf(secondary)
    const policy = await consul.acl.policies.create(INPUTS.policies())
    const token = await consul.acl.tokens.create({})
    await all.until('replication', async () => {
      await acl.policies.read(policy.ID)
      return (await acl.tokens.list()).value.some(({ AccessorID }) => AccessorID === token.AccessorID)
    })
    const needsPrimary = status(500, /cas needs the primary datacenter/)
    const cas = (await acl.policies.read(policy.ID)).ModifyIndex
    await assert.rejects(acl.policies.update(policy.ID, { Name: 'renamed' }, { cas }), needsPrimary)
    await assert.rejects(acl.tokens.delete(token.AccessorID, { cas: token.ModifyIndex }), needsPrimary)
    const inPrimary = { cas: policy.ModifyIndex, datacenter: 'dc1' }
    assert.equal((await acl.policies.update(policy.ID, { Name: 'renamed' }, inPrimary)).Name, 'renamed')
    const local = await acl.tokens.create({ Local: true })
    await acl.tokens.delete(local.AccessorID, { cas: local.ModifyIndex })
  })

  test('explain applies the policies of the requested datacenter', async () => {
    const { ID } = await consul.acl.policies.create({ Name: 'only-dc1', Rules: 'mesh = "write"', Datacenters: ['dc1'] })
    const { AccessorID: accessor } = await consul.acl.tokens.create({ Policies: [{ ID }] })
    const options = { accessor, datacenter: 'dc1' }
    await all.until('the management token', async () => (await clientOf(secondary).acl.tokens.list()).value.length > 0)
    const { Allow, Reason } = await clientOf(secondary).acl.explain({ Resource: 'mesh', Access: 'write' }, options)
    assert.deepEqual([Allow, Reason.Name], [true, 'only-dc1'])
  })
})

for (const kind of ['1.8.7', '1.16.4'] as const) {
  // CI has only Consul 1.8.7.
  if (kind === '1.16.4' && missing(kind)) continue
  test(`in front of Consul ${kind}, a conditional write is refused and nothing is written`, {
    skip: missing(kind),
    timeout: 240_000,
  }, async (t) => {
    const all = secured()
    t.after(() => all.stop())
    const server = await all.start({ kind, name: 'server', server: true, settings: PATIENT_GOSSIP })
    const { acl } = clientOf(await all.start({ kind: 'ours', name: 'client', lan: [server], settings: PATIENT_GOSSIP }))
    await all.until('ACLs', async () => (await acl.policies.list()).value.length > 0)
    const policy = await acl.policies.create({ Name: 'before' })
    const cas = policy.ModifyIndex
    await assert.rejects(acl.policies.update(policy.ID, { Name: 'after' }, { cas }), status(501, /Nothing was written/))
    await assert.rejects(clientOf(server).acl.policies.delete(policy.ID, { cas }), UnsupportedFeatureError)
    assert.deepEqual(await acl.policies.read(policy.ID), policy)
    assert.deepEqual(await acl.oidcMethods(), [])
  })
}
