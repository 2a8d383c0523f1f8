import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import {
  bool,
  type Decode,
  decodeJson,
  decodeJsonInSlices,
  duration,
  int,
  type Json,
  JsonError,
  JsonNumber,
  JsonTooLarge,
  list,
  map,
  struct,
  text,
  textMap,
  texts,
  uint64,
  untyped,
} from './decode.ts'
import { parseJson } from './parse.ts'

const encode = (input: string) => new TextEncoder().encode(input)

function read<T>(input: string, decode: Decode<T>): T | undefined {
  return decodeJson(encode(input), decode)
}

function errorOf(input: string, decode: Decode<unknown> = untyped): string {
  try {
    read(input, decode)
  } catch (error) {
    assert.ok(error instanceof JsonError, String(error))
    return error.message
  }
  return 'none'
}

suite('parser', () => {
  test('parses any JSON like JSON.parse', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), fc.constantFrom(undefined, 2, '\t'), (value, space) => {
        const input = JSON.stringify(value, null, space)
        assert.deepEqual(read(input, untyped), JSON.parse(input))
      }),
    )
  })

  test('truncated input fails with EOF', () => {
    const input = JSON.stringify({ a: [1, 'x\u00e9\\"', null, true, { b: 1.5e3 }], c: false })
    for (let length = 0; length < input.length; length++) {
      assert.match(errorOf(input.slice(0, length)), length === 0 ? /^EOF$/ : /^unexpected EOF$/, input.slice(0, length))
    }
  })

  test('arbitrary bytes are either parsed or rejected with a JsonError', async () => {
    const bytes = fc.oneof(fc.uint8Array({ maxLength: 20 }), fc.string({ maxLength: 20 }).map(encode))
    await fc.assert(
      fc.property(bytes, (input) => {
        try {
          parseJson(input)
        } catch (error) {
          assert.ok(error instanceof JsonError)
        }
      }),
    )
  })

  test('ignores anything after the first value', () => {
    assert.deepEqual(read('{"a":1} trailing', untyped), { a: 1 })
    assert.deepEqual(read(' [1] ]', untyped), [1])
  })

  test('syntax errors have Go’s texts', () => {
    const cases: [string, string][] = [
      [' \n', 'EOF'],
      ['[1 2]', "invalid character '2' after array element"],
      ['{"a" 1}', "invalid character '1' after object key"],
      ['{"a":1 "b"}', "invalid character '\"' after object key:value pair"],
      ['{a:1}', "invalid character 'a' looking for beginning of object key string"],
      ["{'a':1}", "invalid character '\\'' looking for beginning of object key string"],
      ['[1,]', "invalid character ']' looking for beginning of value"],
      ['nulx', "invalid character 'x' in literal null (expecting 'l')"],
      ['"a\nb"', "invalid character '\\n' in string literal"],
      ['"\\x"', "invalid character 'x' in string escape code"],
      ['"\\u12g4"', "invalid character 'g' in \\u hexadecimal character escape"],
      ['-x', "invalid character 'x' in numeric literal"],
      ['[1.x]', "invalid character 'x' after decimal point in numeric literal"],
      ['[1e+]', "invalid character ']' in exponent of numeric literal"],
      ['é', "invalid character 'Ã' looking for beginning of value"],
      ['😀', "invalid character 'ð' looking for beginning of value"],
      ['[\\', "invalid character '\\\\' looking for beginning of value"],
      ['[\x01', "invalid character '\\x01' looking for beginning of value"],
    ]
    for (const [input, expected] of cases) assert.equal(errorOf(input), expected, input)
  })

  test('invalid UTF-8 and lone surrogates become U+FFFD, and surrogate pairs one character', () => {
    assert.equal(decodeJson(Uint8Array.of(0x22, 0x61, 0xff, 0xc3, 0x22), untyped), 'a\ufffd\ufffd')
    assert.equal(read('"\\ud83d\\ude00 \\ud83d x \\ude00"', untyped), '😀 \ufffd x \ufffd')
  })

  test('preserves number literals and limits the nesting depth', () => {
    assert.deepEqual(parseJson(encode('1.50')), new JsonNumber('1.50'))
    assert.equal(errorOf('['.repeat(5000)), 'exceeded max depth of 1228 levels')
  })

  test('treats __proto__ and constructor as ordinary keys', () => {
    const value = read('{"__proto__":{"x":1},"constructor":2}', untyped) as object
    assert.deepEqual(Object.keys(value), ['__proto__', 'constructor'])
    assert.equal(Object.getPrototypeOf(value), Object.prototype)
  })
})

