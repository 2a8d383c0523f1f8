import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assertionsHold } from './claim-assertions.ts'

const IDENTITY = { row: { host: 'good' }, selectable: { host: { kind: 'text' } } } as const
const NODE = `\${node}`
const holds = (assertion: string, node: string) => assertionsHold([assertion], { node }, IDENTITY)

suite('claim assertions', () => {
  test('a name cannot end its string or use escapes', () => {
    const assertion = `host == "${NODE}"`
    assert.equal(holds(assertion, 'good'), true)
    assert.equal(holds(assertion, 'other(1)'), false)
    for (const node of ['goo\\x64', 'goo\\144', 'goo\\u0064', 'x"or"good', 'a`b', 'a b'])
      assert.throws(() => holds(assertion, node), /Invalid request field. node = /, node)
  })

  test('a name cannot use the operators of a pattern', () => {
    const assertion = `host matches "^${NODE}$"`
    assert.equal(holds(assertion, 'good'), true)
    assert.equal(holds(assertion, 'web-1.example'), false)
    for (const node of ['.*', 'other|good', 'go{2}d', '[g]ood', 'goodx?', '(good)', 'go+d'])
      assert.throws(() => holds(assertion, node), /Invalid request field. node = /, node)
  })
})
