/** Paths with empty segments, escapes and absolute URLs. No write may be lost to a redirect. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { headerOf, makeTestHttpApi } from '../../../test/support/http-api.ts'
import { bodyBytesMax } from './index.ts'

suite('unclean paths', () => {
  test('a key is written, read and deleted under its literal name', async () => {
    for (const key of ['a//b', '/a', '//', 'a/./b', 'a/../b', 'a//', '.']) {
      const api = makeTestHttpApi()
      const url = `/v1/kv/${key}`
      assert.equal((await api.request('PUT', url, { body: key })).text, 'true\n', key)
      assert.equal((await api.request('GET', `${url}?raw`)).text, key)
      assert.deepEqual(JSON.parse((await api.request('GET', '/v1/kv/?keys')).text), [key])
      assert.equal((await api.request('DELETE', url)).text, 'true\n')
      assert.deepEqual(JSON.parse((await api.request('GET', '/v1/kv/?keys')).text), [])
    }
  })

  test('a read that finds nothing is redirected to the clean path, as in Consul', async () => {
    const api = makeTestHttpApi()
    await api.request('PUT', '/v1/kv/a/b', { body: 'x' })
    for (const url of ['/v1/kv//a/b', '/v1/kv/a//b', '/v1/kv/a/./b', '//v1/kv/a/b']) {
      const response = await api.request('GET', url)
      assert.deepEqual([response.status, headerOf(response, 'Location')], [301, '/v1/kv/a/b'], url)
    }
    assert.equal(headerOf(await api.request('GET', '/v1/catalog//nodes?stale'), 'Location'), '/v1/catalog/nodes?stale')
  })

  test('a name with ".." does not lead to another endpoint', async () => {
    const api = makeTestHttpApi()
    for (const url of ['/v1/kv/../agent/self', '/v1/kv/a/%2e%2e/%2e%2e/acl/tokens', '/v1/health/service/../../kv/a']) {
      assert.equal((await api.request('GET', url)).status, 400, url)
    }
    assert.equal((await api.request('PUT', '/v1/health/service/../../kv/a', { body: 'x' })).status, 400)
    assert.equal((await api.request('GET', '/v1/kv/a/../b')).status, 301)
  })

  test('service and check IDs may have empty segments', async () => {
    const api = makeTestHttpApi()
    const body = '{"ID":"http//web","Name":"web","Check":{"CheckID":"/alive","TTL":"1h"}}'
    assert.equal((await api.request('PUT', '/v1/agent/service/register', { body })).status, 200)
    assert.equal((await api.request('PUT', '/v1/agent/check/pass//alive')).status, 200)
    assert.match((await api.request('GET', '/v1/agent/checks')).text, /"Status": "passing"/)
    assert.match((await api.request('GET', '/v1/agent/service/http//web')).text, /"ID": "http\/\/web"/)
    assert.equal((await api.request('PUT', '/v1/agent/service/deregister/http//web')).status, 200)
    assert.equal((await api.request('GET', '/v1/agent/services')).text, '{}\n')
  })

  test('a write with an extra slash reaches its route', async () => {
    const api = makeTestHttpApi()
    const body = '{"Node":"n","Address":"10.0.0.1"}'
    assert.equal((await api.request('PUT', '/v1//catalog/register', { body })).text, 'true\n')
    assert.equal((await api.request('PUT', '//v1/catalog//deregister', { body: '{"Node":"n"}' })).text, 'true\n')
    assert.equal((await api.request('PUT', '/v1//nothing', { body })).status, 301)
  })

  test('an unprintable character is rejected with that reason', async () => {
    for (const url of ['/v1/kv/a%01', '/v1/kv/%7f', '/v1/kv/a%0Ab']) {
      const { status, text } = await makeTestHttpApi().request('PUT', url, { body: 'x' })
      assert.deepEqual([status, /unprintable character/.test(text)], [400, true], url)
    }
    assert.equal(
      (await makeTestHttpApi({ printableOnly: false }).request('PUT', '/v1/kv/a%01', { body: 'x' })).status,
      200,
    )
  })
})

test('the body limit depends on the decoded path, however it is written', () => {
  const max = bodyBytesMax({ kvMaxValueSize: 5, txnMaxReqLen: 7 })
  for (const target of ['/v1/snapshot', '/v1/snapshot?dc=a', '/v1/%73napshot', 'http://agent:8500/v1/snapshot?x']) {
    assert.equal(max('PUT', target), Number.POSITIVE_INFINITY, target)
  }
  for (const target of ['/v1/kv/a', '/v1/k%76/a', 'HTTP://agent/v1/kv/a', '//v1/kv/a']) {
    assert.equal(max('PUT', target), 5, target)
  }
  for (const target of ['/v1/txn', 'http://agent/v1/txn', '/v1/t%78n?dc=a']) assert.equal(max('PUT', target), 7, target)
  assert.ok(Number.isFinite(max('PUT', '/v1/snapshots')))
})