suite('types', () => {
  test('integers must be whole and within the range of their type', () => {
    assert.deepEqual([read('5', int), read('-5', int), read('null', int)], [5, -5, undefined])
    assert.match(errorOf('1.5', int), /cannot unmarshal number 1\.5 into Go value of type int/)
    assert.match(errorOf('1e3', int), /number 1e3/)
    assert.match(errorOf('9223372036854775808', int), /number 9223372036854775808/)
    assert.equal(read('18446744073709551615', uint64), 2 ** 64)
    assert.match(errorOf('-1', uint64), /number -1 into Go value of type uint64/)
    assert.match(errorOf('"1"', int), /cannot unmarshal string/)
  })

  test('durations are strings or nanoseconds; other types are ignored', () => {
    assert.deepEqual([read('"1m30s"', duration), read('5', duration), read('1.9', duration)], [90e9, 5, 1])
    assert.deepEqual(
      [read('null', duration), read('true', duration), read('[]', duration)],
      [undefined, undefined, undefined],
    )
    assert.equal(errorOf('"x"', duration), 'time: invalid duration "x"')
    assert.equal(errorOf('"5"', duration), 'time: missing unit in duration "5"')
    assert.equal(errorOf('"5x"', duration), 'time: unknown unit "x" in duration "5x"')
    assert.equal(errorOf('"9999999h"', duration), 'time: invalid duration "9999999h"')
    assert.equal(errorOf('"1h5y"', duration), 'time: unknown unit "y" in duration "1h5y"')
  })

  test('null decodes to a null list or map, and a null element to the empty string', () => {
    assert.deepEqual([read('null', texts), read('[]', texts), read('["a",null]', texts)], [null, [], ['a', '']])
    assert.deepEqual([read('null', textMap), read('{"a":"b","c":null}', textMap)], [null, { a: 'b', c: '' }])
    assert.match(errorOf('{}', texts), /cannot unmarshal object into Go value of type \[\]string/)
    assert.match(errorOf('{"a":[]}', textMap), /cannot unmarshal array/)
    assert.deepEqual(read('{"a":[1]}', map(list(int, '[]int'), 'map[string][]int')), { a: [1] })
  })
})

interface Inner {
  Port: number
  Name: string
}
interface Outer {
  Inner: Partial<Inner>
  Own: Partial<Inner>
  Flag: boolean
}

const inner = struct<Inner>({ Port: int, Name: text }, { type: 'structs.Inner' })
const own = struct<Inner>(
  { Port: int, Name: text },
  { type: 'structs.Own', customUnmarshaler: true, ignoreUnknown: true },
)
const outer = struct<Outer>({ Inner: inner, Own: own, Flag: bool }, { type: 'structs.Outer' })

