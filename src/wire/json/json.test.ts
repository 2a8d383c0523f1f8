import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import fc, { codePoint } from '../../../test/support/fast-check.ts'
import { textFromBytes } from '../../base/text/text.ts'
import {
  fragments,
  indentJson,
  jsonArray,
  jsonBytes,
  jsonMap,
  jsonObject,
  jsonText,
  jsonTextMap,
  jsonTexts,
  jsonValue,
  sortedKeys,
} from './json.ts'
import { JsonParser } from './parse.ts'

suite('strings', () => {
  test('a long string is escaped like its parts', async () => {
    const chars = fc.constantFrom(...'a"\\<\n\b\0\x7fé\u2028\u2029😀', '\udcff')
    await fc.assert(
      fc.property(fc.array(chars, { minLength: 1 }), (parts) => {
        const part = parts.join('')
        const count = Math.ceil(70_000 / part.length)
        assert.ok(jsonText(part.repeat(count)) === `"${jsonText(part).slice(1, -1).repeat(count)}"`)
      }),
      { numRuns: 25 },
    )
  })

  test('escapes like Go: HTML characters, line separators, and control characters in long form', () => {
    assert.equal(jsonText('a"b\\c/'), '"a\\"b\\\\c/"')
    assert.equal(jsonText('<a> & b'), '"\\u003ca\\u003e \\u0026 b"')
    assert.equal(jsonText('\u2028\u2029'), '"\\u2028\\u2029"')
    assert.equal(jsonText('\n\r\t\b\f\v\0\x1f\x7f'), '"\\n\\r\\t\\u0008\\u000c\\u000b\\u0000\\u001f\x7f"')
    assert.equal(jsonText('é😀'), '"é😀"')
  })

  test('invalid UTF-8 is written as an escaped U+FFFD, and a real U+FFFD is kept', () => {
    assert.equal(jsonText(textFromBytes(Uint8Array.of(0x61, 0xff, 0xc3, 0x62))), '"a\\ufffd\\ufffdb"')
    assert.equal(jsonText('\ufffd'), '"\ufffd"')
    assert.equal(jsonText('😀\ud83d'), '"😀\\ufffd"')
  })

  test('any string parses back to its well-formed version', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: codePoint }), (input) => {
        assert.equal(JSON.parse(jsonText(input)), input.toWellFormed())
      }),
    )
  })
})

suite('values', () => {
  test('bytes are base64, and missing or empty bytes are null', () => {
    assert.equal(jsonBytes(new TextEncoder().encode('hello')), '"aGVsbG8="')
    assert.equal(jsonBytes(new Uint8Array([9, 255, 0]).subarray(1)), '"/wA="')
    assert.deepEqual([jsonBytes(null), jsonBytes(new Uint8Array())], ['null', 'null'])
  })

  test('map keys are sorted bytewise, and none is special', () => {
    assert.equal(jsonTextMap({ b: '1', a: '2', B: '3' }), '{"B":"3","a":"2","b":"1"}')
    assert.deepEqual(sortedKeys({ '\u{10000}': 1, '\uffee': 1, é: 1, z: 1 }), ['z', 'é', '\uffee', '\u{10000}'])
    assert.equal(jsonTextMap(Object.fromEntries([['__proto__', 'x']])), '{"__proto__":"x"}')
    assert.deepEqual([jsonTextMap(null), jsonTextMap({}), jsonMap(undefined, jsonText)], ['null', '{}', 'null'])
    assert.deepEqual([jsonTexts(null), jsonTexts([]), jsonTexts(['a', 'b'])], ['null', '[]', '["a","b"]'])
  })

  test('untyped values: numbers are formatted like Go, maps are sorted, and structs keep their order', () => {
    assert.equal(jsonValue([1, 1.5, 1e21, 1e-7, -0, 2n ** 64n - 1n]), '[1,1.5,1e+21,1e-7,-0,18446744073709551615]')
    assert.equal(jsonValue({ b: undefined, a: null, c: new Uint8Array([1]) }), '{"a":null,"c":"AQ=="}')
    assert.equal(jsonValue({ b: { d: 1, c: 2 }, a: 1 }, true), '{"b":{"d":1,"c":2},"a":1}')
    assert.equal(jsonValue([Number.NaN, Number.POSITIVE_INFINITY, undefined]), '[null,null,null]')
  })

  test('nesting depth is limited', () => {
    let deep: unknown = 1
    for (let i = 0; i < 2000; i++) deep = [deep]
    assert.throws(() => jsonValue(deep), RangeError)
  })
})

