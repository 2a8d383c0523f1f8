/** The save mechanism against a store with check-and-set, whose responses the tests delay and lose. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ApiError } from '../../src/api/index.ts'
import fc from '../../test/support/fast-check.ts'
import { Controller, isUnclear, type Subject } from './controller.ts'
import { conflictIn, isDirty, valueIn } from './state.ts'

interface Row {
  text: string
  CreateIndex: number
  ModifyIndex: number
}

function setUp(initial: string | null, overrides: Partial<Subject<Row, string>> = {}) {
  let index = 0
  const store = {
    row: null as Row | null,
    writes: [] as { text: string; replaced: string | undefined }[],
    /** Runs between the write and its response. */
    afterWrite: (): unknown => undefined,
    beforeWrite: (): unknown => undefined,
    afterRead: (): unknown => undefined,
    put(text: string) {
      store.row = { text, CreateIndex: store.row?.CreateIndex ?? index + 1, ModifyIndex: ++index }
    },
  }
  if (initial !== null) store.put(initial)
  const events: string[] = []
  const subject: Subject<Row, string> = {
    draftOf: (row) => row?.text ?? '',
    textOf: (text) => text,
    async read() {
      const { row } = store
      await store.afterRead()
      return row
    },
    async write(text, base) {
      await store.beforeWrite()
      if (!subject.unconditional && store.row?.ModifyIndex !== base?.ModifyIndex) return false
      store.writes.push({ text, replaced: store.row?.text })
      store.put(text)
      await store.afterWrite()
      return true
    },
    async remove(base) {
      if (!subject.unconditional && store.row?.ModifyIndex !== base.ModifyIndex) return false
      store.row = null
      await store.afterWrite()
      return true
    },
    onSaved: () => events.push('saved'),
    onRemoved: () => events.push('removed'),
    ...overrides,
  }
  const editor = new Controller(subject, () => {})
  const view = () => ({
    value: valueIn(subject, editor.state),
    dirty: isDirty(subject, editor.state),
    conflict: conflictIn(subject, editor.state)?.kind,
    saved: editor.state.isSaved,
  })
  return { store, editor, view, events }
}

async function editing(initial: string | null, draft: string, overrides?: Partial<Subject<Row, string>>) {
  const all = setUp(initial, overrides)
  await all.editor.refresh()
  all.editor.edit(draft)
  return all
}

const lose = () => Promise.reject(new TypeError('Failed to fetch'))
const SAVED = { dirty: false, conflict: undefined, saved: true }

for (const unconditional of [false, true]) {
  suite(unconditional ? 'without conditions in the API' : 'with check-and-set', () => {
    for (const isSeen of [true, false]) {
      test(`a change that the editor has ${isSeen ? '' : 'not '}seen is not overwritten`, async () => {
        const { store, editor, view } = await editing('a', 'mine', { unconditional })
        store.put('theirs')
        if (isSeen) await editor.refresh()
        assert.equal(await editor.save(), false)
        assert.deepEqual(conflictIn(editor.subject, editor.state), {
          kind: 'changed',
          opened: 'a',
          theirs: 'theirs',
          mine: 'mine',
        })
        assert.deepEqual(store.writes, [])
        editor.rebase('mine')
        store.put('third')
        assert.equal(await editor.save(), false)
        editor.rebase('mine')
        assert.equal(await editor.save(), true)
        assert.deepEqual(view(), { value: 'mine', ...SAVED })
      })
    }

    test('a deleted object is created again only on request', async () => {
      const { store, editor, view } = await editing('a', 'mine', { unconditional })
      store.row = null
      await editor.save()
      assert.deepEqual([view().conflict, view().value, store.writes], ['deleted', 'mine', []])
      editor.rebase('mine')
      assert.equal(await editor.save(), true)
    })

    test('a new object never overwrites one, even if its form is untouched', async () => {
      const { store, editor, view } = setUp('existing', { isNew: true, unconditional })
      assert.equal(await editor.save(), false)
      assert.equal(view().conflict, 'created')
      editor.rebase('mine')
      assert.equal(await editor.save(), false)
      editor.edit('other')
      assert.equal(view().conflict, undefined)
      assert.equal(await editor.save(), false)
      assert.deepEqual(store.writes, [])
    })

    test('a deletion applies only to the version that was shown', async () => {
      const { store, editor, events } = await editing('a', 'mine', { unconditional })
      const shown = editor.state.base!
      store.put('theirs')
      assert.equal(await editor.remove(shown), false)
      assert.deepEqual([editor.state.failure, store.row?.text], [{ kind: 'not-deleted' }, 'theirs'])
      store.afterWrite = lose
      assert.equal(await editor.remove(store.row!), true)
      assert.deepEqual([events, editor.state.draft], [['removed'], undefined])
    })
  })
}

