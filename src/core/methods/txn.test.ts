import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anEntry, makeCluster } from '../../../test/support/cluster.ts'
import type { TxnKVVerb } from '../../model/txn.ts'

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
