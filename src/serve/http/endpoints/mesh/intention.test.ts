import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'

suite('namespaces and partitions in /v1/connect/intentions/exact', () => {
  function setUp() {
    const api = makeTestHttpApi()
    const send = (method: string, query: string) =>
      api.request(method, `/v1/connect/intentions/exact?${query}`, { body: '{"Action":"deny"}' })
    const stored = async () => {
      const rows: Record<string, string>[] = JSON.parse((await api.request('GET', '/v1/connect/intentions')).text)
      return rows.map((row) => `${row.SourceNS}/${row.SourceName} ${row.DestinationNS}/${row.DestinationName}`)
    }
    return { send, stored }
  }

  test('PUT and DELETE treat a wildcard as the default, and GET rejects it, as in Consul', async () => {
    const { send, stored } = setUp()
    for (const [query, expected, readStatus] of [
      ['source=*/*&destination=db', 'default/* default/db', 500],
      ['source=web&destination=*/*', 'default/web default/*', 500],
      ['source=*/*/*&destination=db', 'default/* default/db', 500],
      ['source=default/default/web&destination=default/db', 'default/web default/db', 200],
    ] as const) {
      assert.equal((await send('PUT', query)).status, 200, query)
      assert.deepEqual(await stored(), [expected])
      assert.equal((await send('GET', query)).status, readStatus, query)
      assert.equal((await send('DELETE', query)).status, 200, query)
      assert.deepEqual(await stored(), [])
    }
  })

  test("a non-default one is rejected and never changes the default one's intention", async () => {
    const { send, stored } = setUp()
    await send('PUT', 'source=web&destination=db')
    for (const [source, reason] of [
      ['team/web', /Namespaces is a Consul Enterprise feature/],
      ['team/default/web', /Partitions is a Consul Enterprise feature/],
      ['peer:team', /cannot specify a peer here/],
      ['a/b/c/web', /at most two '\/'/],
    ] as const) {
      for (const method of ['PUT', 'GET', 'DELETE']) {
        const { status, text } = await send(method, `source=${source}&destination=db`)
        assert.equal(status, 500)
        assert.match(text, reason)
      }
    }
    assert.deepEqual(await stored(), ['default/web default/db'])
  })
})

test('a write by name refuses a SourcePeer in its body, instead of allowing the local service of that name', async () => {
  const api = makeTestHttpApi()
  const body = '{"Action":"allow","SourcePeer":"partner"}'
  const { status, text } = await api.request('PUT', '/v1/connect/intentions/exact?source=web&destination=db', { body })
  assert.deepEqual([status, /SourcePeer/.test(text)], [500, true])
  assert.deepEqual(JSON.parse((await api.request('GET', '/v1/connect/intentions')).text), [])
})

test('a read of an exact intention reports an invalid option before a missing name, as in Consul', async () => {
  const { status } = await makeTestHttpApi().request('GET', '/v1/connect/intentions/exact?max_stale=x')
  assert.equal(status, 400)
})
