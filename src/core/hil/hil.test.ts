/**
 * Tests interpolation. test/interop/languages compares generated templates with Consul.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { HilError, interpolate } from './hil.ts'

const interpolation = (text: string) => `\x24{${text}}`

suite('interpolation', () => {
  const names = { 'value.name': 'web', 'value.port': '80', empty: '' }
  for (const [template, expected] of [
    ['plain $$ and } stay', 'plain $$ and } stay'],
    [`$$ is one$ before ${interpolation('empty')}$$`, '$ is one$ before $'],
    [`${interpolation('value.name')}-${interpolation(' value.port ')}`, 'web-80'],
    [interpolation('value.port + 1'), '81'],
    [`${interpolation('1.5 + 1')} ${interpolation('1 + 1.5')} ${interpolation('3 / 2')}`, '2.5 2.5 1'],
    [interpolation('value.name == "web" ? "front" : "back"'), 'front'],
    [interpolation('value.port > 100 || !(1 == 2) && value.port != "80" ? 1.5 : 2'), '2'],
    [interpolation(`"a \\"${interpolation('value.name')}\\"\\n"`), 'a "web"\n'],
  ] as const) {
    test(JSON.stringify(template), () => assert.equal(interpolate(template, names), expected))
  }

  test('concatenates literals and variables in order', async () => {
    const text = fc.string({ unit: fc.constantFrom('a', '-', '}', '"', ' ', 'é', '\n'), maxLength: 5 })
    const piece = fc.oneof(
      text.map((each) => [each, each] as const),
      fc.constantFrom(...Object.entries(names)).map(([name, value]) => [interpolation(name), value] as const),
    )
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 8 }), (pieces) => {
        const [template, expected] = [0, 1].map((side) => pieces.map((each) => each[side]).join(''))
        assert.equal(interpolate(template!, names), expected)
      }),
    )
  })

  test('integer arithmetic matches JavaScript', async () => {
    const { expression } = fc.letrec<{ expression: string }>((tie) => ({
      expression: fc.oneof(
        { maxDepth: 5 },
        fc.nat(99).map(String),
        fc
          .tuple(tie('expression'), fc.constantFrom('+', '-', '*'), tie('expression'), fc.boolean())
          .map(([a, operator, b, grouped]) => (grouped ? `(${a} ${operator} ${b})` : `${a} ${operator} ${b}`)),
      ),
    }))
    await fc.assert(
      fc.property(expression, (text) => {
        const expected: number = new Function(`return ${text}`)()
        fc.pre(Number.isSafeInteger(expected))
        assert.equal(interpolate(interpolation(text), {}), String(expected === 0 ? 0 : expected))
      }),
    )
  })

  test('throws only HilError on arbitrary input', async () => {
    const unit = fc.constantFrom(
      '\x24{',
      '}',
      '"',
      '\\',
      ' ',
      'a',
      'empty',
      '1',
      '.',
      '?',
      ':',
      '(',
      ')',
      '[',
      ']',
      '-',
      '==',
      '!',
      '&&',
      ',',
    )
    await fc.assert(
      fc.property(fc.string({ unit, maxLength: 30 }), (template) => {
        try {
          assert.equal(typeof interpolate(template, names), 'string')
        } catch (error) {
          assert.ok(error instanceof HilError, String(error))
        }
      }),
      { numRuns: 2000 },
    )
    for (const deep of ['(', '-', '!', `"\x24{`, 'f(', 'a?']) {
      assert.throws(() => interpolate(`\x24{${deep.repeat(5000)}`, {}), HilError)
    }
  })
})