test('without edits the editor follows the stored object', async () => {
  const { store, editor, view } = await editing('a', 'a')
  store.put('b')
  await editor.refresh()
  assert.deepEqual(view(), { value: 'b', dirty: false, conflict: undefined, saved: false })
})

test('an object that was deleted and created again conflicts, even with the same content', async () => {
  const { store, editor, view } = await editing('a', 'mine')
  store.row = null
  store.put('a')
  await editor.save()
  assert.equal(view().conflict, 'recreated')
  editor.discard()
  assert.equal(view().value, 'a')
})

test('a write that changes nothing visible is no conflict, but retries are bounded', async () => {
  const { store, editor } = await editing('a', 'mine')
  store.beforeWrite = () => store.put('a')
  assert.equal(await editor.save(), false)
  assert.deepEqual(editor.state.failure, { kind: 'refused' })
  store.beforeWrite = () => {}
  store.put('a')
  assert.equal(await editor.save(), true)
})

test('a double submit writes once', async () => {
  const { store, editor, events } = await editing('a', 'mine')
  assert.deepEqual(await Promise.all([editor.save(), editor.save()]), [true, false])
  assert.deepEqual([store.writes.length, events], [1, ['saved']])
})

test('edits during a save are kept, and based on the saved version', async () => {
  const { store, editor, view } = await editing('a', 'first')
  store.afterWrite = () => editor.edit('a')
  await editor.save()
  assert.deepEqual(view(), { value: 'a', dirty: true, conflict: undefined, saved: false })
  assert.equal(await editor.save(), true)
  assert.equal(store.row?.text, 'a')
})

test('edits during a save conflict with a write that follows it', async () => {
  const { store, editor, view } = await editing('a', 'first')
  store.afterWrite = () => [editor.edit('second'), store.put('theirs')]
  await editor.save()
  assert.deepEqual([view().value, view().conflict], ['second', 'changed'])
})

test('a save whose response is lost counts as saved once it is read back', async () => {
  const { store, editor, view } = await editing('a', 'mine')
  store.afterWrite = lose
  assert.equal(await editor.save(), true)
  assert.deepEqual(view(), { value: 'mine', ...SAVED })

  editor.edit('offline')
  store.afterRead = lose
  assert.equal(await editor.save(), false)
  assert.equal(editor.state.failure?.kind === 'error' && editor.state.failure.isUncertain, true)
  editor.edit('typed on')
  store.afterRead = () => {}
  await editor.refresh()
  assert.deepEqual(view(), { value: 'typed on', dirty: true, conflict: undefined, saved: false })
  assert.equal(editor.state.base?.text, 'offline')
})

test('repeating a save whose response was lost is no conflict', async () => {
  const { store, editor, view } = await editing('a', 'mine')
  Object.assign(store, { afterWrite: lose, afterRead: lose })
  await editor.save()
  store.afterRead = () => {}
  assert.equal(await editor.save(), true)
  assert.deepEqual([view(), store.writes.length], [{ value: 'mine', ...SAVED }, 1])
})

test('a validation error, which has the status 500, is not reported as a write that may have been applied', async () => {
  for (const [status, body, isUncertain] of [
    [500, "rpc error making call: Sources[0].Action must be set to 'allow' or 'deny'", false],
    [500, 'rpc error making call: Bad ConnectTimeout: must be >= 0', false],
    [500, 'Must provide a Service name to query', false],
    [500, 'No cluster leader', false],
    [500, 'rpc error making call: leadership lost while committing log', true],
    [500, 'raft apply failed: raft is already shutdown', true],
    [500, 'rpc error making call: EOF', true],
    [500, 'rpc error making call: i/o deadline reached', true],
    [500, 'rpc error making call: read ECONNRESET', true],
    [500, '', true],
    [504, 'upstream error', true],
  ] as const)
    assert.equal(isUnclear(new ApiError(status, body)), isUncertain, body)
  assert.equal(isUnclear(new TypeError('Failed to fetch')), true)
})

test('a rejected write keeps the draft', async () => {
  const { store, editor, view, events } = await editing('a', 'mine')
  const error = new ApiError(403, 'Permission denied')
  store.beforeWrite = () => Promise.reject(error)
  assert.equal(await editor.save(), false)
  assert.deepEqual(
    [editor.state.failure, view().value, events],
    [{ kind: 'error', error, isUncertain: false }, 'mine', []],
  )
})

