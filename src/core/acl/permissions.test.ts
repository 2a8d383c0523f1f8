import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from 'fast-check'
import { BUILTIN_POLICIES } from '../../model/acl-policies.ts'
import type { Access, Resource } from './authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { LEVELS, type Level, parseRules, type Rule } from './rules.ts'

function authorizerFor(rules: string, otherwise: DefaultPolicy = 'deny') {
  return makeAuthorizer(new Permissions(parseRules(rules)), otherwise, 'a')
}

/** What one name may be used for, by looking at every rule: the plainest way to say it. */
function naive(rules: Rule[], resource: Resource, access: Access, name: string, otherwise: DefaultPolicy): boolean {
  const strongest = (found: Rule[]): Level | undefined =>
    (['deny', 'write', 'list', 'read'] as const).find((level) => found.some((rule) => rule.level === level))
  const mine = rules.filter((rule) => rule.resource === resource)
  let level = strongest(mine.filter((rule) => !rule.prefix && rule.name === name))
  for (let length = name.length; length >= 0 && level === undefined; length--) {
    level = strongest(mine.filter((rule) => rule.prefix && rule.name === name.slice(0, length)))
  }
  if (level === undefined) return otherwise === 'allow'
  const granted: Record<Level, Access[]> = {
    deny: [],
    read: ['read'],
    list: ['read', 'list'],
    write: ['read', 'list', 'write'],
  }
  return granted[level].includes(access)
}

/** Whether all that begins so may be written: what holds above it, and each rule of its own below. */
function naiveTree(rules: Rule[], prefix: string, otherwise: DefaultPolicy): boolean {
  const levelOf = (name: string, isPrefix: boolean) =>
    (['deny', 'write', 'list', 'read'] as const).find((level) =>
      rules.some((rule) => rule.level === level && rule.name === name && rule.prefix === isPrefix),
    )
  let above: Level | undefined
  for (let length = prefix.length; length >= 0 && above === undefined; length--) {
    above = levelOf(prefix.slice(0, length), true)
  }
  const below = rules.filter(({ name }) => name.startsWith(prefix))
  const isOpen = above === undefined ? otherwise === 'allow' : above === 'write'
  return isOpen && below.every((rule) => levelOf(rule.name, rule.prefix) === 'write')
}

suite('permissions', () => {
  test('are what a look at every rule gives', () => {
    const name = fc.string({ unit: fc.constantFrom('a', 'b', '/'), maxLength: 4 })
    const rule = fc.record({
      resource: fc.constantFrom<Resource>('key', 'node'),
      prefix: fc.boolean(),
      name,
      level: fc.constantFrom(...LEVELS),
    })
    const access = fc.constantFrom<Access>('read', 'list', 'write')
    fc.assert(
      fc.property(
        fc.array(rule),
        access,
        name,
        fc.constantFrom<DefaultPolicy>('allow', 'deny'),
        (rules, asked, of, otherwise) => {
          const can = makeAuthorizer(new Permissions(rules), otherwise, 'a')
          for (const resource of ['key', 'node'] as const) {
            assert.equal(can.allowed(resource, asked, of), naive(rules, resource, asked, of, otherwise))
          }
        },
      ),
      { numRuns: 500 },
    )
  })

  test('to write a whole tree are what a look at every rule gives', () => {
    const name = fc.string({ unit: fc.constantFrom('a', '/'), maxLength: 3 })
    const level = fc.constantFrom<Level>('write', 'write', 'write', 'read', 'deny')
    const rule = fc.record({ resource: fc.constant<Resource>('key'), prefix: fc.boolean(), name, level })
    fc.assert(
      fc.property(fc.array(rule), name, fc.constantFrom<DefaultPolicy>('allow', 'deny'), (rules, of, otherwise) => {
        const can = makeAuthorizer(new Permissions(rules), otherwise, 'a')
        assert.equal(can.allowed('key', 'write-prefix', of), naiveTree(rules, of, otherwise))
      }),
      { numRuns: 500 },
    )
  })

  test('to write a whole tree need no rule below that forbids it', () => {
    const can = authorizerFor('key_prefix "a/" { policy = "write" } key "a/b/c" { policy = "read" }')
    assert.equal(can.allowed('key', 'write-prefix', 'a/'), false)
    assert.equal(can.allowed('key', 'write-prefix', 'a/b/'), false)
    assert.equal(can.allowed('key', 'write-prefix', 'a/c'), true)
    assert.equal(can.allowed('key', 'write-prefix', ''), false, 'nothing is said of what stands beside it')
  })

  test('of intentions follow those of services, and of mesh and peering those of operators, unless they have their own', () => {
    const can = authorizerFor(`
      service "seen" { policy = "write" }
      service "own" { policy = "read" intentions = "write" }
      operator = "read"
      peering = "deny"`)
    assert.deepEqual(
      (['seen', 'own', 'none'] as const).map((name) => [
        can.allowed('intention', 'read', name),
        can.allowed('intention', 'write', name),
      ]),
      [
        [true, false],
        [true, true],
        [false, false],
      ],
    )
    assert.equal(can.allowed('intention', 'read', '*'), true, 'some may be seen')
    assert.equal(can.allowed('intention', 'write', '*'), false, 'not all may be written')
    assert.equal(can.allowed('mesh', 'read', ''), true)
    assert.equal(can.allowed('peering', 'read', ''), false)
  })

  test('for some service, and for all', () => {
    assert.equal(authorizerFor('service "web" { policy = "write" }').allowed('service', 'write-any', ''), true)
    assert.equal(authorizerFor('service_prefix "" { policy = "read" }').allowed('service', 'write-any', ''), false)
    assert.equal(authorizerFor('service_prefix "" { policy = "read" }').allowed('service', 'read-all', ''), true)
    const but = 'service_prefix "" { policy = "read" } service "x" { policy = "deny" }'
    assert.equal(authorizerFor(but).allowed('service', 'read-all', ''), false)
  })

  test('by default never reach tokens themselves', () => {
    const can = authorizerFor('', 'allow')
    assert.equal(can.allowed('key', 'write', 'a'), true)
    assert.equal(can.allowed('acl', 'read', ''), false)
    assert.equal(can.all, false)
  })

  test('of the built-in policies: one allows all, the other reads all', () => {
    const [management, readOnly] = BUILTIN_POLICIES.map(({ Rules }) => authorizerFor(Rules))
    assert.equal(management!.all, true)
    assert.equal(readOnly!.all, false)
    for (const resource of ['acl', 'intention', 'key', 'peering'] as const) {
      assert.equal(readOnly!.allowed(resource, 'read', 'x'), true)
      assert.equal(readOnly!.allowed(resource, 'write', 'x'), false)
    }
  })
})
