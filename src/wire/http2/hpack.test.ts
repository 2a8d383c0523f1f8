/** HPACK: the examples of RFC 7541 appendix C, invalid blocks, and properties (seed: PROCONSUL_FUZZ_SEED). */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { block, type Fields } from './client.testing.ts'
import { ConnectionError, ERROR } from './errors.ts'
import { FIELDS_MAX, HpackDecoder } from './hpack-decoder.ts'
import { HpackEncoder } from './hpack-encoder.ts'
import { STATIC_TABLE, TABLE_BYTES_MAX } from './hpack-table.ts'
import { CODE_BITS, decodeHuffman, huffmanCodes } from './huffman.ts'

const RUNS = { seed: Number(process.env.PROCONSUL_FUZZ_SEED ?? 1), numRuns: 200 }

const hex = (text: string) => Buffer.from(text.replace(/\s/g, ''), 'hex')
const decode = (decoder: HpackDecoder, bytes: Buffer) => decoder.decode(bytes).map(({ name, value }) => [name, value])
const encode = (encoder: HpackEncoder, fields: Fields) => Buffer.from(encoder.encode(fields.flat()), 'latin1')

suite('the examples of RFC 7541', () => {
  const request = (scheme: string, path: string, more = {}) =>
    Object.entries({ ':method': 'GET', ':scheme': scheme, ':path': path, ':authority': 'www.example.com', ...more })
  const REQUESTS = [
    request('http', '/'),
    request('http', '/', { 'cache-control': 'no-cache' }),
    request('https', '/index.html', { 'custom-key': 'custom-value' }),
  ]
  const response = (status: string, second: number, more = {}) =>
    Object.entries({
      ':status': status,
      'cache-control': 'private',
      date: `Mon, 21 Oct 2013 20:13:${second} GMT`,
      location: 'https://www.example.com',
      ...more,
    })
  const COOKIE = 'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1'
  const RESPONSES = [
    response('302', 21),
    response('307', 21),
    response('200', 22, { 'content-encoding': 'gzip', 'set-cookie': COOKIE }),
  ]

  function check(tableBytesMax: number, blocks: string[], lists: Fields[], tableBytes: number[]): void {
    const decoder = new HpackDecoder()
    decoder.table.resize(tableBytesMax)
    for (const [i, bytes] of blocks.entries()) {
      assert.deepEqual(decode(decoder, hex(bytes)), lists[i])
      assert.equal(decoder.table.bytes, tableBytes[i])
    }
  }

  test('C.2: field representations', () => {
    const indexing = '400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572'
    check(4096, [indexing], [[['custom-key', 'custom-header']]], [55])
    check(4096, ['040c 2f73 616d 706c 652f 7061 7468'], [[[':path', '/sample/path']]], [0])
    check(4096, ['1008 7061 7373 776f 7264 0673 6563 7265 74'], [[['password', 'secret']]], [0])
    check(4096, ['82'], [[[':method', 'GET']]], [0])
  })

  test('C.3: requests', () => {
    const blocks = [
      '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
      '8286 84be 5808 6e6f 2d63 6163 6865',
      '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
    ]
    check(4096, blocks, REQUESTS, [57, 110, 164])
  })

  test('C.4: requests with Huffman coding', () => {
    const blocks = [
      '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
      '8286 84be 5886 a8eb 1064 9cbf',
      '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
    ]
    check(4096, blocks, REQUESTS, [57, 110, 164])
  })

  test('C.5: responses, with eviction', () => {
    const blocks = [
      `4803 3330 3258 0770 7269 7661 7465 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3120 474d
       546e 1768 7474 7073 3a2f 2f77 7777 2e65 7861 6d70 6c65 2e63 6f6d`,
      '4803 3330 37c1 c0bf',
      `88c1 611d 4d6f 6e2c 2032 3120 4f63 7420 3230 3133 2032 303a 3133 3a32 3220 474d 54c0 5a04 677a 6970 7738 666f
       6f3d 4153 444a 4b48 514b 425a 584f 5157 454f 5049 5541 5851 5745 4f49 553b 206d 6178 2d61 6765 3d33 3630 303b
       2076 6572 7369 6f6e 3d31`,
    ]
    check(256, blocks, RESPONSES, [222, 222, 215])
  })

  test('C.6: responses with Huffman coding', () => {
    const blocks = [
      `4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad 1718 63c7
       8f0b 97c8 e9ae 82ae 43d3`,
      '4883 640e ffc1 c0bf',
      `88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 b335
       dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07`,
    ]
    check(256, blocks, RESPONSES, [222, 222, 215])
  })

  test('the ends of the static table and of the Huffman code', () => {
    assert.equal(STATIC_TABLE.length, 61)
    assert.equal(STATIC_TABLE.at(-1)?.name, 'www-authenticate')
    const codes = huffmanCodes()
    assert.deepEqual([codes[0], codes[48], codes[255], codes[256]], [0x1ff8, 0, 0x3ffffee, 0x3fffffff])
  })
})

