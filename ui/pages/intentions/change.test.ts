/** Tests that a change touches only its own source, and only the version that the user saw. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { ApiError, type ConfigEntries } from '../../../src/api/index.ts'
import { commit, type IntentionsEntry, plan } from './change.ts'
import type { Pair, Rule } from './model.ts'

const ALLOW: Rule = { Action: 'allow' }
const DENY: Rule = { Action: 'deny' }
const L7: Rule = { Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/v1', Methods: ['GET'] } }] }
const API: Pair = { source: 'api', peer: '', group: '', destination: 'web' }
const LOCAL = { Name: 'api', ...ALLOW }
const IMPORTED = { Name: 'api', Peer: 'west', ...DENY }
const GROUPED = { Name: 'api', SamenessGroup: 'eu', ...DENY }

const entryOf = (Sources: IntentionsEntry['Sources'], fields = {}): IntentionsEntry => ({
  Kind: 'service-intentions',
  Name: 'web',
  ModifyIndex: 5,
  Sources,
  ...fields,
})
const put = (entry: IntentionsEntry) => ({ kind: 'put', entry })

suite('plan', () => {
  test('tells sources of one name apart by peer and sameness group', () => {
    const entry = entryOf([LOCAL, IMPORTED, GROUPED])
    const without = (pair: Partial<Pair>, seen: Rule) =>
      plan(entry, { pair: { ...API, ...pair }, seen, next: undefined })
    assert.deepEqual(without({ peer: 'west' }, DENY), put(entryOf([LOCAL, GROUPED])))
    assert.deepEqual(without({ group: 'eu' }, DENY), put(entryOf([LOCAL, IMPORTED])))
    assert.deepEqual(without({}, ALLOW), put(entryOf([IMPORTED, GROUPED])))
    assert.deepEqual(
      plan(entryOf([LOCAL]), { pair: { ...API, peer: 'west' }, seen: undefined, next: DENY }),
      put(entryOf([LOCAL, IMPORTED])),
    )
  })

  test('keeps the fields of the entry and the source that the form does not edit', () => {
    const fields = { JWT: { Providers: [{ Name: 'okta' }] }, Meta: { owner: 'me' }, Later: 1 }
    const kept = { Name: 'api', LegacyID: 'id', LegacyMeta: { a: 'b' }, Later: 2 }
    const seen = { ...ALLOW, Description: 'old' }
    assert.deepEqual(
      plan(entryOf([{ ...kept, ...seen }], fields), { pair: API, seen, next: L7 }),
      put(entryOf([{ ...kept, ...L7 }], fields)),
    )
  })

  test('refuses to create a pair that exists, and to change or delete one that has changed', () => {
    const entry = entryOf([{ Name: 'api', ...L7 }])
    for (const [seen, next] of [
      [undefined, ALLOW],
      [ALLOW, DENY],
      [ALLOW, undefined],
    ])
      assert.deepEqual(plan(entry, { pair: API, seen, next }), { kind: 'conflict', current: L7 })
    assert.deepEqual(plan(undefined, { pair: API, seen: ALLOW, next: DENY }), { kind: 'conflict', current: undefined })
    assert.deepEqual(plan(entryOf([IMPORTED]), { pair: API, seen: ALLOW, next: undefined }), { kind: 'done' })
  })

  test('refuses names that differ from stored ones only in case', () => {
    for (const pair of [{ source: 'API' }, { destination: 'Web' }]) {
      const planned = plan(entryOf([LOCAL]), { pair: { ...API, ...pair }, seen: undefined, next: DENY })
      assert.deepEqual(planned, { kind: 'spelling', stored: API })
    }
  })

  test("deletes the entry with its last source, but the entry's own settings only by consent", () => {
    const change = { pair: API, seen: ALLOW, next: undefined }
    assert.deepEqual(plan(entryOf([LOCAL]), change), { kind: 'delete' })
    const entry = entryOf([LOCAL], { JWT: { Providers: [{ Name: 'okta' }] } })
    assert.deepEqual(plan(entry, change), { kind: 'entry-fields', fields: ['JWT'] })
    assert.deepEqual(plan(entry, change, ['JWT']), { kind: 'delete' })
  })
})

suite('commit', () => {
  /** One entry with check-and-set. Each of `concurrent` replaces its sources between a read and the next write. */
  function store(initial: IntentionsEntry | undefined, ...concurrent: IntentionsEntry['Sources'][]) {
    const state = { entry: initial }
    const write = (next: IntentionsEntry | undefined, cas: unknown) => {
      const index = state.entry?.ModifyIndex ?? 0
      if (concurrent.length > 0) state.entry = entryOf(concurrent.shift(), { ModifyIndex: index + 1 })
      if (cas !== (state.entry?.ModifyIndex ?? 0)) return false
      state.entry = next
      return true
    }
    const config = {
      get: async () => (state.entry ? { value: state.entry } : Promise.reject(new ApiError(404, ''))),
      set: async (entry: IntentionsEntry, { cas }: { cas?: number }) => write(entry, cas),
      delete: async (_kind: string, _name: string, { cas }: { cas?: number }) => write(undefined, cas),
    }
    return { state, config: config as unknown as ConfigEntries }
  }

  test('merges a concurrent change of another source', async () => {
    for (const [initial, seen, next, expected] of [
      [entryOf([LOCAL]), ALLOW, DENY, [{ Name: 'api', ...DENY }, IMPORTED]],
      [entryOf([LOCAL]), ALLOW, undefined, [IMPORTED]],
      [undefined, undefined, ALLOW, [IMPORTED, LOCAL]],
    ] as const) {
      const { state, config } = store(initial, [...(initial?.Sources ?? []), IMPORTED])
      assert.equal(await commit(config, { pair: API, seen, next }), undefined)
      assert.deepEqual(state.entry?.Sources, expected)
    }
  })

  test('stops at a concurrent change of the same source', async () => {
    const { state, config } = store(entryOf([LOCAL]), [{ Name: 'api', ...DENY }])
    assert.deepEqual(await commit(config, { pair: API, seen: ALLOW, next: L7 }), { kind: 'conflict', current: DENY })
    assert.deepEqual(state.entry?.Sources, [{ Name: 'api', ...DENY }])
  })

  test("explains why Consul's servers refuse an entry with legacy metadata", async () => {
    const refusal = new ApiError(500, 'Sources[0].LegacyMeta must be omitted')
    const config = { ...store(entryOf([LOCAL])).config, set: () => Promise.reject(refusal) }
    await assert.rejects(commit(config, { pair: API, seen: ALLOW, next: DENY }), /change it by its ID/)
  })

  test('gives up on an entry that keeps changing', async () => {
    const { config } = store(entryOf([LOCAL]), ...Array.from({ length: 9 }, () => [LOCAL]))
    await assert.rejects(commit(config, { pair: API, seen: ALLOW, next: DENY }), /keep changing/)
  })
})
