import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'

function setUp() {
  const api = makeTestHttpApi({ dev: false })
  const send = async (method: string, url: string, body?: unknown) => {
    const text = typeof body === 'object' ? JSON.stringify(body) : (body as string | undefined)
    const response = await api.request(method, `/v1/${url}`, { body: text })
    const header = (name: string) => response.headers.find((_, at) => response.headers[at - 1] === name)
    return { ...response, feature: header('X-Consul-Feature'), token: header('X-Consul-Fencing-Token') }
  }
  const entry = async (key: string) => JSON.parse((await send('GET', `kv/${key}`)).text)[0]
  const session = async () => JSON.parse((await send('PUT', 'session/create', {})).text).ID as string
  return { api, send, entry, session }
}

suite('expire-after', () => {
  test('a put sets, renews and clears the expiry, each with a new index although the value is unchanged', async () => {
    const { send, entry } = setUp()
    const first = await send('PUT', 'kv/k?expire-after=30s&flags=7', 'v')
    assert.deepEqual([first.text, first.feature, first.token], ['true', 'kv-expiry', undefined])
    const { CreateIndex } = await entry('k')
    const plain = { LockIndex: 0, Key: 'k', Flags: 7, Value: 'dg==', CreateIndex }
    assert.deepEqual(await entry('k'), { ...plain, ModifyIndex: CreateIndex, ExpiresAt: '1970-01-01T00:00:30.000Z' })
    await send('PUT', 'kv/k?expire-after=1m&flags=7', 'v')
    const renewed = { ...plain, ModifyIndex: CreateIndex + 1, ExpiresAt: '1970-01-01T00:01:00.000Z' }
    assert.deepEqual(await entry('k'), renewed)
    assert.equal((await send('GET', 'kv/k?pretty')).text, `${JSON.stringify([renewed], null, 4)}\n`)
    for (let i = 0; i < 2; i++) {
      const cleared = await send('PUT', 'kv/k?flags=7', 'v')
      assert.deepEqual([cleared.text, cleared.feature], ['true', undefined])
      assert.deepEqual(await entry('k'), { ...plain, ModifyIndex: CreateIndex + 2 })
    }
  })

  test('a failed condition changes nothing, and errors are those of a plain put', async () => {
    const { send, entry, session } = setUp()
    const [holder, other] = [await session(), await session()]
    assert.equal((await send('PUT', `kv/k?acquire=${holder}&expire-after=1s`, 'v')).text, 'true')
    const before = await entry('k')
    assert.deepEqual([before.LockIndex, before.Session], [1, holder])
    for (const condition of ['cas=0', 'cas=1', `acquire=${other}`, `release=${other}`]) {
      const { text, feature, token } = await send('PUT', `kv/k?${condition}&expire-after=1h`, 'w')
      assert.deepEqual([text, feature, token], ['false', 'kv-expiry', undefined], condition)
      assert.equal((await send('PUT', `kv/k?${condition}`, 'w')).text, 'false')
    }
    for (const condition of ['acquire=', 'release=', `acquire=${holder.replace(/.$/, 'f')}`]) {
      const plain = await send('PUT', `kv/plain?${condition}`)
      const expiring = await send('PUT', `kv/k?${condition}&expire-after=1h`)
      assert.deepEqual([expiring.status, expiring.text], [500, plain.text])
    }
    assert.deepEqual(await entry('k'), before)
  })

  test('CAS and release set the expiry, and the end of a session keeps it', async () => {
    const { send, entry, session } = setUp()
    const id = await session()
    const expiresAfter = async (query: string) => {
      assert.equal((await send('PUT', `kv/k?${query}`, 'v')).text, 'true')
      return (await entry('k')).ExpiresAt?.slice(17, 19)
    }
    assert.equal(await expiresAfter('cas=0&expire-after=1s'), '01')
    assert.equal(await expiresAfter(`cas=${(await entry('k')).ModifyIndex}&expire-after=2s`), '02')
    assert.equal(await expiresAfter(`acquire=${id}`), undefined)
    assert.equal(await expiresAfter(`release=${id}&expire-after=3s`), '03')
    assert.equal(await expiresAfter(`acquire=${id}&expire-after=4s`), '04')
    await send('PUT', `session/destroy/${id}`)
    const { Session, LockIndex, ExpiresAt } = await entry('k')
    assert.deepEqual([Session, LockIndex, ExpiresAt], [undefined, 2, '1970-01-01T00:00:04.000Z'])
  })

  test('a transaction has one result and one error index per requested operation', async () => {
    const { send } = setUp()
    const set = (Key: string, more = {}) => ({ KV: { Verb: 'set', Key, Value: 'dg==', ExpireAfter: '1s', ...more } })
    const done = await send('PUT', 'txn', [set('a'), set('b', { ExpireAfter: '' }), { KV: { Verb: 'get', Key: 'a' } }])
    assert.deepEqual([done.feature, done.token], ['kv-expiry', undefined])
    const results: { KV: Record<string, unknown> }[] = JSON.parse(done.text).Results
    assert.deepEqual(
      results.map(({ KV }) => [KV.Key, KV.Flags, KV.Value, 'ExpiresAt' in KV]),
      [
        ['a', 0, null, true],
        ['b', 0, null, false],
        ['a', 0, 'dg==', true],
      ],
    )
    const stale = set('c', { Verb: 'cas', Index: 1 })
    const failed = await send('PUT', 'txn', [set('a'), stale, { KV: { Verb: 'get', Key: 'c' } }])
    assert.deepEqual([failed.status, failed.feature], [409, 'kv-expiry'])
    assert.deepEqual(JSON.parse(failed.text).Errors, [
      { OpIndex: 1, What: 'failed to set key "c", index is stale' },
      { OpIndex: 2, What: 'key "c" doesn\'t exist' },
    ])
  })

  test('an invalid duration or operation is refused before any RPC', async () => {
    const { api, send } = setUp()
    for (const duration of ['30', '0', '0s', '-1s', '999us', '87601h', '1d', 'soon']) {
      assert.equal((await send('PUT', `kv/k?expire-after=${duration}`)).status, 400, duration)
      assert.equal((await send('PUT', 'txn', [{ KV: { Verb: 'set', Key: 'k', ExpireAfter: duration } }])).status, 400)
    }
    assert.match((await send('PUT', 'kv/k?expire-after')).text, /expected a duration from 1ms to 87600h/)
    assert.equal((await send('DELETE', 'kv/k?expire-after=1s')).status, 400)
    for (const Verb of ['delete', 'get']) {
      assert.equal((await send('PUT', 'txn', [{ KV: { Verb, Key: 'k', ExpireAfter: '1s' } }])).status, 400)
    }
    assert.deepEqual(api.calls, [])
  })

  test('a write that an older server has made without the expiry is reported as an error', async () => {
    const { api, send } = setUp()
    api.stubs.set('KVS.Apply', ({ Op }) => Op !== 'set')
    api.stubs.set('Txn.Apply', () => ({ Results: [], Errors: null }))
    for (const response of [
      await send('PUT', 'kv/k?expire-after=1s'),
      await send('PUT', 'kv/k?cas=0&expire-after=1s'),
      await send('PUT', 'txn', [{ KV: { Verb: 'set', Key: 'k', ExpireAfter: '1s' } }]),
    ]) {
      assert.deepEqual([response.status, response.feature], [500, undefined])
      assert.match(response.text, /written without its expiry/)
    }
  })
})

suite('fencing tokens', () => {
  test('every successful acquire returns a higher token, also a repeated one and one in a transaction', async () => {
    const { send, session } = setUp()
    const [first, second] = [await session(), await session()]
    const tokens = [
      (await send('PUT', `kv/k?acquire=${first}`)).token,
      (await send('PUT', `kv/k?acquire=${first}`)).token,
    ]
    const lock = [{ KV: { Verb: 'lock', Key: 'k', Session: second } }]
    assert.equal((await send('PUT', `kv/k?acquire=${second}`)).token, undefined)
    assert.equal((await send('PUT', 'txn', lock)).token, undefined)
    assert.equal((await send('PUT', `kv/k?release=${first}`)).token, undefined)
    await send('DELETE', 'kv/k')
    tokens.push((await send('PUT', 'txn', lock)).token)
    tokens.push((await send('PUT', `kv/k?acquire=${second}&expire-after=1s`)).token)
    tokens.push((await send('PUT', 'kv/slots?cas=0&fencing-token')).token)
    assert.equal((await send('PUT', 'kv/slots?cas=0&fencing-token')).token, undefined)
    assert.ok(
      tokens.every((token, at) => Number(token) > Number(tokens[at - 1] ?? 0)),
      tokens.join(),
    )
  })
})
