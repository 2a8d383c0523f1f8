import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../test/support/fast-check.ts'
import { loop, Resumable } from './resumable.ts'

type Tree = number | Tree[]

/** An order-sensitive fold that counts leaf visits. */
function render(tree: Tree, seen: { leaves: number }): string {
  if (typeof tree === 'number') {
    seen.leaves += 1
    return String(tree)
  }
  const { parts } = loop(
    tree,
    () => ({ parts: [] as string[] }),
    (state) => {
      const next = tree[state.parts.length]
      if (next === undefined) return false
      state.parts.push(render(next, seen))
      return true
    },
  )
  return `(${parts.join(' ')})`
}

const trees = fc.letrec<{ tree: Tree }>((tie) => ({
  tree: fc.oneof({ maxDepth: 5 }, fc.nat(), fc.array(tie('tree'), { maxLength: 6 })),
})).tree

suite('resumable', () => {
  test('any slice size gives the result of a single run and visits each leaf once', async () => {
    await fc.assert(
      fc.property(trees, fc.integer({ min: 1, max: 10 }), (tree, iterations) => {
        const unsliced = { leaves: 0 }
        const sliced = { leaves: 0 }
        const expected = render(tree, unsliced)
        const resumable = new Resumable(() => render(tree, sliced))
        while (!resumable.step(iterations)) {}
        assert.equal(resumable.result, expected)
        assert.equal(sliced.leaves, unsliced.leaves)
      }),
    )
  })

  test('a slice does not exceed its iteration budget', () => {
    const seen = { leaves: 0 }
    const resumable = new Resumable(() => render([1, 2, 3, 4, 5, 6, 7], seen))
    assert.equal(resumable.step(3), false)
    assert.ok(seen.leaves <= 3)
  })

  test('errors propagate, and a nested computation has its own budget', () => {
    const failing = new Resumable(() => {
      throw new TypeError('x')
    })
    assert.throws(() => failing.step(1), TypeError)
    const seen = { leaves: 0 }
    const tree = [1, [2]]
    const outer = new Resumable(() => {
      const inner = new Resumable(() => render(tree, seen))
      while (!inner.step(1)) {}
      return inner.result
    })
    assert.equal(outer.step(1), true)
    assert.equal(outer.result, '(1 (2))')
  })
})

test('a computation finishes even if its loops cannot be resumed', () => {
  const long = () => Array.from({ length: 1000 }, (_, n) => n)
  const [first, second] = [long(), long()]
  const seen = { leaves: 0 }
  for (const compute of [() => render(long(), seen), () => render(first, seen) + render(second, seen)]) {
    const work = new Resumable(compute)
    let slices = 1
    while (!work.step(10)) assert.ok(++slices < 1000, 'it makes no progress')
    assert.equal(work.result, compute())
  }
})