test('a draft is withheld from a token that is refused or finds nothing, and returns for one that reads', async () => {
  const { store, editor, view } = await editing('a', 'mine')
  const { row } = store
  const withheld = { value: undefined, dirty: true, conflict: undefined, saved: false }
  store.afterRead = () => Promise.reject(new ApiError(403, 'ACL not found'))
  await editor.refresh()
  assert.deepEqual(view(), withheld)
  Object.assign(store, { row: null, afterRead() {} })
  editor.tokenChanged()
  await editor.refresh()
  assert.deepEqual([view(), await editor.save(), store.writes], [withheld, false, []])
  store.row = row
  store.put('theirs')
  await editor.refresh()
  assert.deepEqual([view().value, view().conflict], ['mine', 'changed'])
})

test("the response to the previous token's write is withheld", async () => {
  const { store, editor, view } = await editing('a', 'mine')
  store.afterRead = () => Promise.reject(new ApiError(403, 'Permission denied'))
  store.afterWrite = () => editor.tokenChanged()
  await editor.save()
  assert.equal(view().value, undefined)
})

test('a new token does not see the object with which a new one has collided', async () => {
  const { editor, view } = await editing('secret', 'mine', { isNew: true })
  await editor.save()
  assert.equal(view().conflict, 'created')
  editor.tokenChanged()
  assert.deepEqual([view().value, view().conflict, editor.state.latest], ['mine', undefined, null])
})

test('a new token keeps a draft, and drops what the previous token has read', async () => {
  const { store, editor, view } = await editing('a', 'mine')
  editor.tokenChanged()
  assert.equal(view().value, undefined)
  await editor.refresh()
  assert.equal(view().value, 'mine')
  editor.discard()
  store.afterRead = () => {
    store.afterRead = () => Promise.reject(new ApiError(403, 'Permission denied'))
    editor.tokenChanged()
  }
  await editor.refresh()
  await editor.refresh()
  assert.equal(view().value, undefined)
})

test('a save that ends after the editor was closed does not navigate', async () => {
  const { store, editor, events } = await editing('a', 'mine')
  store.afterWrite = () => editor.close()
  await editor.save()
  assert.deepEqual([store.row?.text, events], ['mine', []])
})

test('in any interleaving, no write replaces a value that the user has not seen, and no edit is lost', async () => {
  const action = fc.constantFrom('type', 'save', 'put', 'delete', 'refresh', 'lose', 'keep', 'tick', 'tick')
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 40, size: 'max' }), async (actions) => {
      const { store, editor, view } = await editing('a', 'a')
      const seen = new Set<string | undefined>(['a', undefined])
      const tick = () => new Promise(setImmediate)
      Object.assign(store, { beforeWrite: tick, afterRead: tick, afterWrite: tick })
      let typed: string | undefined
      const saves: Promise<boolean>[] = []
      for (const [n, each] of actions.entries()) {
        if (each === 'type') {
          typed = `mine ${n}`
          seen.add(view().value).add(typed)
          editor.edit(typed)
        } else if (each === 'save') {
          seen.add(view().value)
          saves.push(editor.save())
        } else if (each === 'put') store.put(`theirs ${n}`)
        else if (each === 'delete') store.row = null
        else if (each === 'refresh') void editor.refresh()
        else if (each === 'lose') store.afterWrite = store.afterWrite === lose ? tick : lose
        else if (each === 'tick') await tick()
        else if (view().conflict !== undefined) {
          seen.add(editor.state.latest?.text)
          editor.rebase(view().value!)
        }
      }
      await Promise.all(saves)
      await editor.refresh()
      for (const { replaced } of store.writes) assert.ok(seen.has(replaced), `${replaced} was overwritten`)
      assert.ok(typed === undefined || view().value === typed || store.writes.some(({ text }) => text === typed))
    }),
    { seed: 1, numRuns: 1000 },
  )
})

test('resolving a conflict does not overwrite a change that arrived during the confirmation', async () => {
  const { store, editor, view } = await editing('opened', 'mine')
  store.put('seen')
  await editor.refresh()
  const seen = editor.state.latest
  store.put('unseen')
  await editor.refresh()
  editor.rebase('mine', seen)
  assert.equal(await editor.save(), false)
  assert.deepEqual([view().conflict, store.writes], ['changed', []])
})
