import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { allowAll } from '../../core/acl/authorizer.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { RevocableToken } from './resolved-token.ts'
import { revocableReads } from './revocable-reads.ts'

/** Fakes a server that blocks every blocking query until it is aborted. */
function setup(needed = true) {
  const resolved = new RevocableToken(allowAll, undefined)
  const requests: { index: number; signal: AbortSignal | undefined }[] = []
  const call = (_: string, args: { MinQueryIndex?: number }, context: { signal?: AbortSignal } = {}) => {
    const { MinQueryIndex: index = 0 } = args
    const { signal } = context
    requests.push({ index, signal })
    if (index === 0) return Promise.resolve({ Index: 7 })
    return new Promise((_done, fail) => signal?.addEventListener('abort', () => fail(new ConsulError('refused'))))
  }
  const caller = { call, peek: () => undefined } as unknown as Caller
  return {
    resolved,
    requests,
    reads: revocableReads({ caller, resolveToken: () => resolved, needed: () => needed }),
  }
}

const BLOCKING = { Key: 'a', MinQueryIndex: 5 }
const settle = () => new Promise<void>((done) => setImmediate(done))

suite('blocking queries against servers that ignore token changes', () => {
  test('are repeated without blocking when the token is revoked', async () => {
    const { resolved, requests, reads } = setup()
    const response = reads.call('KVS.Get', BLOCKING)
    await settle()
    assert.equal(resolved.watched, true)
    resolved.revoke()
    assert.equal((await response).Index, 7)
    assert.deepEqual(
      requests.map(({ index }) => index),
      [5, 0],
    )
  })

  test('stop and unsubscribe when the caller aborts', async () => {
    const { resolved, requests, reads } = setup()
    const controller = new AbortController()
    const response = reads.call('KVS.Get', BLOCKING, { signal: controller.signal })
    await settle()
    controller.abort()
    await assert.rejects(response)
    assert.equal(requests.length, 1)
    assert.equal(resolved.watched, false)
  })

  test('are passed through if the servers handle revocation or the query does not block', async () => {
    const { resolved, reads } = setup(false)
    void reads.call('KVS.Get', BLOCKING)
    await settle()
    assert.equal(resolved.watched, false)
    assert.equal((await setup().reads.call('KVS.Get', { Key: 'a' })).Index, 7)
  })
})
