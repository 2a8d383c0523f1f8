import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../base/slices.ts'
import { errorFromText } from '../../model/errors.ts'
import { encodeWith } from '../msgpack/msgpack.ts'
import { int, struct, text } from '../schema.ts'
import { encodeErrorResponse, encodeResponse, ResponseReader } from './rpc.ts'

const errorOf = (response: Uint8Array) => new ResponseReader().push(response)[0]!.header.Error

test('a long error keeps both ends, and fits in 4 KiB', () => {
  for (const char of ['k', '€', '😀', '\udcff']) {
    const response = encodeErrorResponse(2 ** 40, 'KVS.Apply', `Permission denied: "${char.repeat(5000)}" at the end`)
    assert.ok(response.length < 4096)
    assert.match(errorOf(response), /^Permission denied: ".+\[\d+ characters omitted\].+" at the end$/)
    assert.equal(errorFromText(errorOf(response)).code, 'permission-denied')
  }
  assert.equal(errorOf(encodeErrorResponse(1, 'KVS.Apply', 'k'.repeat(3900))), 'k'.repeat(3900))
})

test('an error of any length is read, as Consul sends it', () => {
  const header = { Error: 'k'.repeat(2 << 20), Seq: 1, ServiceMethod: 'KVS.Apply' }
  const response = encodeWith((w) => {
    struct<typeof header>({ Error: text, Seq: int, ServiceMethod: text }).write(w, header)
    w.mapHeader(0)
  })
  assert.equal(errorOf(response).length, header.Error.length)
})

test('the parts of a huge response are joined in slices, and those of others at once', () => {
  for (const megabytes of [1, 20]) {
    const value = new Uint8Array(Buffer.alloc(megabytes << 20, 'abcdefg'))
    const bytes = drain(encodeResponse(1, 'KVS.Get', (w) => w.bytes(value)))
    const reader = new ResponseReader()
    const chunks = Array.from({ length: 21 }, (_, n) => bytes.subarray(n << 20, (n + 1) << 20))
    const { body, joining = [] } = chunks.flatMap((chunk) => reader.push(chunk))[0]!
    assert.equal([...joining].length > 1, megabytes === 20)
    assert.equal(Buffer.compare(body.bytes()!, value), 0)
  }
})
