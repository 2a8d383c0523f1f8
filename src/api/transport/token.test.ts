/** When a function in the option `token` is asked, and which requests are repeated. test/e2e/library has real agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, type TokenSource, type Transport } from '../index.ts'

/** An agent that knows the tokens `good` and `weak`, of which the latter may do nothing. */
function clientWith(token: TokenSource) {
  const sent: string[] = []
  const transport: Transport = async ({ url, headers }) => {
    const given = headers['X-Consul-Token']
    sent.push(`${given} ${url.slice(url.indexOf('/v1/') + 4)}`)
    const text = given === 'good' ? '[]' : given === 'weak' ? 'Permission denied' : 'ACL not found'
    return { status: given === 'good' ? 200 : 403, header: () => null, body: new TextEncoder().encode(text) }
  }
  return { consul: connect({ token, transport }), sent }
}

test('a refused request is repeated with the next token, and does not block then', async () => {
  const { consul, sent } = clientWith(async ({ unknown }) => (unknown === 'old' ? 'good' : 'old'))
  await consul.kv.keys('a', { index: 7 })
  await consul.kv.put('a', '')
  assert.deepEqual(sent, ['old kv/a?index=7&keys=', 'good kv/a?keys=', 'old kv/a', 'good kv/a'])
})

test('a missing permission, a logout and a call with its own token are not repeated', async () => {
  const weak = clientWith(({ unknown }) => (unknown ? 'good' : 'weak'))
  await assert.rejects(weak.consul.kv.put('a', ''), { status: 403 })
  const old = clientWith(({ unknown }) => (unknown ? 'good' : 'old'))
  await assert.rejects(old.consul.acl.logout(), { status: 403 })
  await assert.rejects(old.consul.kv.put('a', '', { token: 'own' }), { status: 403 })
  assert.deepEqual([...weak.sent, ...old.sent], ['weak kv/a', 'old acl/logout', 'own kv/a'])
})

test('a function with ever new tokens causes two repeats', async () => {
  let count = 0
  const { consul, sent } = clientWith(() => `t${++count}`)
  await assert.rejects(consul.kv.get('a'), { status: 403 })
  assert.deepEqual(sent, ['t1 kv/a', 't2 kv/a', 't3 kv/a'])
})

test('a function that fails or hangs fails the request, which is not sent without a token', async () => {
  const failing = clientWith(() => assert.fail('no vault'))
  await assert.rejects(failing.consul.kv.get('a'), /no vault/)
  const hanging = clientWith(() => new Promise(() => {}))
  await assert.rejects(hanging.consul.kv.get('a', { timeoutMs: 1 }), { name: 'TimeoutError' })
  await assert.rejects(hanging.consul.kv.get('a', { signal: AbortSignal.abort('enough') }), (why) => why === 'enough')
  assert.deepEqual([...failing.sent, ...hanging.sent], [])
})
