/** Tests that the form loses nothing of an intention, and accepts only what the servers do. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IntentionPermission } from '../../../src/api/index.ts'
import { completeEntry } from '../../../src/model/config-entries/config-entry.ts'
import { configEntryError, normalizedEntry } from '../../../src/model/config-entries/rules.ts'
import fc from '../../../test/support/fast-check.ts'
import {
  type Draft,
  draftOf,
  HEADER_MATCHES,
  METHODS,
  moved,
  NEW_HEADER,
  newPermission,
  PATH_MATCHES,
  problemsOf,
  ruleOfDraft,
} from './draft.ts'

const PAIR = { source: 'api', peer: '', group: '', destination: 'web' }

test('a rule passes through the form unchanged, with its JWT and unknown fields', () => {
  const Permissions = [
    {
      Action: 'deny',
      HTTP: {
        PathRegex: '/v[12]/.*',
        Header: [
          { Name: 'x-debug', Present: true, Invert: true },
          { Name: 'x-team', Suffix: '-ops', IgnoreCase: true },
        ],
        Methods: ['PUT', 'GET'],
        Later: 1,
      },
      JWT: { Providers: [{ Name: 'okta', VerifyClaims: [{ Path: ['role'], Value: 'admin' }] }] },
      Later: 2,
    },
    { Action: 'allow', HTTP: { Methods: ['GET'] } },
  ] as IntentionPermission[]
  const rule = { Permissions, Description: 'why' }
  const draft = draftOf(rule)
  assert.deepEqual(ruleOfDraft(draft), rule)
  const reordered = ruleOfDraft({ ...draft, permissions: moved(draft.permissions, 0, 1) })
  assert.deepEqual(reordered.Permissions, Permissions.toReversed())
  assert.deepEqual(ruleOfDraft({ ...draft, access: 'deny' }), { Action: 'deny', Description: 'why' })
})

test('a new intention has no default action', () => {
  assert.deepEqual(problemsOf(PAIR, draftOf(undefined)), { access: 'chooseAccess' })
})

test('an empty path is refused, since the servers would read it as any path', () => {
  const permissions = [{ ...newPermission([]), methods: ['GET'] }]
  assert.deepEqual(problemsOf(PAIR, { access: 'app-aware', permissions, description: '' }), { '0.path': 'required' })
})

test('the form accepts a draft if and only if the servers accept it', async () => {
  const header = fc.record({
    name: fc.constantFrom('', 'x-a', 'x-b', 'x-c'),
    match: fc.constantFrom(...HEADER_MATCHES),
    value: fc.constantFrom('', 'a', 'b', 'c'),
    invert: fc.boolean(),
  })
  const permission = fc.record({
    action: fc.constantFrom('allow', 'deny'),
    pathMatch: fc.constantFrom('', ...PATH_MATCHES),
    path: fc.constantFrom('/', '/a', '/b', 'a'),
    methods: fc.subarray([...METHODS], { maxLength: 1 }),
    headers: fc.array(
      header.map((each) => ({ ...NEW_HEADER, ...each })),
      { maxLength: 1 },
    ),
  })
  const name = fc.constantFrom('api', 'web', 'db', 'a b', '*', '', 'a*')
  const drafts: fc.Arbitrary<Draft> = fc.record({
    access: fc.constantFrom('allow', 'app-aware', 'app-aware'),
    permissions: fc
      .array(permission, { maxLength: 2 })
      .map((all) => all.map((each, key) => ({ ...newPermission([]), ...each, key }))),
    description: fc.constantFrom('', 'x'.repeat(512), '', 'é'.repeat(257)),
  })
  await fc.assert(
    fc.property(name, name, fc.constantFrom('', 'west', '', '*'), drafts, (source, destination, peer, draft) => {
      const Sources = [{ Name: source, Peer: peer, ...ruleOfDraft(draft) }]
      const error = configEntryError(
        normalizedEntry(completeEntry({ Kind: 'service-intentions', Name: destination, Sources })),
      )
      const problems = Object.values(problemsOf({ ...PAIR, source, destination, peer }, draft))
      assert.equal(problems.length === 0, error === undefined, `${problems} / ${error}`)
    }),
    { seed: 36, numRuns: 2000 },
  )
})
