/**
 * Tests how a server resolves a secret: from its state store, as a server management token, or through the primary
 * datacenter.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { NO_METRICS } from '../../base/metrics/metrics.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import { withScheduler } from '../../host/scheduler.ts'
import type { AclPolicy, AclToken } from '../../model/acl/acl.ts'
import { FIRST_TOKEN_COPY, SERVER_TOKEN } from '../../model/cluster/system-metadata.ts'
import { ConsulError } from '../../model/errors.ts'
import { timeOf } from '../../model/time.ts'
import { type ResolverDeps, serverResolver } from './resolver.ts'
import { secondaryResolvers } from './secondary-resolvers.ts'

const SERVER_SECRET = '00000000-1111-1111-1111-111111111111'
const token = (SecretID: string): AclToken => ({
  AccessorID: `of-${SecretID}`,
  SecretID,
  Description: '',
  Policies: null,
  Roles: null,
  ServiceIdentities: null,
  NodeIdentities: null,
  Type: '',
  Rules: '',
  Local: false,
  AuthMethod: '',
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: timeOf(0),
  Hash: null,
  CreateIndex: 0,
  ModifyIndex: 0,
})

function setup({
  datacenter = 'first',
  tokenReplication = false,
  downPolicy = 'extend-cache',
  ofPrimary = undefined as AclToken | undefined,
} = {}) {
  const primary = {
    state: 'up' as 'up' | 'down' | 'frozen' | 'follower only',
    Policies: [] as object[],
    Roles: [] as object[],
  }
  const timers: (() => void)[] = []
  const store = makeStore(memoryRows())
  let index = 0
  const requests: string[] = []
  const durations: number[] = []
  const metrics = { ...NO_METRICS, sample: () => ({ add: (ms: number) => durations.push(ms) }) }
  const deps = {
    config: {
      acl: { enabled: true, defaultPolicy: 'deny', downPolicy, tokenReplication, tokenTtl: 30_000 },
      datacenter,
      primaryDatacenter: 'first',
      nodeName: 'n',
    },
    host: withScheduler({
      soon: setImmediate,
      now: () => 1,
      date: () => 1,
      wake(_: number, run: () => void) {
        timers.push(run)
        return () => {}
      },
      metrics,
    }),
    tokens: { get: (kind: string) => (kind === 'agent_recovery' ? 'recovery' : '') },
    caller: {
      async call(method: string, { TokenID, AllowStale }: { TokenID: string; AllowStale: boolean }) {
        if (method !== 'ACL.TokenRead') return primary
        requests.push(TokenID)
        if (primary.state === 'follower only' && !AllowStale) throw new ConsulError('no-leader')
        if (primary.state === 'down') throw new Error('no path to datacenter')
        if (primary.state === 'frozen') await new Promise(() => {})
        if (ofPrimary !== undefined) return { Token: ofPrimary, SourceDatacenter: 'first' }
        throw new ConsulError('acl-not-found')
      },
    },
    log: silentLog,
  } as unknown as ResolverDeps
  const resolveToken = serverResolver({ ...deps, store, serverSecret: SERVER_SECRET, secondaryResolvers })
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  return {
    primary,
    timers,
    durations,
    requests,
    store,
    resolveToken,
    write: (secret: string) =>
      store.apply(++index, { type: 'ACLTokenSet', body: { ...options, Tokens: [token(secret)] } }),
    setManagementToken(Value: string) {
      const Entry = { Key: SERVER_TOKEN, Value, CreateIndex: 0, ModifyIndex: 0 }
      store.apply(++index, { type: 'SystemMetadata', body: { Datacenter: 'first', Op: 'upsert', Entry } })
    },
    markFirstCopy(Op: 'upsert' | 'delete') {
      const Entry = { Key: FIRST_TOKEN_COPY, Value: 'true', CreateIndex: 0, ModifyIndex: 0 }
      store.apply(++index, { type: 'SystemMetadata', body: { Datacenter: datacenter, Op, Entry } })
    },
    accessorOf: async (secret: string) => (await resolveToken(secret)).authorizer.accessor,
    all: async (secret: string) => (await resolveToken(secret)).authorizer.all,
  }
}

suite('server token resolver', () => {
  test('resolves stored tokens, the agent recovery token and the anonymous token', async () => {
    const { write, accessorOf } = setup()
    write('a')
    assert.equal(await accessorOf('a'), 'of-a')
    assert.equal(await accessorOf('recovery'), 'agent-recovery:n')
    assert.equal(await accessorOf(''), '00000000-0000-0000-0000-000000000002')
    await assert.rejects(accessorOf('b'), { code: 'acl-not-found', message: /must be bootstrapped/ })
    await assert.rejects(accessorOf('manage'), { message: 'Cannot resolve root ACL' })
  })

  test('grants full access to its own secret and to the latest server management token', async () => {
    const { setManagementToken, all } = setup()
    assert.equal(await all(SERVER_SECRET), true)
    setManagementToken('made-first')
    assert.equal(await all('made-first'), true)
    setManagementToken('made-later')
    assert.equal(await all('made-later'), true)
    await assert.rejects(all('made-first'), { code: 'acl-not-found' })
  })

  test('without token replication, resolves through the primary and ignores leftover local tokens', async () => {
    const { durations, requests, write, accessorOf } = setup({ datacenter: 'second' })
    write('a')
    await assert.rejects(accessorOf('a'), { code: 'acl-not-found' })
    assert.deepEqual(requests, ['a'])
    assert.equal(durations.length, 1, 'the lookup is timed')
  })

  test('in a secondary datacenter, applies restored policies to cached tokens', async () => {
    const { store, resolveToken } = setup({
      datacenter: 'second',
      ofPrimary: { ...token('a'), Policies: [{ ID: 'p', Name: 'p' }] },
    })
    const restore = (index: number, level: string) => {
      const policy = { ID: 'p', Name: 'p', Rules: `operator = "${level}"`, Datacenters: null } as AclPolicy
      store.restore(index, (txn) => txn.put('acl-policies', policy))
    }
    const mayWrite = async () => (await resolveToken('a')).authorizer.allowed('operator', 'write', '')
    restore(1, 'write')
    assert.equal(await mayWrite(), true)
    restore(2, 'read')
    assert.equal(await mayWrite(), false)
  })

  test('during the first copy, resolves through the primary only the tokens that it lacks', async () => {
    const { requests, write, markFirstCopy, accessorOf } = setup({
      datacenter: 'second',
      tokenReplication: true,
      ofPrimary: token('b'),
    })
    markFirstCopy('upsert')
    write('a')
    assert.deepEqual([await accessorOf('a'), await accessorOf('b')], ['of-a', 'of-b'])
    markFirstCopy('delete')
    await assert.rejects(accessorOf('b'), { code: 'acl-not-found' }, 'the cached copy does not outlive the mark')
    assert.deepEqual(requests, ['b'])
  })

  function copying(downPolicy?: string, ofPrimary = token('b')) {
    const server = setup({ datacenter: 'second', tokenReplication: true, ofPrimary, downPolicy })
    server.markFirstCopy('upsert')
    server.write('a')
    return server
  }

  for (const downPolicy of ['extend-cache', 'async-cache', 'allow', 'deny'])
    test(`during the first copy, refuses a token that the primary does not confirm, despite ${downPolicy}`, async () => {
      const { primary, accessorOf } = copying(downPolicy)
      assert.equal(await accessorOf('b'), 'of-b')
      primary.state = 'down'
      for (const secret of ['b', 'invented']) await assert.rejects(accessorOf(secret), { code: 'acl-not-found' })
    })

  test('during the first copy, decides by its own state once the primary has not answered in time', async () => {
    const { primary, timers, write, accessorOf } = copying()
    primary.state = 'frozen'
    const [copied, invented] = [accessorOf('b'), accessorOf('invented')]
    write('b')
    for (const run of timers.splice(0)) run()
    await assert.rejects(invented, { code: 'acl-not-found' })
    assert.equal(await copied, 'of-b')
  })

  test('during the first copy, no request waits for a primary that is overdue', async () => {
    const { primary, timers, accessorOf } = copying()
    primary.state = 'frozen'
    const first = accessorOf('')
    for (const run of timers.splice(0)) run()
    assert.equal(await accessorOf('a'), 'of-a')
    const anonymous = await first
    const pending = new Promise((resolve) => setImmediate(resolve, 'still waiting'))
    assert.equal(await Promise.race([accessorOf(''), pending]), anonymous)
  })

  test('during the first copy, a follower of the primary cannot confirm a token', async () => {
    const { primary, accessorOf } = copying()
    primary.state = 'follower only'
    await assert.rejects(accessorOf('b'), { code: 'acl-not-found' })
  })

  for (const [kind, type] of [
    ['Policies', 'ACLPolicySet'],
    ['Roles', 'ACLRoleSet'],
  ] as const)
    test(`during the first copy, refuses an uncopied token whose stored ${kind.toLowerCase()} are outdated`, async () => {
      const link = { ID: '10000000-0000-0000-0000-000000000000', Name: 'shared' }
      const version = (hash: number) => ({ ...link, Rules: '', Policies: null, Hash: Uint8Array.of(hash) })
      const { primary, store, accessorOf } = copying(undefined, { ...token('b'), [kind]: [link] })
      primary[kind] = [version(1)]
      assert.equal(await accessorOf('b'), 'of-b')
      store.apply(100, { type, body: { [kind]: [version(1)] } } as never)
      assert.equal(await accessorOf('b'), 'of-b')
      primary[kind] = [version(2)]
      await assert.rejects(accessorOf('b'), { code: 'acl-not-found' })
    })

  test('during the first copy, refuses an uncopied token whose stored role has a deleted policy', async () => {
    const policy = { ID: '10000000-0000-0000-0000-000000000000', Name: 'deleted', Rules: '', Hash: null }
    const role = { ID: '20000000-0000-0000-0000-000000000000', Name: 'role', Hash: null }
    const { primary, store, accessorOf } = copying(undefined, { ...token('b'), Roles: [role] })
    primary.Roles = [{ ...role, Policies: null }]
    store.apply(100, { type: 'ACLPolicySet', body: { Policies: [policy] } } as never)
    store.apply(101, { type: 'ACLRoleSet', body: { Roles: [{ ...role, Policies: [policy] }] } } as never)
    await assert.rejects(accessorOf('b'), { code: 'acl-not-found' })
    store.apply(102, { type: 'ACLPolicyDelete', body: { PolicyIDs: [policy.ID] } } as never)
    assert.equal(await accessorOf('b'), 'of-b')
  })

  test('after the first copy, has the subscribers of an uncopied token resolve it again', async () => {
    const { resolveToken, markFirstCopy } = copying()
    const resolved = await resolveToken('b')
    let isRevoked = false
    resolved.onRevoke(() => {
      isRevoked = true
    })
    markFirstCopy('delete')
    assert.ok(isRevoked)
  })

  test('with token replication, resolves through the primary until the first token is replicated', async () => {
    const { requests, write, accessorOf } = setup({ datacenter: 'second', tokenReplication: true })
    await assert.rejects(accessorOf('a'))
    assert.deepEqual(requests, ['a'])
    write('a')
    assert.equal(await accessorOf('a'), 'of-a')
    await assert.rejects(accessorOf('b'))
    assert.deepEqual(requests, ['a'])
  })
})

test('lookups take turns only on a server that asks the primary', () => {
  const takesTurns = (datacenter: string) => setup({ datacenter }).resolveToken.lookupTurns?.('new') !== undefined
  assert.deepEqual(['first', 'second'].map(takesTurns), [false, true])
})
