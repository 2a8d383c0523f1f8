/** Round-trip and fuzz tests of the protobuf codec. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { seededRandom } from '../../base/random.ts'
import { STORED_NESTING_MAX } from '../../model/request-limits.ts'
import { recordedMessages } from '../grpc/recorded.testing.ts'
import { subscribeEvent, subscribeRequest } from '../grpc/subscribe.ts'
import {
  decode,
  duration,
  encode,
  int,
  json,
  map,
  message,
  optional,
  ProtobufError,
  present,
  text,
  texts,
  uint,
} from './protobuf.ts'

const SEED = Number(process.env.FUZZ_SEED ?? 1)
const ROUNDS = Number(process.env.FUZZ_ROUNDS ?? 20_000)

interface Sample {
  Text: string
  Count: number
  Signed: number
  Names: string[] | null
  Meta: Record<string, string> | null
  Config: Record<string, unknown> | null
  Wait: number
  Inner: { Text: string } | null
}

const sample = message<Sample>({
  Text: text(1),
  Count: uint(2),
  Signed: int(3),
  Names: texts(4),
  Meta: map(5, text(2)),
  Config: json(6),
  Wait: duration(7),
  Inner: optional(300, message({ Text: text(1) })),
})

const strings = fc.string({ unit: 'grapheme', maxLength: 300 })
const samples: fc.Arbitrary<Sample> = fc.record({
  Text: strings,
  Count: fc.nat({ max: Number.MAX_SAFE_INTEGER }),
  Signed: fc.integer(),
  Names: fc.array(strings, { minLength: 1 }),
  Meta: fc.dictionary(strings, strings, { minKeys: 1 }),
  Config: fc.dictionary(strings, fc.jsonValue({ maxDepth: 4 })),
  Wait: fc.integer({ min: -(2 ** 50), max: 2 ** 50 }),
  Inner: fc.option(fc.record({ Text: strings })),
})

suite('protobuf', () => {
  test('a message round-trips', async () => {
    await fc.assert(
      fc.property(samples, (value) => {
        const plain = (of: unknown) => JSON.parse(JSON.stringify(of))
        assert.deepEqual(plain(decode(sample, encode(sample, value))), plain(value))
      }),
      { seed: SEED },
    )
  })

  test('varints are encoded as specified', () => {
    const one = message<{ N: number }>({ N: int(1) })
    const hex = (N: number) => Buffer.from(encode(one, { N })).toString('hex')
    assert.equal(hex(0), '')
    assert.equal(hex(150), '089601')
    assert.equal(hex(-1), '08ffffffffffffffffff01')
    assert.equal(hex(2 ** 53 - 1), '08ffffffffffffff0f')
  })

  test('invalid Unicode is replaced with U+FFFD', () => {
    const { Text } = decode(sample, encode(sample, { ...sample.zero(), Text: 'a\udc80b' }))
    assert.equal(Text, 'a\ufffdb')
  })

  test('nesting depth is limited', () => {
    const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)])
    const of = (depth: number) => encode(sample, { ...sample.zero(), Config: { a: nested(depth) } })
    assert.ok(decode(sample, of(STORED_NESTING_MAX)))
    assert.throws(() => decode(sample, of(STORED_NESTING_MAX + 1)), ProtobufError)
  })

  test('corrupted messages throw only ProtobufError', () => {
    const random = seededRandom(SEED)
    const valid = [...recordedMessages('server'), ...recordedMessages('client')]
    let rejected = 0
    for (let i = 0; i < ROUNDS; i++) {
      const bytes = Buffer.from(valid[random.int(valid.length)]!)
      for (let changes = random.int(4); changes >= 0; changes--) bytes[random.int(bytes.length)] = random.int(256)
      const cut = random.int(3) === 0 ? bytes.subarray(0, random.int(bytes.length)) : bytes
      for (const type of [subscribeEvent, subscribeRequest]) {
        try {
          decode<unknown>(type, cut)
        } catch (error) {
          assert.ok(error instanceof ProtobufError, `${error} of ${cut.toString('hex')}`)
          rejected += 1
        }
      }
    }
    assert.ok(rejected > ROUNDS / 10 && rejected < ROUNDS * 2)
  })
})

test('a message with two fields of the same number cannot be defined', () => {
  assert.throws(() => message<{ A: number; B: number }>({ A: int(1), B: int(1) }), /same number/)
})

test('an absent submessage that is always written encodes like its zero value, each time', () => {
  const outer = message<{ Sample?: Sample; Text: string }>({ Sample: present(1, sample), Text: text(2) })
  for (const Text of ['a', '', 'b'.repeat(5000)])
    assert.deepEqual(encode(outer, { Text }), encode(outer, { Sample: sample.zero(), Text }))
})

test('encodes the same where code generation is disallowed', (t) => {
  const fields = { Text: text(1), Count: uint(2), Names: texts(4) }
  const value = { Text: 'a', Count: 0, Names: ['b'] }
  const expected = encode(message<typeof value>(fields as never), value)
  const { mock } = t.mock.method(
    globalThis,
    'Function',
    class {
      constructor() {
        throw new EvalError('disallowed')
      }
    } as never,
  )
  assert.deepEqual(encode(message<typeof value>(fields as never), value), expected)
  assert.equal(mock.callCount(), 1)
})

test('decoding creates no view of the input for a submessage', (t) => {
  const type = message<{ a: Record<string, unknown> | null }>({ a: json(1) })
  const value = { a: { b: Array(100).fill({ c: [1] }) } }
  const bytes = Buffer.from(encode(type, value))
  const subarray = t.mock.method(Buffer.prototype, 'subarray')
  assert.deepEqual(decode(type, bytes), value)
  assert.equal(subarray.mock.callCount(), 0)
})
