import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'
import { batchAt } from './import-batches.ts'

const keys = (length: number) => Array.from({ length }, (_, i) => `k/${i}`)
const entry = (key: string, more = {}) => ({ key, flags: 0n, value: new Uint8Array(0), ...more })
const importing = (all: string[]) => [
  'kv',
  'import',
  JSON.stringify(all.map((key) => ({ key, flags: 3, value: 'aGk=' }))),
]
const imported = (all: string[]) => all.map((key) => `Imported: ${key}\n`).join('')

const accepting = cannedAgent({ 'PUT /v1/txn': { body: { Results: [] } }, 'PUT /v1/kv/k/128?flags=3': { body: true } })
const refusing = cannedAgent({
  'PUT /v1/txn': { status: 409, body: { Errors: [{ OpIndex: 1, What: 'no' }] } },
  'PUT /v1/kv/k/0?flags=3': { body: true },
  'PUT /v1/kv/k/1?flags=3': { status: 403, body: 'no' },
})

test('an import writes 64 keys with one request', async () => {
  const { env, requests } = await accepting
  assert.deepEqual(await run(importing(keys(129)), { env }), { code: 0, out: imported(keys(129)), err: '' })
  assert.deepEqual(
    requests.map(({ url }) => url),
    ['/v1/txn', '/v1/txn', '/v1/kv/k/128?flags=3'],
  )
  assert.deepEqual(
    requests.slice(0, 2).flatMap(({ body }) => JSON.parse(body)),
    keys(128).map((Key) => ({ KV: { Verb: 'set', Key, Value: 'aGk=', Flags: 3 } })),
  )
})

test('after a refused transaction, it stops at the key that is refused', async () => {
  const { code, out, err } = await run(importing(keys(100)), await refusing)
  assert.deepEqual([code, out], [1, imported(['k/0'])])
  assert.match(err, /^Error! Failed writing data for key k\/1: .*stopped after 1 of 100 keys/s)
})

test('a batch ends before a key that a transaction may treat differently', () => {
  const others = [
    ...['/a', 'a//b', 'a/../b', 'a/.', 'a\n', 'é', ''].map((key) => entry(key)),
    entry('a', { namespace: 'n' }),
    entry('a', { expiresAt: 1 }),
    entry('a', { value: new Uint8Array(256 << 10) }),
  ]
  const ordinary = [...keys(8), 'folder/', 'a b/.c?d'].map((key) => entry(key))
  for (const other of others) assert.deepEqual(batchAt([...ordinary, other, ...ordinary], 0), ordinary, other.key)
})
