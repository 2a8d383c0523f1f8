import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tokenWith } from '../../../test/support/authorizers.ts'
import { drain } from '../../base/slices.ts'
import { MANAGEMENT_RULES } from '../../model/acl/policies.ts'
import { makeAuthorizer, Permissions } from './permissions.ts'
import { hasRoleRules, parseRules, validateNewRules } from './rules.ts'

const PAY = 'role_prefix "pay-" { policy = "write" }\n'
const mayHandOut = (rules: string, role: string) => tokenWith(rules).allowed('role', 'write', role)

test('the rule for all ACLs decides before those for roles', () => {
  assert.equal(tokenWith(MANAGEMENT_RULES).all, true)
  assert.equal(mayHandOut('acl = "write"\nrole "a" { policy = "deny" }', 'a'), true)
  assert.equal(mayHandOut(`acl = "deny"\n${PAY}`, 'pay-app'), false)
  assert.deepEqual(
    [mayHandOut(`acl = "read"\n${PAY}`, 'pay-app'), mayHandOut(`acl = "read"\n${PAY}`, 'shop')],
    [true, false],
  )
})

test('neither default allow nor a rule for all roles gives access to ACLs', () => {
  const permissive = (rules: string) => makeAuthorizer(new Permissions(parseRules(rules)), 'allow', 'a')
  for (const access of ['read', 'write', 'read-any', 'write-any'] as const)
    assert.equal(permissive('').allowed('role', access, 'a'), false, access)
  const all = permissive('role_prefix "" { policy = "write" }')
  assert.deepEqual([all.all, all.allowed('acl', 'read', '')], [false, false])
})

test('an exception covers the other spellings of a role', () => {
  assert.equal(mayHandOut(`${PAY}role "pay-admin" { policy = "read" }`, 'pay-Admin'), false)
})

test('of two rules for the same roles, the longer lifetime counts, in any order', () => {
  const limited = (ttl: string) => `role "a" { policy = "write" max_token_ttl = "${ttl}" }\n`
  const limit = (...rules: string[]) =>
    new Permissions(parseRules(rules.join(''))).rule('role', 'write', 'a')?.tokenTtlMax
  assert.deepEqual([limit(limited('1m'), limited('2m')), limit(limited('2m'), limited('1m'))], [120e9, 120e9])
  assert.equal(limit(limited('1m'), limited('')), undefined)
})

test('a malformed rule for roles is refused when it is new, and grants nothing when it is stored', () => {
  const malformed = [
    'role = "admin"',
    'role "a" { policy = "all" }',
    'role "a" { policy = "write" max_token_ttl = "90d" }',
    'role "a" { policy = "write" max_token_ttl = "1s" }',
    'role "a" { policy = "write" max_token_ttl = 3600 }',
  ]
  for (const rule of malformed) {
    const rules = `${rule}\n${PAY}operator = "read"`
    assert.throws(() => drain(validateNewRules(rules)), /role/, rule)
    assert.deepEqual(parseRules(rules), parseRules('operator = "read"'), rule)
  }
  assert.throws(
    () => drain(validateNewRules('role "a" { policy = "write" max_ttl = "1h" }')),
    /unknown field "max_ttl"/,
  )
})

test('only a rule counts as a use of the feature', () => {
  assert.deepEqual([PAY, 'key "role" { policy = "read" }', 'role {'].map(hasRoleRules), [true, false, false])
})