suite('structs', () => {
  test('field names are case-insensitive, the last value wins, and absent fields stay absent', () => {
    assert.deepEqual(read('{"inner":{"PORT":1,"port":2}}', outer), { Inner: { Port: 2 } })
    assert.deepEqual([read('{}', outer), read('null', outer)], [{}, undefined])
    assert.deepEqual(read('{"Inner":null,"Flag":null}', outer), {})
  })

  test('duplicate keys merge structs and maps, and replace lists and strings', () => {
    const weights = struct<{ Passing: number; Warning: number }>({ Passing: int, Warning: int }, { type: 'a.Weights' })
    const place = struct<{ Address: string; Port: number }>({ Address: text, Port: int }, { type: 'a.Place' })
    const fields = {
      Name: text,
      Port: int,
      Tags: texts,
      Meta: textMap,
      // Like the decoders that fill in defaults.
      Weights: ((value, at) => ({ Passing: 1, Warning: 1, ...weights(value, at) })) as typeof weights,
      Places: map(place, 'map[string]a.Place'),
      Any: untyped,
    }
    const service = struct<{ [K in keyof typeof fields]: unknown }>(fields, { type: 'a.Service' })
    const both = (name: string, ...values: string[]) =>
      read(`{${values.map((value) => `"${name}": ${value}`).join()}}`, service)?.[name as keyof typeof fields]
    assert.equal(both('Name', '"a"', '"b"', 'null'), 'b')
    assert.equal(both('Port', '1', 'null'), 1)
    assert.deepEqual(both('Tags', '["a", "b"]', '["c"]'), ['c'])
    assert.deepEqual(both('Meta', '{"a": "1", "b": "1"}', '{"b": "2"}', '{"c": "3"}'), { a: '1', b: '2', c: '3' })
    assert.equal(both('Meta', '{"a": "1"}', 'null'), null)
    assert.deepEqual(both('Weights', '{"Passing": 3}', '{"Warning": 2}'), { Passing: 3, Warning: 2 })
    assert.deepEqual(both('Places', '{"lan": {"Address": "a"}}', '{"lan": {"Port": 5}}'), { lan: { Port: 5 } })
    assert.deepEqual(read('{"a": {"x": 1}, "a": {"y": 2}}', untyped), { a: { y: 2 } })

    const chain: Decode<unknown> = struct<{ A: unknown; W: unknown }>(
      { A: (value, at) => chain(value, at), W: weights },
      { type: 'a.A' },
    )
    const nested = '{"A": {"A": {"W": {"Passing": 1}}}, "A": {"A": {"W": {"Warning": 2}}, "A": {"W": {"Passing": 3}}}}'
    const expected = { A: { A: { W: { Passing: 3, Warning: 2 } } } }
    assert.deepEqual(read(nested, chain), expected)
  })

  test('rejects unknown fields, except where Consul ignores them', () => {
    assert.equal(errorOf('{"Foo":1}', outer), 'json: unknown field "Foo"')
    assert.deepEqual(read('{"Own":{"Foo":1}}', outer), { Own: {} })
  })

  test('suggests a similar field name for an unknown field', () => {
    assert.equal(errorOf('{"Flagg":true}', outer), 'json: unknown field "Flagg": did you mean "Flag"?')
    assert.equal(errorOf('{"iner":{"Port":1}}', outer), 'json: unknown field "iner": did you mean "Inner"?')
    assert.equal(errorOf('{"Completely":1}', outer), 'json: unknown field "Completely"')
  })

  test('ignores empty unknown fields, which newer clients send', () => {
    for (const empty of ['null', 'false', '0', '0.0', '""', '[]', '{}', '{"A":"","B":{"C":null}}']) {
      assert.deepEqual(read(`{"Foo":${empty},"Flag":true}`, outer), { Flag: true })
    }
    for (const nonEmpty of [
      'true',
      '-1',
      '" "',
      '[0]',
      '{"A":"","B":{"C":1}}',
      `${'{"A":'.repeat(9)}0${'}'.repeat(9)}`,
    ]) {
      assert.equal(errorOf(`{"Foo":${nonEmpty}}`, outer), 'json: unknown field "Foo"')
    }
  })

  test('errors name the struct and the field path as Go does', () => {
    assert.match(
      errorOf('{"Inner":{"Port":"x"}}', outer),
      /string into Go struct field Inner\.Inner\.Port of type int$/,
    )
    assert.match(errorOf('{"Flag":1}', outer), /number into Go struct field Outer\.Flag of type bool$/)
    assert.match(errorOf('{"Own":{"Port":"x"}}', outer), /into Go struct field Outer\.Own of type int$/)
    assert.match(errorOf('{"Port":"x"}', own), /into Go struct field \.Port of type int$/)
    assert.match(errorOf('[]', outer), /array into Go value of type structs\.Outer$/)
  })

  test('arbitrary JSON is either decoded or rejected with a JsonError', async () => {
    const names = fc.constantFrom('Inner', 'Own', 'Flag', 'Port', 'name', '__proto__', 'x')
    const values = fc.letrec<{ json: Json }>((tie) => ({
      json: fc.oneof(
        { maxDepth: 4 },
        fc.jsonValue() as fc.Arbitrary<never>,
        fc.array(fc.tuple(names, tie('json'))).map((pairs) => Object.fromEntries(pairs)) as fc.Arbitrary<never>,
      ),
    })).json
    await fc.assert(
      fc.property(values, (value) => {
        try {
          read(JSON.stringify(value), outer)
        } catch (error) {
          assert.ok(error instanceof JsonError, String(error))
        }
      }),
    )
  })
})

