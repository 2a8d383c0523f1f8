/**
 * Tests claim validation, claim mapping and binding rules. test/interop/acl/login.test.ts compares them with Consul.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { drain } from '../../base/slices.ts'
import type { AclBindingRule } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { IDENTITY_NAME, ROLE_NAME } from '../acl/names.ts'
import { bindingRuleError, bindingsFor, matchingRules } from './bindings.ts'
import { claimsError, claimsFrom, registeredOf } from './claims.ts'
import { configOf, type TokenConfig } from './config.ts'
import { blankIdentity, identityOfClaims } from './identity.ts'

function configured(Config: Record<string, unknown>, Type = 'jwt'): TokenConfig {
  const config = configOf({ Type, Config: { JWTValidationPubKeys: ['x'], ...Config } })
  assert.ok(typeof config !== 'string' && (config.type === 'jwt' || config.type === 'oidc'), String(config))
  return config
}

const rule = (BindType: string, BindName: string, Selector = ''): AclBindingRule => ({
  ID: 'id',
  Description: '',
  AuthMethod: 'm',
  Selector,
  BindType,
  BindName,
  CreateIndex: 1,
  ModifyIndex: 1,
})

suite('JWT validity period', () => {
  const NANOS = 1e9
  const isValid = (jwtClaims: Record<string, unknown>, now: number, config: Record<string, unknown> = {}) =>
    claimsError(registeredOf(jwtClaims), configured(config), now) === undefined

  test('allows a clock skew of one minute, or the configured one', () => {
    assert.deepEqual(
      [1059, 1060, 1061].map((now) => isValid({ exp: 1000 }, now)),
      [true, true, false],
    )
    assert.equal(isValid({ exp: 1000 }, 1001, { ClockSkewLeeway: -1 }), false)
    assert.equal(isValid({ exp: 1000 }, 1009, { ClockSkewLeeway: 10 * NANOS }), true)
    assert.deepEqual([isValid({ nbf: 1000 }, 939), isValid({ nbf: 1000 }, 940)], [false, true])
  })

  test('a JWT without exp still expires', () => {
    assert.deepEqual([isValid({ iat: 1000 }, 1210), isValid({ iat: 1000 }, 1211)], [true, false])
    assert.deepEqual([isValid({ iat: 1000 }, 1061, { ExpirationLeeway: -1 })], [false])
    assert.equal(isValid({ iat: 1000 }, 1111, { ExpirationLeeway: 50 * NANOS }), false)
    assert.equal(isValid({}, 1000), false)
  })

  test('is one contiguous, finite interval', async () => {
    const time = fc.option(fc.integer({ min: 1, max: 2000 }), { nil: undefined })
    await fc.assert(
      fc.property(time, time, time, (exp, nbf, iat) => {
        const good = Array.from({ length: 2500 }, (_, now) => now).filter((now) => isValid({ exp, nbf, iat }, now))
        assert.equal(good.length, good.length && good.at(-1)! - good[0]! + 1)
        assert.ok(good.at(-1) !== 2499)
      }),
      { numRuns: 30 },
    )
  })
})

suite('claim mapping', () => {
  test('finds claims by name or JSON pointer and converts them to strings', () => {
    const config = configured({
      ClaimMappings: { a: 'a', '/b/c~1d': 'deep', n: 'n', none: 'none', '/list/1': 'second', '/list/length': 'length' },
      ListClaimMappings: { list: 'list', a: 'one' },
    })
    const jwtClaims = { a: 'x', b: { 'c/d': true }, n: 2.9, list: ['p', '', 3], none: null }
    assert.deepEqual(claimsFrom(jwtClaims, config), {
      values: { a: 'x', deep: 'true', n: '2', second: '' },
      lists: { list: ['p', '3'], one: ['x'] },
    })
  })

  test('a missing claim is absent for selectors and empty in bind names', () => {
    const config = configured({ ClaimMappings: { s: 's' }, ListClaimMappings: { g: 'g' } })
    const bound = (selector: string, payload: Record<string, unknown>) => {
      const identity = identityOfClaims(config, claimsFrom(payload, config))
      const rules = [rule('service', 'x\x24{value.s}', selector)]
      return bindingsFor(drain(matchingRules(rules, identity)), identity, 'dc1', () => undefined).ServiceIdentities.map(
        (each) => each.ServiceName,
      )
    }
    for (const selector of ['"s" in value', '"g" in list', 'value.s == ""', 'value is not empty']) {
      assert.deepEqual(bound(selector, {}), [], selector)
      assert.deepEqual(bound(selector, { s: null, g: null }), [], selector)
      assert.deepEqual(bound(selector, { s: '', g: [] }), ['x'], selector)
    }
    for (const selector of ['"s" not in value', '"g" not in list', 'value.s != ""', 'list.g is empty']) {
      assert.deepEqual(bound(selector, {}), ['x'], selector)
      assert.deepEqual(bound(selector, { s: '', g: ['a'] }), [], selector)
    }
    assert.deepEqual(bound('value.s matches "^admin$"', { s: 'admin' }), ['xadmin'])
    assert.deepEqual(bound('value.s matches "^admin$"', {}), [])
    assert.deepEqual(bound('value.unmapped matches "^admin$"', {}), [])
    assert.deepEqual(bound('value.s not matches "^admin$"', {}), ['x'])
  })
})

test('only matching rules apply, and only valid names are bound', async () => {
  const config = configured({ ClaimMappings: { name: 'name' }, ListClaimMappings: { groups: 'groups' } })
  const blank = blankIdentity(config)
  const types = ['service', 'node', 'role'] as const
  const rules = types.flatMap((type) => [
    rule(type, `\x24{value.name}`, '"in" in list.groups'),
    rule(type, 'fixed', '"in" not in list.groups'),
    rule(type, 'never', 'value.unknown == 1 and value.name is empty'),
  ])
  for (const each of rules) {
    assert.equal(bindingRuleError(each, blank) === undefined, each.BindName !== 'never')
  }
  const word = fc.string({ unit: fc.constantFrom('a', 'B', '-', '_', ' ', '9', '/', '\x24{', '}'), maxLength: 6 })
  await fc.assert(
    fc.property(word, fc.boolean(), fc.constantFrom(...types), (name, isIn, type) => {
      const identity = identityOfClaims(config, { values: { name }, lists: { groups: isIn ? ['in'] : [] } })
      const ofType = rules.filter(({ BindType }) => BindType === type)
      const good = (type === 'role' ? ROLE_NAME : IDENTITY_NAME).test(name.toLowerCase())
      const bind = () =>
        bindingsFor(drain(matchingRules(ofType, identity)), identity, 'dc1', (_, role) => `id of ${role}`)
      if (isIn && !good) return assert.throws(bind, ConsulError)
      const { ServiceIdentities, NodeIdentities, Roles } = bind()
      const expected = isIn ? name.toLowerCase() : 'fixed'
      const found = [
        ...ServiceIdentities.map(({ ServiceName }) => ['service', ServiceName]),
        ...NodeIdentities.map(({ NodeName }) => ['node', NodeName]),
        ...Roles.map(({ ID }) => ['role', ID.slice('id of '.length)]),
      ]
      assert.deepEqual(found, [[type, expected]])
    }),
  )
})

suite('auth method configuration', () => {
  test('oidc requires a discovery URL, client credentials and redirect URIs', () => {
    const all = {
      OIDCDiscoveryURL: 'u',
      OIDCClientID: 'i',
      OIDCClientSecret: 's',
      AllowedRedirectURIs: ['r'],
      VerboseOIDCLogging: 'true',
      OIDCScopes: 'profile',
    }
    const parse = (Config: Record<string, unknown>) => configOf({ Type: 'oidc', Config })
    const good = parse(all)
    assert.ok(typeof good !== 'string' && good.type === 'oidc')
    assert.deepEqual([good.VerboseOIDCLogging, good.OIDCScopes], [true, ['profile']])
    for (const key of ['OIDCDiscoveryURL', 'OIDCClientID', 'OIDCClientSecret', 'AllowedRedirectURIs']) {
      assert.equal(parse({ ...all, [key]: undefined }), `'${key}' must be set for type "oidc"`)
    }
    assert.equal(parse({ ...all, JWKSURL: 'x' }), `'JWKSURL' must not be set for type "oidc"`)
    // Go clients send all keys, with zero values for those of other types.
    assert.notEqual(typeof parse({ ...all, JWKSURL: '', JWTValidationPubKeys: null, ClockSkewLeeway: 0 }), 'string')
    assert.match(String(parse({ ...all, VerboseOIDCLogging: 'x' })), /cannot parse 'VerboseOIDCLogging' as bool/)
  })
})
