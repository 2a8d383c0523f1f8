import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, anEntry, aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import { TXN_OPS_MAX } from '../../../base/limits/table.ts'
import type { Node } from '../../../model/catalog/catalog.ts'
import { NO_DEFINITION } from '../../../model/catalog/health.ts'
import { NO_TXN_OP, type TxnKVVerb, type TxnOp } from '../../../model/txn.ts'
import { allowAll } from '../../acl/authorizer.ts'
import { denied } from '../../acl/denied.ts'
import { refused } from '../errors.ts'
import { txnMethods } from './txn.ts'

test('get-or-empty can be combined with writes only if every server supports it', () => {
  const { call, env } = makeCluster()
  const nothing = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }
  const op = (Verb: TxnKVVerb, Key: string) => ({ ...nothing, KV: { Verb, DirEnt: anEntry({ Key }) } })
  const Ops = [op('set', 'a'), op('get-or-empty', 'b')]
  env.olderServer = () => 'old-1'
  assert.throws(() => call('Txn.Apply', { Ops }), /get-or-empty must wait until server "old-1"/)
  env.olderServer = () => undefined
  assert.deepEqual(
    call('Txn.Apply', { Ops }).Results?.map(({ KV }) => KV?.Key),
    ['a', 'b'],
  )
})

const kv = (Verb: TxnKVVerb, Key: string): TxnOp => ({ ...NO_TXN_OP, KV: { Verb, DirEnt: anEntry({ Key }) } })
const TREES: TxnOp[] = Array(TXN_OPS_MAX - 1).fill(kv('get-tree', 'big/'))

function clusterWithValues(count: number) {
  const cluster = makeCluster()
  const Value = new Uint8Array(500_000)
  for (let n = 0; n < count; n++) cluster.call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: `big/${n}`, Value }) })
  return cluster
}

test('reads check each unreadable key about once, and return nothing of it', (t) => {
  const { call } = clusterWithValues(20)
  const allowed = t.mock.fn((_resource: string, _access: string, key: string) => key === 'own')
  const narrow = { all: false, allowed }
  const read = call('Txn.Read', { Token: 'narrow', Ops: TREES }, narrow)
  assert.deepEqual([read.Results, read.ResultsFilteredByACLs, allowed.mock.callCount()], [[], true, 21])
  const { Results } = call('Txn.Apply', { Ops: [kv('set', 'own'), ...TREES] }, narrow)
  assert.deepEqual([Results?.length, Results?.[0]?.KV?.Key], [1, 'own'])
})

const OWN_ONLY = { all: false, allowed: (_resource: string, _access: string, name: string) => name.startsWith('own') }
const nodeGet = (name: string): TxnOp => ({ ...NO_TXN_OP, Node: { Verb: 'get', Node: { ID: '', Node: name } as Node } })

test('the response does not show whether an unreadable key or node exists', () => {
  const verbs = ['get', 'get-or-empty', 'get-tree', 'check-index', 'check-session', 'check-not-exists'] as const
  const writes = ['set', 'cas', 'delete', 'delete-cas', 'delete-tree', 'lock', 'unlock'] as const
  for (const op of [...[...verbs, ...writes].map((verb) => kv(verb, 'secret')), nodeGet('secret')]) {
    const [missing, present] = ['other', 'secret'].map((name) => {
      const { call } = makeCluster()
      call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: name }) })
      call('Catalog.Register', aRegistration({ Node: name }))
      return [
        call('Txn.Read', { Token: 'own', Ops: [op] }, OWN_ONLY),
        call('Txn.Apply', { Token: 'own', Ops: [op, kv('check-not-exists', 'own')] }, OWN_ONLY),
      ]
    })
    assert.deepEqual(missing, present, op.KV?.Verb ?? 'node')
  }
})

test('an unreadable get neither fails a read nor shifts the indexes of its errors', () => {
  const { call } = makeCluster()
  call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: 'own' }) })
  const hidden = [kv('get', 'secret'), nodeGet('secret')]
  const Ops = [...hidden, kv('get', 'own/missing'), kv('get', 'own'), hidden[0]!, nodeGet('own')]
  assert.deepEqual(
    call('Txn.Read', { Ops }, OWN_ONLY).Errors?.map(({ OpIndex }) => OpIndex),
    [2, 5],
  )
})