/** The result or the error message, for comparison. */
function outcome(run: () => unknown): unknown {
  try {
    return { value: run() }
  } catch (error) {
    assert.ok(error instanceof JsonError, String(error))
    return { error: error.message }
  }
}

/** @returns the outcome of decoding in time slices of the given size, and the number of slices */
function slowly(bytes: Uint8Array, decode: Decode<unknown>, windowBytes: number) {
  let slices = 1
  const seen = outcome(() => {
    const slicing = decodeJsonInSlices(bytes, decode, undefined, windowBytes)
    for (;;) {
      const step = slicing.next()
      if (step.done) return step.value
      slices += 1
    }
  })
  return { outcome: seen, slices }
}

suite('decoding in time slices', () => {
  const sizes = fc.record({ windowBytes: fc.integer({ min: 1, max: 40 }) })
  const names = fc.constantFrom('Inner', 'inner', 'Own', 'Flag', 'Port', 'Name', '__proto__', 'x', 'Ünïcode 😀 "\\')
  const values = fc.letrec<{ json: unknown }>((tie) => ({
    json: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom(null, true, false, 0, -1.5e30, 80, 1e21, '', 'é😀', 'a\n"\\\u2028\u0000', 'long '.repeat(20)),
      fc.array(tie('json'), { maxLength: 5 }),
      fc.array(fc.tuple(names, tie('json')), { maxLength: 5 }).map((pairs) => Object.fromEntries(pairs)),
    ),
  })).json
  const decoders: Decode<unknown>[] = [untyped, outer, map(list(textMap, '[]m'), 'map[string][]m'), texts]

  test('the result does not depend on the slice boundaries', async () => {
    await fc.assert(
      fc.property(values, sizes, fc.constantFrom(undefined, 1), (value, { windowBytes }, space) => {
        const bytes = encode(JSON.stringify(value, null, space))
        for (const decode of decoders) {
          const expected = outcome(() => decodeJson(bytes, decode))
          assert.deepEqual(slowly(bytes, decode, windowBytes).outcome, expected)
        }
      }),
    )
  })

  test('malformed input fails with the same error as without slices', async () => {
    const change = fc.record({ at: fc.nat(), cut: fc.nat({ max: 3 }), by: fc.uint8Array({ maxLength: 3 }) })
    const put = fc.constantFrom(
      ...['"', '\\', '\\u12', '{', '}', '[', ']', ',', ':', '-', '1.', '1e', 'tru', ' '].map(encode),
    )
    await fc.assert(
      fc.property(values, fc.oneof(change, fc.tuple(change, put)), sizes, (value, how, { windowBytes }) => {
        const bytes = encode(JSON.stringify(value))
        const [{ at, cut, by }, more] = Array.isArray(how) ? how : [how, new Uint8Array(0)]
        const from = at % (bytes.length + 1)
        const changedBytes = Buffer.concat([bytes.subarray(0, from), by, more, bytes.subarray(from + cut)])
        for (const decode of decoders) {
          const expected = outcome(() => decodeJson(changedBytes, decode))
          assert.deepEqual(slowly(changedBytes, decode, windowBytes).outcome, expected)
        }
      }),
      { numRuns: 300 },
    )
  })

  test('no slice exceeds its budget, whatever the shape of the input', () => {
    const texts: unknown[] = [
      Array.from({ length: 3000 }, (_, i) => ({ Port: i })),
      { a: { b: Array.from({ length: 3000 }, () => []) } },
      Object.fromEntries(Array.from({ length: 3000 }, (_, i) => [`name ${i}`, [i]])),
      'é'.repeat(20_000),
    ]
    for (const value of texts) {
      const bytes = encode(JSON.stringify(value))
      const { outcome: found, slices } = slowly(bytes, untyped, 1000)
      assert.deepEqual(found, { value })
      // A token that spans two windows reads the second in the same slice.
      assert.ok(slices >= bytes.length / 2000, `${slices} slices of ${bytes.length} bytes`)
    }
  })

  test('rejects input that would take far more memory than its size', () => {
    const bytes = Buffer.alloc(4_500_000, '{},')
    bytes[0] = 0x5b
    bytes[1] = 0x31
    assert.throws(() => parseJson(bytes), JsonTooLarge)
  })
})
