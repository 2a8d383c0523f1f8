/**
 * Tests the HTTP-specific handling of transactions and prepared queries. test/interop compares the rest with Consul.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'
import { bodyBytesMax } from '../../index.ts'

const kv = (Verb: string, Key: string, fields = {}) => ({ KV: { Verb, Key, ...fields } })
const body = (...ops: object[]) => ({ body: JSON.stringify(ops) })

suite('transactions over HTTP', () => {
  test('oversized bodies and values get a 413 that names the limit', async () => {
    const limits = { kvMaxValueSize: 4, txnMaxReqLen: 1000 }
    const api = makeTestHttpApi(limits)
    const long = { tooLarge: true, headers: { 'Content-Length': '1001' } }
    const docs = "See the agent's setting limits.txn_max_req_len."
    const withLength = await api.request('PUT', '/v1/txn', long)
    assert.deepEqual(
      [withLength.status, withLength.text],
      [413, `Request body(1001 bytes) too large, max size: 1000 bytes. ${docs}`],
    )
    const chunked = await api.request('PUT', '/v1/txn', { tooLarge: true })
    assert.equal(chunked.text, `Request body too large, max size: 1000 bytes. ${docs}`)
    const value = await api.request('PUT', '/v1/txn', body(kv('set', 'a "b"', { Value: 'MTIzNDU=' })))
    assert.deepEqual([value.status, value.text], [413, 'Value for key "a \\"b\\"" is too large (5 > 4 bytes)'])
    assert.equal((await api.request('PUT', '/v1/txn', body(kv('set', 'a', { Value: 'MTIzNA==' })))).status, 200)
    const many = Array.from({ length: 129 }, () => kv('get', 'a'))
    const counted = await api.request('PUT', '/v1/txn', body(...many))
    assert.deepEqual([counted.status, counted.text], [413, 'Transaction contains too many operations (129 > 128)'])
  })

  test('the transaction size limit is at least the KV value limit', () => {
    const limit = (options: object) => bodyBytesMax(options)('PUT', '/v1/txn?dc=dc1')
    assert.equal(limit({}), 512 << 10)
    assert.equal(limit({ kvMaxValueSize: 10, txnMaxReqLen: 20 }), 20)
    assert.equal(limit({ kvMaxValueSize: 1 << 20, txnMaxReqLen: 20 }), 1 << 20)
  })

  test('a failed transaction returns 409 and changes nothing', async () => {
    const api = makeTestHttpApi()
    const failed = await api.request('PUT', '/v1/txn', body(kv('set', 'a'), kv('get', 'none')))
    assert.equal(failed.status, 409)
    assert.deepEqual(JSON.parse(failed.text), {
      Results: null,
      Errors: [{ OpIndex: 1, What: 'key "none" doesn\'t exist' }],
    })
    assert.equal((await api.request('GET', '/v1/kv/a')).status, 404)
  })

  test('flags keep all 64 bits', async () => {
    const api = makeTestHttpApi()
    const text = '[{"KV":{"Verb":"set","Key":"f","Flags":18446744073709551615}},{"KV":{"Verb":"get","Key":"f"}}]'
    assert.match((await api.request('PUT', '/v1/txn', { body: text })).text, /"Flags": ?18446744073709551615/)
  })
})

suite('prepared queries over HTTP', () => {
  test('are created, executed, updated and deleted', async () => {
    const api = makeTestHttpApi()
    const created = await api.request('POST', '/v1/query', { body: '{"Name":"q","Service":{"Service":"web"}}' })
    const { ID } = JSON.parse(created.text) as { ID: string }
    const found = await api.request('GET', '/v1/query/q/execute')
    assert.deepEqual(JSON.parse(found.text).Nodes, [])
    assert.equal(
      (await api.request('PUT', `/v1/query/${ID}`, { body: '{"Name":"r","Service":{"Service":"db"}}' })).text,
      '',
    )
    assert.equal(JSON.parse((await api.request('GET', '/v1/query/r/explain')).text).Query.Service.Service, 'db')
    const unknown = await api.request('GET', '/v1/query/q/execute')
    assert.deepEqual([unknown.status, unknown.text], [404, 'Query not found'])
    assert.equal(unknown.headers.includes('X-Consul-Index'), true)
    assert.equal((await api.request('DELETE', `/v1/query/${ID}`)).status, 200)
    assert.deepEqual(JSON.parse((await api.request('GET', '/v1/query')).text), [])
  })
})
