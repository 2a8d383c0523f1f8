/** views.test.ts covers which views a write holds back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnWrites } from './own-writes.ts'

const RESULT = { Index: 1, LastContact: 0, KnownLeader: true }

test('the writes to a key count until the last of its views has gone', async () => {
  const writes = new OwnWrites('n')
  const [first, second] = [writes.follow('k'), writes.follow('k')]
  async function isHeldBack(): Promise<boolean> {
    const since = writes.count
    await writes.send('KVS.Apply', { Op: 'set', DirEnt: { Key: 'k' } }, async () => true)
    return writes.mayHaveChanged('KVS.Get', { Key: 'k' }, RESULT, since)
  }
  first()
  assert.equal(await isHeldBack(), true)
  second()
  assert.equal(await isHeldBack(), false)
})

test('only a write that has succeeded counts as a deletion', async () => {
  const writes = new OwnWrites('n')
  const deleted: string[] = []
  writes.onDeleted = (method) => deleted.push(method)
  await writes.send('Txn.Apply', { Ops: [] }, async () => ({ Errors: [{ OpIndex: 0, What: 'stale index' }] }))
  await assert.rejects(writes.send('Catalog.Deregister', { Node: 'x' }, () => Promise.reject(new Error('lost'))))
  await writes.send('PreparedQuery.Apply', { Op: 'delete' }, async () => '')
  assert.deepEqual(deleted, ['PreparedQuery.Apply'])
})
