import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { BUILTIN_POLICIES } from '../../model/acl/policies.ts'
import type { Access, Resource } from './authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { LEVELS, type Level, parseRules, type Rule } from './rules.ts'

function authorizerFor(rules: string, defaultPolicy: DefaultPolicy = 'deny') {
  return makeAuthorizer(new Permissions(parseRules(rules)), defaultPolicy, 'a')
}

/** Reference implementation: decides access to one name by scanning every rule. */
function naive(rules: Rule[], resource: Resource, access: Access, name: string, defaultPolicy: DefaultPolicy): boolean {
  const strongest = (found: Rule[]): Level | undefined =>
    (['deny', 'write', 'list', 'read'] as const).find((level) => found.some((rule) => rule.level === level))
  const ofResource = rules.filter((rule) => rule.resource === resource)
  let level = strongest(ofResource.filter((rule) => !rule.prefix && rule.name === name))
  for (let length = name.length; length >= 0 && level === undefined; length--) {
    level = strongest(ofResource.filter((rule) => rule.prefix && rule.name === name.slice(0, length)))
  }
  if (level === undefined) return defaultPolicy === 'allow'
  const granted: Record<Level, Access[]> = {
    deny: [],
    read: ['read'],
    list: ['read', 'list'],
    write: ['read', 'list', 'write'],
  }
  return granted[level].includes(access)
}

/** Reference implementation of `write-prefix`: checks the rule for the prefix and every rule under it. */
function naiveTree(rules: Rule[], prefix: string, defaultPolicy: DefaultPolicy): boolean {
  const levelOf = (name: string, isPrefix: boolean) =>
    (['deny', 'write', 'list', 'read'] as const).find((level) =>
      rules.some((rule) => rule.level === level && rule.name === name && rule.prefix === isPrefix),
    )
  let above: Level | undefined
  for (let length = prefix.length; length >= 0 && above === undefined; length--) {
    above = levelOf(prefix.slice(0, length), true)
  }
  const below = rules.filter(({ name }) => name.startsWith(prefix))
  const isOpen = above === undefined ? defaultPolicy === 'allow' : above === 'write'
  return isOpen && below.every((rule) => levelOf(rule.name, rule.prefix) === 'write')
}

suite('permissions', () => {
  test('match the reference implementation', async () => {
    const name = fc.string({ unit: fc.constantFrom('a', 'b', '/'), maxLength: 4 })
    const rule = fc.record({
      resource: fc.constantFrom<Resource>('key', 'node'),
      prefix: fc.boolean(),
      name,
      level: fc.constantFrom(...LEVELS),
    })
    const access = fc.constantFrom<Access>('read', 'list', 'write')
    await fc.assert(
      fc.property(
        fc.array(rule),
        access,
        name,
        fc.constantFrom<DefaultPolicy>('allow', 'deny'),
        (rules, requested, target, defaultPolicy) => {
          const authorizer = makeAuthorizer(new Permissions(rules), defaultPolicy, 'a')
          for (const resource of ['key', 'node'] as const) {
            assert.equal(
              authorizer.allowed(resource, requested, target),
              naive(rules, resource, requested, target, defaultPolicy),
            )
          }
        },
      ),
      { numRuns: 500 },
    )
  })

  test('write-prefix matches the reference implementation', async () => {
    const name = fc.string({ unit: fc.constantFrom('a', '/'), maxLength: 3 })
    const level = fc.constantFrom<Level>('write', 'write', 'write', 'read', 'deny')
    const rule = fc.record({ resource: fc.constant<Resource>('key'), prefix: fc.boolean(), name, level })
    await fc.assert(
      fc.property(
        fc.array(rule),
        name,
        fc.constantFrom<DefaultPolicy>('allow', 'deny'),
        (rules, target, defaultPolicy) => {
          const authorizer = makeAuthorizer(new Permissions(rules), defaultPolicy, 'a')
          assert.equal(authorizer.allowed('key', 'write-prefix', target), naiveTree(rules, target, defaultPolicy))
        },
      ),
      { numRuns: 500 },
    )
  })

  test('write-prefix is denied by any rule under the prefix that forbids writes', () => {
    const authorizer = authorizerFor('key_prefix "a/" { policy = "write" } key "a/b/c" { policy = "read" }')
    assert.equal(authorizer.allowed('key', 'write-prefix', 'a/'), false)
    assert.equal(authorizer.allowed('key', 'write-prefix', 'a/b/'), false)
    assert.equal(authorizer.allowed('key', 'write-prefix', 'a/c'), true)
    assert.equal(authorizer.allowed('key', 'write-prefix', ''), false, 'no rule covers the other keys')
  })

  test('intentions inherit from services, and mesh and peering from operator, unless set explicitly', () => {
    const authorizer = authorizerFor(`
      service "seen" { policy = "write" }
      service "own" { policy = "read" intentions = "write" }
      operator = "read"
      peering = "deny"`)
    assert.deepEqual(
      (['seen', 'own', 'none'] as const).map((name) => [
        authorizer.allowed('intention', 'read', name),
        authorizer.allowed('intention', 'write', name),
      ]),
      [
        [true, false],
        [true, true],
        [false, false],
      ],
    )
    assert.equal(authorizer.allowed('intention', 'read', '*'), true, 'some are readable')
    assert.equal(authorizer.allowed('intention', 'write', '*'), false, 'not all are writable')
    assert.equal(authorizer.allowed('mesh', 'read', ''), true)
    assert.equal(authorizer.allowed('peering', 'read', ''), false)
  })

  test('write-any and read-all', () => {
    assert.equal(authorizerFor('service "web" { policy = "write" }').allowed('service', 'write-any', ''), true)
    assert.equal(authorizerFor('service_prefix "" { policy = "read" }').allowed('service', 'write-any', ''), false)
    assert.equal(authorizerFor('service_prefix "" { policy = "read" }').allowed('service', 'read-all', ''), true)
    const withException = 'service_prefix "" { policy = "read" } service "x" { policy = "deny" }'
    assert.equal(authorizerFor(withException).allowed('service', 'read-all', ''), false)
  })

  test('the default policy never grants ACL access', () => {
    const authorizer = authorizerFor('', 'allow')
    assert.equal(authorizer.allowed('key', 'write', 'a'), true)
    assert.equal(authorizer.allowed('acl', 'read', ''), false)
    assert.equal(authorizer.all, false)
  })

  test('the built-in policies grant full access and read-only access', () => {
    const [management, readOnly] = BUILTIN_POLICIES.map(({ Rules }) => authorizerFor(Rules))
    assert.equal(management!.all, true)
    assert.equal(readOnly!.all, false)
    for (const resource of ['acl', 'intention', 'key', 'peering'] as const) {
      assert.equal(readOnly!.allowed(resource, 'read', 'x'), true)
      assert.equal(readOnly!.allowed(resource, 'write', 'x'), false)
    }
  })
})

