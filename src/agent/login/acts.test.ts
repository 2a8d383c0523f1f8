/** Logins in unlucky moments and in other datacenters. What they are in peace is in test/e2e/acl/login.test.ts. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../test/support/cluster.ts'
import { makeLog } from '../../base/log.ts'
import { seededRandom } from '../../base/random.ts'
import { identityOfAccount } from '../../core/login/identity.ts'
import type { Caller } from '../../model/rpc.ts'
import { loginActs } from './acts.ts'
import type { CodeFlow } from './oidc.ts'
import { pendingLogins } from './pending.ts'

const ROLE = '11111111-2222-3333-4444-555555555555'
const INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

/** Where whoever comes is the service account "web", and has the role of that name. */
function secured({ tokens = 'all' as 'all' | 'local' | 'none', global = false } = {}) {
  const cluster = makeCluster({ applied: 9 })
  const env = { ...cluster.env, tokens }
  const grants = { Policies: null, ServiceIdentities: null, NodeIdentities: null }
  const role = { ID: ROLE, Name: 'web', Description: '', ...grants, Hash: null, ...INDEXES }
  cluster.apply({ type: 'ACLRoleSet', body: { Roles: [role], AllowMissingLinks: false } })
  const method = {
    ...{ Name: 'm', Type: 'kubernetes', DisplayName: '', Description: '', MaxTokenTTL: 0, Config: null },
    ...{ TokenLocality: global ? 'global' : 'local', ...INDEXES },
  }
  cluster.apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [method] } })
  const bound = { BindType: 'role', BindName: '\x24{serviceaccount.name}' }
  const rule = { ID: ROLE, Description: '', AuthMethod: 'm', Selector: '', ...bound, ...INDEXES }
  cluster.apply({ type: 'ACLBindingRuleSet', body: { BindingRules: [rule] } })
  const asked: unknown[] = []
  const world = { ...cluster, before: () => {}, asked }
  const call = (async (name, args) => {
    asked.push([name, args])
    return true
  }) as Caller['call']
  const acts = loginActs({
    ...{ primaryDatacenter: 'dc1', env, call, store: cluster.store },
    host: { now: () => 0, date: () => 0, random: seededRandom(1) },
    replica: {
      async propose(command) {
        world.before()
        const { index, result } = cluster.apply(command)
        return { index, result }
      },
    },
    vouchers: {
      fault: async () => undefined,
      of: async () => ({ identify: async (name) => identityOfAccount({ namespace: 'n', name, uid: '' }) }),
    },
    log: makeLog(
      'test',
      () => {},
      () => 'info',
    ),
  })
  const login = (BearerToken = 'web') => acts['ACL.Login']({ Auth: { AuthMethod: 'm', BearerToken, Meta: null } })
  return { acts, login, world }
}

suite('logins', () => {
  test('a role that goes while somebody logs in leaves him with nothing', async () => {
    const { login, world } = secured()
    assert.deepEqual((await login()).Roles, [{ ID: ROLE, Name: 'web' }])
    world.before = () => world.apply({ type: 'ACLRoleDelete', body: { RoleIDs: [ROLE] } })
    await assert.rejects(login(), { code: 'permission-denied', message: 'Permission denied' })
    await assert.rejects(login(), { code: 'permission-denied' })
    assert.equal(
      world.store.read((txn) => [...txn.prefix('acl-tokens', '')].length),
      1,
    )
  })

  test('nobody logs in where no tokens may be', async () => {
    const { login, acts } = secured({ tokens: 'none' })
    const why = /Token replication is required for auth methods to function/
    await assert.rejects(login(), why)
    await assert.rejects(acts['ACL.Logout']({ Token: 'x' }), why)
  })

  test('what the primary datacenter gave is taken back there', async () => {
    const { login, world } = secured({ global: true })
    const token = await login()
    assert.equal(token.Local, false)
    const other = secured({ tokens: 'local' })
    const options = { CAS: false, AllowMissingLinks: true, ProhibitUnprivileged: false, FromReplication: true }
    other.world.apply({ type: 'ACLTokenSet', body: { ...options, Tokens: [token] } })
    assert.equal(await other.acts['ACL.Logout']({ Token: token.SecretID, Datacenter: 'dc2' }), true)
    assert.deepEqual(other.world.asked, [['ACL.Logout', { Token: token.SecretID, Datacenter: 'dc1' }]])
    assert.deepEqual(world.asked, [])
  })
})

suite('logins that a browser is away for', () => {
  const flow: CodeFlow = {
    begin: async ({ state }) => state,
    finish: () => Promise.reject(new Error('nobody comes back')),
  }
  const asked = { AuthMethod: 'm', redirect: 'r', ClientNonce: '', Meta: null }

  test('are there for one answer, and for ten minutes', async () => {
    let now = 0
    const logins = pendingLogins({ now: () => now, random: seededRandom(1) })
    const [first, second] = [await logins.begin(asked, flow), await logins.begin(asked, flow)]
    now = 600_000
    assert.equal(logins.take(first)?.AuthMethod, 'm')
    assert.equal(logins.take(first), undefined)
    now += 1
    assert.equal(logins.take(second), undefined)
  })

  test('make room for newer ones when there are too many', async () => {
    const logins = pendingLogins({ now: () => 0, random: seededRandom(1) })
    const first = await logins.begin(asked, flow)
    let last = ''
    for (let i = 0; i < 10_000; i++) last = await logins.begin(asked, flow)
    assert.deepEqual([logins.take(first), logins.take(last)?.state], [undefined, last])
  })
})
