import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { anEntry, makeCluster } from '../../../../test/support/cluster.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import { encodeCommand } from '../../../wire/raft/command.ts'

const DirEnt = anEntry({ Key: 'k' })

suite('the commands of puts', () => {
  test('no extension of a request reaches the log, so a caller can set neither a deadline nor the clock', () => {
    const cluster = makeCluster()
    const forged = { ...DirEnt, ExpiresAt: 1, Deadline: 1 }
    assert.deepEqual(
      encodeCommand(cluster.propose('KVS.Apply', { Op: 'set', DirEnt: forged, WantIndex: true })!),
      encodeCommand({ type: 'KVS', body: { Op: 'set', DirEnt } }),
    )
    const Ops = [{ ...NO_TXN_OP, KV: { Verb: 'set', DirEnt: forged, Touch: true } } as const]
    assert.deepEqual(
      encodeCommand(cluster.propose('Txn.Apply', { Ops, WantIndex: true, ExpiryClock: 2 ** 46 })!),
      encodeCommand({ type: 'Txn', body: { Ops: [{ ...NO_TXN_OP, KV: { Verb: 'set', DirEnt } }] } }),
    )
  })

  test('the servers validate the duration and the operation too', () => {
    const { call } = makeCluster()
    assert.throws(() => call('KVS.Apply', { Op: 'set', DirEnt, ExpireAfter: -1e9 }), /from 1ms to 87600h/)
    assert.throws(() => call('KVS.Apply', { Op: 'delete', DirEnt, ExpireAfter: 1e9 }), /valid only for/)
    const { Errors } = call('Txn.Apply', { Ops: [{ ...NO_TXN_OP, KV: { Verb: 'set', DirEnt, ExpireAfter: 2 ** 62 } }] })
    assert.match(Errors![0]!.What, /from 1ms to 87600h/)
  })

  test("an older leader's put of the same value clears the expiry, and keeps the index as that leader does", () => {
    const { call, apply } = makeCluster()
    call('KVS.Apply', { Op: 'set', DirEnt, ExpireAfter: 1e9 })
    apply({ type: 'KVS', body: { Op: 'set', DirEnt } })
    assert.deepEqual(call('KVS.Get', { Key: 'k' }).Entries, [{ ...DirEnt, CreateIndex: 1, ModifyIndex: 1 }])
  })
})