suite('other spellings of a name', () => {
  const allowedOf = (rules: string, resource: Resource, access: Access, names: string, policy?: DefaultPolicy) =>
    names
      .split(' ')
      .filter((name) => authorizerFor(rules, policy).allowed(resource, access, name))
      .join(' ')

  for (const resource of ['service', 'node', 'session', 'query'] as const) {
    test(`an exception for a ${resource} covers them`, () => {
      const all = `${resource}_prefix "" { policy = "write" }\n`
      const names = 'vault Vault VAULT vault2 Vault2 Web'
      for (const spelling of ['vault', 'vAulT']) {
        const rule = (block: string, level: Level) => `${block} "${spelling}" { policy = "${level}" }`
        for (const access of ['read', 'write'] as const) {
          assert.equal(allowedOf(all + rule(resource, 'deny'), resource, access, names), 'vault2 Vault2 Web')
          assert.equal(allowedOf(rule(resource, 'deny'), resource, access, names, 'allow'), 'vault2 Vault2 Web')
          assert.equal(allowedOf(all + rule(`${resource}_prefix`, 'deny'), resource, access, names), 'Web')
        }
        assert.equal(allowedOf(all + rule(resource, 'read'), resource, 'write', names), 'vault2 Vault2 Web')
        assert.equal(allowedOf(all + rule(resource, 'read'), resource, 'read', names), names)
      }
    })
  }

  test('so does one for intentions, but none for keys or events', () => {
    const rules = 'service "db" { policy = "write" intentions = "read" }\nkey "db" { policy = "deny" }'
    assert.equal(allowedOf(rules, 'intention', 'write', 'db DB web', 'allow'), 'web')
    assert.equal(allowedOf(rules, 'key', 'write', 'db DB', 'allow'), 'DB')
    assert.equal(allowedOf('event "db" { policy = "deny" }', 'event', 'write', 'db DB', 'allow'), 'DB')
  })

  test('a name that the store ends at a NUL character is one of them', () => {
    const rules = 'service_prefix "vault" { policy = "write" }\nservice "vault" { policy = "deny" }'
    assert.equal(allowedOf(rules, 'service', 'write', 'vault\0x Vault\0 vault2\0x', 'allow'), 'vault2\0x')
  })

  test('a grant covers only its own spelling, and holds there', () => {
    for (const block of ['service', 'service_prefix'])
      for (const other of ['', 'service "web" { policy = "deny" }', 'service_prefix "w" { policy = "deny" }']) {
        const rules = `${block} "Web" { policy = "write" }\n${other}`
        assert.equal(allowedOf(rules, 'service', 'write', 'web Web WEB'), 'Web', rules)
      }
  })

  test('an exception from an exception covers them too', () => {
    const rules = 'service_prefix "db" { policy = "deny" }\nservice "db-Test" { policy = "write" }'
    assert.equal(allowedOf(rules, 'service', 'write', 'DB-main DB-test db-test', 'allow'), 'DB-test')
  })
})
