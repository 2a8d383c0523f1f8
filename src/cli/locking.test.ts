import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mock, test } from 'node:test'
import type { CoordinationDeps } from '../api/coordination/lock.ts'
import { ApiError, type KVPair } from '../api/index.ts'
import { ERRORS } from '../model/errors.ts'
import { makeLock } from './locking.ts'

test('a lock is lost when its session expires, regardless of monitorRetries', async () => {
  mock.timers.enable({ apis: ['setTimeout'] })
  try {
    let isDown = false
    const respond = async <T>(value: T): Promise<T> => {
      if (isDown) throw new ApiError(500, 'No cluster leader')
      return value
    }
    const free = { value: null, meta: { index: 1 } }
    const taken = { value: { Session: 'id' } as KVPair, meta: { index: 2 } }
    const store = {
      session: { create: () => respond('id'), renew: () => respond({}), destroy: () => respond(undefined) },
      kv: {
        get: (_key: string, read: { consistent?: boolean }) => respond(read.consistent ? taken : free),
        putFenced: () => respond({ written: true }),
      },
    } as unknown as CoordinationDeps
    const options = { path: 'a/.lock', limit: 1, sessionName: '', timeoutMs: undefined, monitorRetries: 1_000_000 }
    const held = await makeLock(store, options).acquire(new AbortController().signal)
    assert.ok(held !== null)
    isDown = true
    for (let second = 1; second <= 15; second++) {
      assert.equal(held.lost.aborted, false, `after ${second - 1} seconds`)
      mock.timers.tick(1000)
      await new Promise((done) => setImmediate(done))
    }
    assert.equal(held.lost.aborted, true)
  } finally {
    mock.timers.reset()
  }
})

test('the monitor does not retry once the agent has given up confirming the lock', async () => {
  const unconfirmed = new ApiError(503, `${ERRORS.unconfirmed.text}: No cluster leader`)
  let monitorReads = 0
  const store = {
    session: { create: async () => 'id', renew: async () => ({}), destroy: async () => {} },
    kv: {
      async get(_key: string, read: { consistent?: boolean }) {
        if (!read.consistent) return { value: null, meta: { index: 1 } }
        monitorReads++
        throw unconfirmed
      },
      putFenced: async () => ({ written: true }),
      put: async () => true,
    },
  } as unknown as CoordinationDeps
  const options = { path: 'a/.lock', limit: 1, sessionName: '', timeoutMs: undefined, monitorRetries: 3 }
  const held = (await makeLock(store, options).acquire(new AbortController().signal))!
  if (!held.lost.aborted) await once(held.lost, 'abort')
  await held.release()
  assert.deepEqual([held.lost.reason, monitorReads], [unconfirmed, 1])
})