suite('indentation', () => {
  test('uses four spaces per level and keeps empty containers on one line', () => {
    assert.equal(
      indentJson('{"a":[1,{"b":"x,:{}[]\\""}],"c":{},"d":[],"e":null}'),
      `{
    "a": [
        1,
        {
            "b": "x,:{}[]\\""
        }
    ],
    "c": {},
    "d": [],
    "e": null
}`,
    )
    assert.equal(indentJson('{"a":1}', 2), '{\n            "a": 1\n        }')
    assert.deepEqual(
      ['"a\\\\"', '1', '[]', '""'].map((text) => indentJson(text)),
      ['"a\\\\"', '1', '[]', '""'],
    )
  })

  test('matches JSON.stringify', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) => {
        const compact = JSON.stringify(value)
        assert.equal(indentJson(compact), JSON.stringify(JSON.parse(compact), null, 4))
      }),
    )
  })

  test('arrays and objects of fragments', () => {
    assert.deepEqual([jsonArray([], 0), jsonArray(['1', '2'], -1)], ['[]', '[1,2]'])
    assert.equal(jsonArray(['1', '2'], 1), '[\n        1,\n        2\n    ]')
    assert.deepEqual([jsonObject([], 0), jsonObject(['a', '1', 'b', '2'], -1)], ['{}', '{"a":1,"b":2}'])
    assert.equal(jsonObject(['a', '1'], 0), '{\n    "a": 1\n}')
  })
})

suite('fragments', () => {
  test('a row is encoded once for each depth', () => {
    let encoded = 0
    const fragment = fragments((row: { n: number }) => {
      encoded += 1
      return `{"n":${row.n}}`
    })
    const row = { n: 1 }
    assert.deepEqual([fragment(row, -1), fragment(row, 1)], ['{"n":1}', '{\n        "n": 1\n    }'])
    assert.deepEqual([fragment(row, -1), fragment(row, 1)], ['{"n":1}', '{\n        "n": 1\n    }'])
    assert.equal(encoded, 2)
    assert.equal(fragment({ n: 1 }, -1), '{"n":1}')
    assert.equal(encoded, 3)
  })

  test('the cache does not keep an unreferenced row alive', async () => {
    const fragment = fragments((row: { n: number }) => String(row.n))
    const row = new WeakRef({ n: 1 })
    assert.equal(fragment(row.deref()!, -1), '1')
    // A WeakRef keeps its target until the end of the current job.
    await setImmediate()
    setFlagsFromString('--expose-gc')
    runInNewContext('gc')()
    assert.equal(row.deref(), undefined)
    assert.equal(fragment({ n: 2 }, -1), '2')
  })

  test('recently used rows stay cached, and unused ones are evicted', () => {
    const encoded = new Map<object, number>()
    const fragment = fragments((row: { n: number }) => {
      encoded.set(row, (encoded.get(row) ?? 0) + 1)
      return String(row.n)
    })
    const used = { n: -1 }
    const unused = { n: -2 }
    fragment(unused, -1)
    for (let n = 0; n < 20_000; n++) {
      fragment(used, -1)
      fragment({ n }, -1)
    }
    fragment(unused, -1)
    assert.deepEqual([encoded.get(used), encoded.get(unused)], [1, 2])
  })
})

test('a step of the parser ends even if every window ends inside a token', () => {
  const windowBytes = 600
  const texts = [`"${'\\u0041'.repeat(2000)}"`, `[${'1,'.repeat(6000)}1]`, `[${'true,'.repeat(2400)}true]`]
  for (const text of texts) {
    const parser = new JsonParser(Buffer.from(text), windowBytes)
    let steps = 1
    while (!parser.step()) steps++
    assert.ok(steps >= text.length / windowBytes / 3, `${steps} steps for ${text.slice(0, 10)}`)
  }
})
