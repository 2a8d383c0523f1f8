import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { check, type DocumentKind, draftOf, HIDDEN, removesGrants, requestOf, versionOf } from './documents.ts'
import * as policy from './policy-draft.ts'

const TOKEN = {
  AccessorID: 'accessor',
  SecretID: 'the-secret',
  Description: 'ops',
  Local: true,
  Policies: [{ ID: 'id-1', Name: 'global-management' }],
  TemplatedPolicies: [{ TemplateID: 'id-2', TemplateName: 'builtin/dns', Later: 1 }],
  ExpirationTime: '2030-01-01T00:00:00Z',
  CreateTime: '2020-01-01T00:00:00Z',
  Hash: 'h',
  CreateIndex: 1,
  ModifyIndex: 2,
  Unknown: { a: 1 },
}
const METHOD = { Name: 'sso', Type: 'oidc', Config: { oidcclientsecret: 'the-secret', OIDCClientID: 'id' } }

const edited = (kind: DocumentKind, stored: object, changes: object) =>
  JSON.stringify({ ...JSON.parse(draftOf(kind, stored)), ...changes })

test('a draft has no secret and no ID', () => {
  assert.doesNotMatch(draftOf('tokens', TOKEN) + draftOf('auth-methods', METHOD), /the-secret|id-\d|accessor/)
})

test("a draft has one spelling of a template's variable, and so can be saved", () => {
  const saved = (kind: DocumentKind, stored: object) => requestOf(kind, draftOf(kind, stored), stored)
  for (const variables of [{ name: 'web', Name: 'web' }, { name: 'web' }, { Name: 'web' }]) {
    const TemplateName = 'builtin/service'
    for (const kind of ['tokens', 'roles'] as const) {
      const { TemplatedPolicies } = saved(kind, { TemplatedPolicies: [{ TemplateName, TemplateVariables: variables }] })
      assert.deepEqual(TemplatedPolicies, [{ TemplateName, TemplateVariables: { Name: 'web' } }])
    }
    assert.deepEqual(saved('binding-rules', { AuthMethod: 'sso', BindVars: variables }).BindVars, { Name: 'web' })
  }
})

test('a changed name replaces the link, and an unchanged one keeps its ID', () => {
  const text = draftOf('tokens', TOKEN)
  assert.deepEqual(requestOf('tokens', text, TOKEN).Policies, [{ ID: 'id-1' }])
  assert.deepEqual(requestOf('tokens', text.replace('global-management', 'web'), TOKEN).Policies, [{ Name: 'web' }])
})

test('unknown fields are sent back, at any depth', () => {
  const { Unknown, TemplatedPolicies } = requestOf('tokens', edited('tokens', TOKEN, { Description: 'x' }), TOKEN)
  assert.deepEqual([Unknown, TemplatedPolicies], [{ a: 1 }, [{ TemplateName: 'builtin/dns', Later: 1 }]])
})

test('refuses what the servers would ignore, or prefer to what is shown', () => {
  for (const [changes, kind] of [
    [{ Policies: [{ ID: 'id-1', Name: 'web' }] }, 'link'],
    [{ policies: [{ ID: 'id-1' }] }, 'spelling'],
    [{ 'Policie\u017f': [{ ID: 'id-1' }] }, 'spelling'],
    [{ TemplatedPolicies: [{ TemplateName: 'builtin/dns', templateid: 'id-2' }] }, 'shape'],
    [{ ServiceIdentities: [{ ServiceName: 'web', servicename: 'db' }] }, 'shape'],
    [{ ModifyIndex: 2 }, 'managed'],
    [{ ExpirationTime: undefined }, 'immutable'],
  ] as const) {
    assert.equal(check('tokens', edited('tokens', TOKEN, changes), TOKEN).problem?.kind, kind, JSON.stringify(changes))
  }
})

test("an auth method's hidden secret is kept, replaced or removed, and never stored as the placeholder", () => {
  const configOf = (Config: object) =>
    requestOf('auth-methods', edited('auth-methods', METHOD, { Config }), METHOD).Config
  assert.deepEqual(requestOf('auth-methods', draftOf('auth-methods', METHOD), METHOD).Config, METHOD.Config)
  assert.deepEqual(configOf({ oidcclientsecret: 'new' }), { oidcclientsecret: 'new' })
  assert.deepEqual(configOf({}), {})
  assert.throws(() => configOf({ ServiceAccountJWT: HIDDEN }), /secret/)
  assert.equal(check('auth-methods', draftOf('auth-methods', METHOD), null).problem?.kind, 'secret')
})

test('a renamed policy is another version of its token', () => {
  assert.notEqual(versionOf(TOKEN), versionOf({ ...TOKEN, Policies: [{ ID: 'id-1', Name: 'renamed' }] }))
})

test('only a removed or changed grant can lock out', () => {
  const before = { Policies: ['a'], ServiceIdentities: [{ ServiceName: 'web' }] }
  assert.equal(removesGrants(before, { ...before, Description: 'x', Policies: ['b', 'a'] }), false)
  assert.equal(removesGrants(before, { ...before, Policies: ['b'] }), true)
  assert.equal(
    removesGrants(before, { ...before, ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['x'] }] }),
    true,
  )
})

test('random documents are refused with a reason, or have links that are names', () => {
  const random = seededRandom(1)
  const pick = <T>(values: readonly T[]) => values[Math.floor(random.float() * values.length)]!
  const keys = [
    'Policies',
    'Roles',
    'ServiceIdentities',
    'ServiceName',
    'Config',
    'Name',
    'ID',
    '__proto__',
    'toString',
  ]
  const value = (depth: number): unknown =>
    pick<() => unknown>([
      () => pick([null, 1, true, 'a', HIDDEN]),
      () => (depth > 2 ? [] : [value(depth + 1)]),
      () => (depth > 2 ? {} : object(depth + 1)),
    ])()
  const object = (depth: number) => Object.fromEntries([[pick(keys), value(depth)]])
  let accepted = 0
  for (let round = 0; round < 5000; round++) {
    const kind = pick(['tokens', 'roles', 'auth-methods', 'binding-rules'] as const)
    const { document, problem } = check(kind, JSON.stringify(object(0)), null)
    if (problem !== undefined || kind !== 'tokens') continue
    accepted += 1
    for (const name of (document!.Policies ?? []) as unknown[]) assert.equal(typeof name, 'string')
  }
  assert.ok(accepted > 100)
})

test("a policy's text keeps any name, description and rules", () => {
  const random = seededRandom(2)
  const parts = ['\n', '\r\n', '"', 'Name: ', '\\', '键', ' ', 'a']
  const text = () => Array.from({ length: 5 }, () => parts[Math.floor(random.float() * parts.length)]).join('')
  for (let round = 0; round < 500; round++) {
    const draft = { Name: text(), Description: text(), Datacenters: [text()], Rules: text() }
    assert.deepEqual(policy.fromText(policy.textOf(draft)), draft)
  }
  assert.throws(() => policy.fromText('Name: "a"\nName: "b"\n'), SyntaxError)
})