suite('decoder', () => {
  test('Huffman decoding inverts encoding', async () => {
    const codes = huffmanCodes().map((code, symbol) => code.toString(2).padStart(CODE_BITS[symbol]!, '0'))
    const roundTrip = (plain: Uint8Array) => {
      const bits = [...plain].map((byte) => codes[byte]).join('')
      const coded = Buffer.from((bits.match(/.{1,8}/g) ?? []).map((byte) => Number.parseInt(byte.padEnd(8, '1'), 2)))
      assert.equal(decodeHuffman(coded, 0, coded.length), Buffer.from(plain).toString('latin1'))
    }
    roundTrip(new Uint8Array(256).map((_, byte) => byte))
    roundTrip(Buffer.alloc(10_000, 'a'))
    await fc.assert(fc.property(fc.uint8Array(), roundTrip), RUNS)
  })

  test('invalid blocks are connection errors', () => {
    const blocks = {
      'index 0': '80',
      'an index beyond the table': 'be',
      'a truncated integer': 'ff80',
      'an overlong integer': 'ff80 8080 8000',
      'a truncated string': '0405 2f',
      'a missing value': '04',
      'padding of 8 bits': '0481 ff',
      'padding of zeros': '0481 00',
      EOS: '0484 ffff ffff',
      'a table above the limit': '3fe2 1f',
      'a size update after a field': '8220',
    }
    for (const [name, bytes] of Object.entries(blocks)) {
      assert.throws(() => new HpackDecoder().decode(hex(bytes)), { code: ERROR.compression }, name)
    }
  })

  test('repeating a large entry copies nothing, and the number of fields is limited', () => {
    const decoder = new HpackDecoder()
    decoder.decode(block([['a', 'x'.repeat(4000)]], true))
    assert.equal(new Set(decoder.decode(Buffer.alloc(FIELDS_MAX, 0xbe))).size, 1)
    assert.throws(() => decoder.decode(Buffer.alloc(FIELDS_MAX + 1, 0xbe)), { code: ERROR.enhanceYourCalm })
  })

  test('an entry that is larger than the table empties it', () => {
    const decoder = new HpackDecoder()
    decoder.decode(block(Object.entries({ a: 'b', c: 'x'.repeat(TABLE_BYTES_MAX) }), true))
    assert.equal(decoder.table.bytes, 0)
  })

  test('random bytes are decoded or rejected', async () => {
    const property = fc.property(fc.array(fc.uint8Array()), (blocks) => {
      const decoder = new HpackDecoder()
      try {
        for (const bytes of blocks) decoder.decode(Buffer.from(bytes))
      } catch (error) {
        assert.ok(error instanceof ConnectionError, String(error))
      }
      assert.ok(decoder.table.bytes <= TABLE_BYTES_MAX)
    })
    await fc.assert(property, RUNS)
  })
})

suite('encoder', () => {
  test('a repeated field takes one byte, also after many values of another', () => {
    const encoder = new HpackEncoder()
    const constant = Object.entries({ ':status': '200', vary: 'Accept-Encoding', 'x-consul-knownleader': 'true' })
    for (let index = 0; index < 1000; index++) {
      const { length } = encode(encoder, constant)
      if (index > 0) assert.equal(length, 3)
      encode(encoder, [['x-consul-index', String(index)]])
    }
  })

  test('fields that may hold secrets are never indexed', () => {
    const encoder = new HpackEncoder()
    for (const name of ['set-cookie', 'location', 'authorization', 'x-consul-token', 'x-configured']) {
      for (let i = 0; i < 3; i++) assert.equal(encode(encoder, [[name, 'secret']])[0]! >> 4, 0b0001, name)
    }
  })

  test('values are UTF-8, without control characters and surrounding whitespace', () => {
    const fields = decode(new HpackDecoder(), encode(new HpackEncoder(), [['a', ' é\r\nb\0']]))
    assert.deepEqual(fields, [['a', '\xc3\xa9  b']])
  })

  test('the decoder gets every field, whatever table sizes the peer sets', async () => {
    const name = fc.oneof(
      fc.constantFrom(':status', 'date', 'location', 'x-consul-index', 'x-other'),
      fc.nat(100).map((n) => `x-consul-${n}`),
    )
    const value = fc.constantFrom('', '1', '2', 'x'.repeat(127), 'y'.repeat(300))
    const sizes = fc.array(fc.constantFrom(0, 40, 200, 4096, 1 << 20), { maxLength: 2 })
    const step = fc.tuple(
      fc.oneof(fc.constant([]), sizes),
      fc.array(fc.tuple(name, value), { maxLength: 40, size: 'max' }),
    )
    const property = fc.property(fc.array(step), (steps) => {
      const [encoder, decoder] = [new HpackEncoder(), new HpackDecoder()]
      for (const [limits, fields] of steps) {
        for (const limit of limits) encoder.limitTable(limit)
        assert.deepEqual(decode(decoder, encode(encoder, fields)), fields)
        assert.ok(decoder.table.bytesMax <= (limits.at(-1) ?? TABLE_BYTES_MAX))
      }
    })
    await fc.assert(property, RUNS)
  })
})
