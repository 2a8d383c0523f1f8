import assert from 'node:assert/strict'
import { test } from 'node:test'
import { anEntry, aRegistration, aSession, makeCluster } from '../../../../test/support/cluster.ts'
import { SEMAPHORE_FLAGS } from '../../../model/kv/semaphore.ts'
import { trackLockDelays } from '../../leader/lock-delay.ts'

const LIST = 'jobs/.lock'

/** A semaphore of which one holder and one waiting contender have just lost their sessions. */
function semaphore(Limit: number) {
  const { call, store, env } = makeCluster()
  const clock = { now: 0 }
  const delays = trackLockDelays(store, () => clock.now)
  env.lockDelayed = (key) => delays.isDelayed(clock.now, key)
  env.delayedHolders = (key) => delays.delayedHolders(clock.now, key)
  call('Catalog.Register', aRegistration({ Node: 'a' }))
  const [ended, alive, waiting] = [1, 2, 3].map(() => {
    const id = call('Session.Apply', {
      Op: 'create',
      Session: aSession({ Node: 'a', LockDelay: 15e9, Behavior: 'delete' }),
    })
    call('KVS.Apply', { Op: 'lock', DirEnt: anEntry({ Key: `jobs/${id}`, Session: id, Flags: SEMAPHORE_FLAGS }) })
    return id
  }) as [string, string, string]
  function write(value: string, Flags = SEMAPHORE_FLAGS) {
    const ModifyIndex = call('KVS.Get', { Key: LIST }).Entries?.[0]?.ModifyIndex ?? 0
    return call('KVS.Apply', {
      Op: 'cas',
      DirEnt: anEntry({ Key: LIST, Flags, ModifyIndex, Value: Buffer.from(value) }),
    })
  }
  const list = (...holders: string[]) =>
    JSON.stringify({ Limit, Holders: Object.fromEntries(holders.map((holder) => [holder, true])) })
  assert.equal(write(list(ended, alive)), true)
  for (const ID of [ended, waiting]) call('Session.Apply', { Op: 'destroy', Session: aSession({ ID }) })
  return { call, clock, write, list, alive }
}

test('a holder whose session has ended keeps its slot during the lock delay', () => {
  const { clock, write, list, alive } = semaphore(2)
  assert.equal(write(list(alive, 'new')), false)
  assert.equal(write(list(alive)), true, 'it may be dropped from the list')
  assert.equal(write(list(alive, 'new')), false)
  clock.now = 15_000
  assert.equal(write(list(alive, 'new')), true)
})

test('it also keeps its slot if the last other holder deletes the list', () => {
  const { call, write, list } = semaphore(2)
  call('KVS.Apply', { Op: 'delete', DirEnt: anEntry({ Key: LIST }) })
  assert.equal(write(list('new')), true)
  assert.equal(write(list('new', 'further')), false)
})

test('the other slots can be taken meanwhile, and a contender that only waited keeps none', () => {
  const { write, list, alive } = semaphore(3)
  assert.equal(write(list(alive, 'new')), true)
  assert.equal(write(list(alive, 'new', 'further')), false)
})

test('a value that is no holder list is written as it is', () => {
  const { write, list, alive } = semaphore(2)
  for (const value of ['', '{', 'null', '{"Holders":7}']) assert.equal(write(value), true)
  assert.equal(write(list(alive, 'new'), 0n), true)
})
