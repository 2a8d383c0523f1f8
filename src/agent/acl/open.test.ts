/** Whom a server knows by its secret: by its own state, by what it made itself, or by asking the primary datacenter. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/log.ts'
import { Registry } from '../../base/metrics.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { AclPolicy, AclToken } from '../../model/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { SERVER_TOKEN } from '../../model/system-metadata.ts'
import { timeOf } from '../../model/time.ts'
import { type RightsParts, serverRights } from './open.ts'

const OWN = '00000000-1111-1111-1111-111111111111'
const token = (SecretID: string): AclToken => ({
  ...{ AccessorID: `of-${SecretID}`, SecretID, Description: '', Policies: null, Roles: null, ServiceIdentities: null },
  ...{ NodeIdentities: null, Type: '', Rules: '', Local: false, AuthMethod: '', ExpirationTime: null },
  ...{ ExpirationTTL: 0, CreateTime: timeOf(0), Hash: null, CreateIndex: 0, ModifyIndex: 0 },
})

function stage({ datacenter = 'first', tokenReplication = false, ofPrimary = undefined as AclToken | undefined } = {}) {
  const store = makeStore(memoryRows())
  let index = 0
  const asked: string[] = []
  const parts = {
    config: {
      acl: { enabled: true, defaultPolicy: 'deny', downPolicy: 'extend-cache', tokenReplication, tokenTtl: 30_000 },
      ...{ datacenter, primaryDatacenter: 'first', nodeName: 'n' },
    },
    host: {
      ...{ now: () => 1, date: () => 1, wake: () => () => {} },
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], otherwise: true }, 0),
    },
    tokens: { get: (kind: string) => (kind === 'agent_recovery' ? 'recovery' : '') },
    caller: {
      async call(_: string, { TokenID }: { TokenID: string }) {
        asked.push(TokenID)
        if (ofPrimary !== undefined) return { Token: ofPrimary, SourceDatacenter: 'first' }
        throw new ConsulError('acl-not-found')
      },
    },
    log: silentLog,
  } as unknown as RightsParts
  const rights = serverRights({ ...parts, store, own: OWN })
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  return {
    asked,
    store,
    rights,
    write: (secret: string) =>
      store.apply(++index, { type: 'ACLTokenSet', body: { ...options, Tokens: [token(secret)] } }),
    lead(Value: string) {
      const Entry = { Key: SERVER_TOKEN, Value, CreateIndex: 0, ModifyIndex: 0 }
      store.apply(++index, { type: 'SystemMetadata', body: { Datacenter: 'first', Op: 'upsert', Entry } })
    },
    who: async (secret: string) => (await rights(secret)).can.accessor,
    all: async (secret: string) => (await rights(secret)).can.all,
  }
}

suite('a server', () => {
  test('knows the tokens of its state, the agent’s recovery token, and whoever shows none', async () => {
    const { write, who } = stage()
    write('a')
    assert.equal(await who('a'), 'of-a')
    assert.equal(await who('recovery'), 'agent-recovery:n')
    assert.equal(await who(''), '00000000-0000-0000-0000-000000000002')
    await assert.rejects(who('b'), { code: 'acl-not-found', message: /must be bootstrapped/ })
    await assert.rejects(who('manage'), { message: 'Cannot resolve root ACL' })
  })

  test('may do all itself, and so may servers by the token that their leader made last', async () => {
    const { lead, all } = stage()
    assert.equal(await all(OWN), true)
    lead('made-first')
    assert.equal(await all('made-first'), true)
    lead('made-later')
    assert.equal(await all('made-later'), true)
    await assert.rejects(all('made-first'), { code: 'acl-not-found' })
  })

  test('of a datacenter that keeps no tokens asks the primary, whatever is left in its state', async () => {
    const { asked, write, who } = stage({ datacenter: 'second' })
    write('a')
    await assert.rejects(who('a'), { code: 'acl-not-found' })
    assert.deepEqual(asked, ['a'])
  })

  test('of a secondary datacenter applies restored policies to the tokens that it has cached', async () => {
    const { store, rights } = stage({
      datacenter: 'second',
      ofPrimary: { ...token('a'), Policies: [{ ID: 'p', Name: 'p' }] },
    })
    const restore = (index: number, level: string) => {
      const policy = { ID: 'p', Name: 'p', Rules: `operator = "${level}"`, Datacenters: null } as AclPolicy
      store.restore(index, (txn) => txn.put('acl-policies', policy))
    }
    const mayWrite = async () => (await rights('a')).can.allowed('operator', 'write', '')
    restore(1, 'write')
    assert.equal(await mayWrite(), true)
    restore(2, 'read')
    assert.equal(await mayWrite(), false)
  })

  test('of one that keeps them asks until it has some', async () => {
    const { asked, write, who } = stage({ datacenter: 'second', tokenReplication: true })
    await assert.rejects(who('a'))
    assert.deepEqual(asked, ['a'])
    write('a')
    assert.equal(await who('a'), 'of-a')
    await assert.rejects(who('b'))
    assert.deepEqual(asked, ['a'])
  })
})
