/** The code editor's state under edits, pastes, undo, and texts that come from elsewhere. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { redo, undo } from '@codemirror/commands'
import { type Extension, type StateCommand, Transaction } from '@codemirror/state'
import fc from '../../../test/support/fast-check.ts'
import { firstEnding, pasted, replacement, stateOf, textIn } from './document.ts'

const SEEDED = { seed: 1, numRuns: 500 }

function open(text: string, extensions: Extension = []) {
  let state = stateOf(text, extensions)
  let nowMs = 0
  return {
    text: () => textIn(state),
    length: () => state.doc.length,
    select(anchor: number, head = anchor) {
      state = state.update({ selection: { anchor, head } }).state
    },
    /** @param pauseMs since the previous edit; edits in quick succession are undone together */
    type(insert: string, { isPaste = false, pauseMs = 1000 } = {}) {
      nowMs += pauseMs
      const how = isPaste ? { userEvent: 'input.paste', effects: pasted.of(insert) } : { userEvent: 'input.type' }
      state = state.update(state.replaceSelection(insert), { ...how, annotations: Transaction.time.of(nowMs) }).state
    },
    show(next: string) {
      state = replacement(state, next).at(-1)!.state
    },
    run: (command: StateCommand) =>
      command({
        state,
        dispatch(transaction) {
          state = transaction.state
        },
      }),
  }
}

test('undo and redo lead only to texts that were shown since the last one from elsewhere', async () => {
  const text = fc.array(fc.constantFrom('a', 'b: 1\n', 'c\r\n', 'd\r', '😀', '😁')).map((parts) => parts.join(''))
  const action = fc.oneof(
    fc.record({ insert: text, from: fc.nat(), to: fc.nat(), isPaste: fc.boolean(), pauseMs: fc.constantFrom(1, 1000) }),
    fc.record({ remote: text, bom: fc.constantFrom('', '\ufeff') }),
    fc.constantFrom(undo, redo),
  )
  await fc.assert(
    fc.property(text, fc.array(action, { maxLength: 30 }), (first, actions) => {
      const editor = open(first)
      let shown = [first]
      for (const each of actions) {
        if (typeof each === 'function') {
          editor.run(each)
          assert.ok(shown.includes(editor.text()), JSON.stringify(editor.text()))
        } else if ('remote' in each) {
          shown = [each.bom + each.remote]
          editor.show(shown[0]!)
          assert.equal(editor.text(), shown[0])
        } else {
          editor.select(each.from % (editor.length() + 1), each.to % (editor.length() + 1))
          editor.type(each.insert, each)
          shown.push(editor.text())
        }
      }
      while (editor.run(undo));
      assert.equal(editor.text(), shown[0])
    }),
    SEEDED,
  )
})

test('the cursor stays in its line, whatever happens to the others', async () => {
  const lines = fc.array(fc.constantFrom('a: 1\n', 'b: 2\n', '\n', 'd: 3\n')).map((parts) => parts.join(''))
  // Enough of its own that no diff would rather keep other lines.
  const own = Array.from({ length: 25 }, (_, at) => `own-${at}\n`).join('')
  await fc.assert(
    fc.property(lines, lines, lines, lines, (above, below, newAbove, newBelow) => {
      const editor = open(`${above}${own}c: 3\n${own}${below}`)
      editor.select(`${above}${own}c: 3`.length)
      editor.show(`${newAbove}${own}c: 3\n${own}${newBelow}`)
      editor.type('0')
      assert.equal(editor.text(), `${newAbove}${own}c: 30\n${own}${newBelow}`)
    }),
    SEEDED,
  )
})

test('a paste keeps its line endings, unless the text had others', () => {
  const script = open('a\nb')
  script.select(0, 3)
  script.type('c\r\nd', { isPaste: true })
  assert.equal(script.text(), 'c\nd')
  const editor = open('old')
  editor.select(0, 3)
  editor.type('a\r\nb', { isPaste: true })
  editor.type('\nc')
  assert.equal(editor.text(), 'a\r\nb\r\nc')
  editor.type('\nd', { isPaste: true })
  assert.equal(editor.text(), 'a\r\nb\r\nc\r\nd')
})

test('the first line break gets the chosen ending', () => {
  const editor = open('', firstEnding.of('\r\n'))
  editor.type('a\n')
  assert.equal(editor.text(), 'a\r\n')
})