test('an unreadable get is refused beside writes, whose condition it is', () => {
  const { call } = makeCluster()
  const { Errors } = call('Txn.Apply', { Ops: [kv('get', 'secret'), kv('set', 'own'), nodeGet('secret')] }, OWN_ONLY)
  assert.deepEqual(
    Errors?.map(({ OpIndex, What }) => `${OpIndex} ${What}`),
    ['0 Permission denied', '2 Permission denied'],
  )
})

test('only repeated results are limited, and a write is refused before it is committed', () => {
  const { call, store } = clusterWithValues(40)
  assert.equal(call('Txn.Apply', { Ops: [kv('set', 'a'), TREES[0]!, kv('get', 'big/1')] }).Results?.length, 42)
  const { applied } = store
  assert.throws(() => call('Txn.Read', { Ops: TREES }), { code: 'too-large' })
  assert.throws(() => call('Txn.Apply', { Ops: [kv('set', 'b'), ...TREES] }), { code: 'too-large' })
  assert.equal(store.applied, applied)
})

test('repeated catalog rows and the number of operations are limited', () => {
  const { call } = makeCluster()
  const Service = aService({ ID: 'web', Service: 'web', Tags: ['x'.repeat(500_000)] })
  call('Catalog.Register', aRegistration({ Node: 'n', Service }))
  const gets = (count: number) => Array(count).fill({ ...NO_TXN_OP, Service: { Verb: 'get', Node: 'n', Service } })
  assert.equal(call('Txn.Read', { Ops: gets(3) }).Results?.length, 3)
  assert.throws(() => call('Txn.Read', { Ops: gets(TXN_OPS_MAX) }), /repeatedly/)
  assert.throws(() => call('Txn.Read', { Ops: gets(TXN_OPS_MAX + 1) }), /too many operations/)
})

test('an RPC may have more operations than the HTTP API accepts, but not thousands on the catalog', () => {
  const { call } = makeCluster()
  call('Catalog.Register', aRegistration({ Node: 'n' }))
  const set = { ...NO_TXN_OP, Service: { Verb: 'set', Node: 'n', Service: aService({ ID: 'web', Service: 'web' }) } }
  assert.equal(call('Txn.Apply', { Ops: Array(512).fill(set) }).Errors, null)
  assert.throws(() => call('Txn.Apply', { Ops: Array(513).fill(set) }), /too many operations \(513 > 512\)/)
})

test('the errors of refused operations capture no stack trace', () => {
  const authorizer = { allowed: () => false, all: false, accessor: 'a' }
  for (const error of [denied(authorizer, 'key', 'write', 'a'), refused('Must provide key')])
    assert.doesNotMatch(error.stack!, /\n +at /)
  assert.match(new Error('other').stack!, /\n +at /)
})

test('fields that an operation overrides do not reach the log', () => {
  const { propose } = makeCluster()
  const Service = { Verb: 'set' as const, Node: 'n', Service: aService({ ID: 'web', Service: 'web' }) }
  const Check = { Verb: 'set' as const, Check: aCheck({ Node: 'other', CheckID: 'c' }) }
  const authorizer = { all: false, allowed: (resource: string) => resource === 'service' }
  const command = propose('Txn.Apply', { Ops: [{ ...NO_TXN_OP, Service, Check }] }, authorizer)
  const [logged] = command?.type === 'Txn' ? command.body.Ops! : []
  assert.deepEqual([logged?.Service?.Service.ID, logged?.Check], ['web', null])
})

test('writing a lease restarts its TTL, and reading it does not', () => {
  const { store, env } = makeCluster()
  const restarted: string[] = []
  env.registering = (checks) => {
    for (const { CheckID } of checks) restarted.push(CheckID)
  }
  const Ops = (['get', 'set', 'cas'] as const).map((Verb) => {
    const Check = aCheck({ Node: 'n', CheckID: Verb, Definition: { ...NO_DEFINITION, TTL: 1e9 } })
    return { ...NO_TXN_OP, Check: { Verb, Check } }
  })
  const proposal = store.read((txn) => txnMethods['Txn.Apply'].propose(txn, { Ops }, allowAll, env))
  if ('onProposed' in proposal) proposal.onProposed?.(new Promise(() => {}))
  assert.deepEqual(restarted, ['set', 'cas'])
})
