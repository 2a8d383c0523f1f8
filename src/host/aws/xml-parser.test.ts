import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { xmlList, xmlText } from './xml.ts'
import { parseXml } from './xml-parser.ts'

const text = fc.constantFrom('', '0', '7', 'a &amp; b', '&lt;item&gt;', '\n  ', 'é')
const name = fc.constantFrom('item', 'item', 'set', 'items')
const { element } = fc.letrec<{ element: string }>((tie) => ({
  element: fc.oneof(
    { maxDepth: 5 },
    name.map((tag) => `<${tag}/>`),
    fc.tuple(name, text).map(([tag, content]) => `<${tag}>${content}</${tag}>`),
    fc
      .tuple(name, fc.array(tie('element'), { maxLength: 4 }))
      .map(([tag, all]) => `<${tag}>${all.join('\n')}</${tag}>`),
  ),
}))

test('parsing in slices gives the same result as parsing at once', async () => {
  const property = fc.property(element, async (content) => {
    const document = `<?xml version="1.0"?><root xmlns="urn:test">${content}</root>`
    const whole = await parseXml(document, Infinity)
    assert.notEqual(whole, undefined)
    assert.deepEqual(await parseXml(document, 20), whole)
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})

test('malformed input never throws', async () => {
  const parts = [
    '<item>',
    '</item>',
    '<a>',
    '</a>',
    '<a b="',
    '<![CDATA[',
    ']]>',
    '<!--',
    '<?',
    '<constructor/>',
    '<__proto__/>',
  ]
  const property = fc.property(fc.array(fc.constantFrom(...parts, '1', 'length', '<')), async (chosen) => {
    for (const sliceLength of [1, Infinity]) {
      const document = (await parseXml(`<a>${chosen.join('')}</a>`, sliceLength)) ?? ''
      assert.equal(typeof xmlText(document, 'a', 'item'), 'string')
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 1000 })
  for (const bad of ['', 'text', '<a>', '<!DOCTYPE a []><a/>', '<a>'.repeat(100_000), '<item>'.repeat(100_000)]) {
    assert.equal(await parseXml(bad), undefined)
  }
})

test('a large listing lets the event loop run', async () => {
  let ticks = 0
  let immediate = setImmediate(function count() {
    ticks++
    immediate = setImmediate(count)
  })
  const document = await parseXml(`<set>${`<item><id>${'x'.repeat(1000)}</id></item>`.repeat(1000)}</set>`)
  clearImmediate(immediate)
  assert.equal(xmlList(document!, 'set', 'item', 'id').length, 1000)
  assert.ok(ticks >= 50, `${ticks} ticks`)
})
