import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { drain, SliceCounter } from '../../base/slices.ts'
import type { AclPolicy, AclToken } from '../../model/acl/acl.ts'
import type { Access, Resource } from './authorizer.ts'
import { makeCompiler } from './compile.ts'
import { explain, type Reason } from './explain.ts'
import { collectPolicies } from './grants.ts'
import type { DefaultPolicy } from './permissions.ts'

const NO_GRANTS = { Policies: null, ServiceIdentities: null, NodeIdentities: null }

function policy(ID: string, Rules: string, Datacenters: string[] | null = null): AclPolicy {
  return {
    ID,
    Name: `named ${ID}`,
    Description: '',
    Rules,
    Syntax: 0,
    Datacenters,
    Hash: null,
    CreateIndex: 1,
    ModifyIndex: 1,
  }
}

const links = (...ids: string[]) => ids.map((ID) => ({ ID, Name: '' }))

function decide(
  token: Partial<Pick<AclToken, 'Policies' | 'Roles' | 'ServiceIdentities' | 'NodeIdentities'>>,
  policies: AclPolicy[],
  [resource, access, segment]: [Resource, Access, string],
  defaultPolicy: DefaultPolicy = 'deny',
): [allow: boolean, Reason['Kind'], name: string, rule: string, role: string | undefined] {
  const directory = {
    policy: (id: string) => policies.find(({ ID }) => ID === id),
    role: (id: string) => (id === 'r' ? { ...NO_GRANTS, Policies: links('p') } : undefined),
  }
  const fullToken = { ...NO_GRANTS, Roles: null, ...token }
  const { allow, reason } = drain(explain(fullToken, directory, 'dc1', defaultPolicy, { resource, access, segment }))
  return [allow, reason.Kind, reason.Name, reason.Rule, reason.Role?.ID]
}

suite('explain', () => {
  const p = policy('p', 'service_prefix "we" { policy = "write" }\noperator = "read"')
  const web: [Resource, Access, string] = ['service', 'write', 'web']

  test('names the deciding rule and its source', () => {
    const rule = 'service_prefix "we" { policy = "write" }'
    assert.deepEqual(decide({ Policies: links('p') }, [p], web), [true, 'policy', 'named p', rule, undefined])
    assert.deepEqual(decide({ Roles: links('r') }, [p], web), [true, 'policy', 'named p', rule, 'r'])
    assert.deepEqual(decide({ ServiceIdentities: [{ ServiceName: 'web', Datacenters: null }] }, [], web), [
      ...[true, 'service-identity', 'web'],
      ...['service "web" { policy = "write" }', undefined],
    ])
    assert.deepEqual(decide({ NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc1' }] }, [], ['node', 'write', 'n']), [
      ...[true, 'node-identity', 'n'],
      ...['node "n" { policy = "write" }', undefined],
    ])
  })

  test('reports inherited rules: peering from operator, intentions from their service', () => {
    const all = { Policies: links('p') }
    assert.deepEqual(decide(all, [p], ['peering', 'write', '']).slice(0, 4), [
      false,
      'policy',
      'named p',
      'operator = "read"',
    ])
    assert.equal(decide(all, [p], ['intention', 'read', 'web'])[3], 'service_prefix "we" { policy = "write" }')
    const own = policy('p', 'service "web" { policy = "read" intentions = "write" }')
    assert.equal(decide(all, [own], ['intention', 'write', 'web'])[3], 'service "web" { intentions = "write" }')
  })

  test('falls back to the default policy, which never grants ACL access', () => {
    assert.deepEqual(decide({}, [], web).slice(0, 3), [false, 'default-policy', 'deny'])
    assert.deepEqual(decide({}, [], web, 'allow').slice(0, 3), [true, 'default-policy', 'allow'])
    assert.equal(decide({}, [], ['acl', 'read', ''], 'allow')[0], false)
  })

  test('ignores policies scoped to another datacenter', () => {
    assert.equal(decide({ Policies: links('p') }, [policy('p', p.Rules, ['dc2'])], web)[1], 'default-policy')
  })

  test('agrees with the enforcing authorizer', async () => {
    const name = fc.constantFrom('', 'a', 'ab', 'b')
    const block = fc.tuple(fc.constantFrom('key', 'service', 'node'), fc.constantFrom('', '_prefix'), name)
    const level = fc.constantFrom('read', 'write', 'deny')
    const rules = fc.array(fc.tuple(block, level), { maxLength: 6 })
    const target = fc.tuple(fc.constantFrom<Resource>('key', 'service', 'node', 'intention', 'acl'), name)
    const access = fc.constantFrom<Access>('read', 'write')
    await fc.assert(
      fc.property(
        fc.array(rules, { minLength: 3, maxLength: 3 }),
        target,
        access,
        fc.constantFrom<DefaultPolicy>('allow', 'deny'),
        (each, [resource, segment], requested, defaultPolicy) => {
          const text = each.map((one) =>
            one
              .map(([[kind, prefix, of], ruleLevel]) => `${kind}${prefix} "${of}" { policy = "${ruleLevel}" }`)
              .join('\n'),
          )
          const policies = text.map((one, i) => policy(String(i), one, i === 2 ? ['dc2', 'dc1'] : null))
          const directory = {
            policy: (id: string) => policies[Number(id)],
            role: () => ({
              ...NO_GRANTS,
              Policies: links('1'),
              ServiceIdentities: [{ ServiceName: 'b', Datacenters: ['dc1'] }],
            }),
          }
          const token = { ...NO_GRANTS, Policies: links('0', '2'), Roles: links('r') }
          const authorizer = makeCompiler(defaultPolicy)(
            drain(collectPolicies(token, directory, 'dc1', new SliceCounter())),
            'a',
          )
          const { allow } = drain(
            explain(token, directory, 'dc1', defaultPolicy, { resource, access: requested, segment }),
          )
          assert.equal(allow, authorizer.allowed(resource, requested, segment))
        },
      ),
      { numRuns: 500 },
    )
  })
})
