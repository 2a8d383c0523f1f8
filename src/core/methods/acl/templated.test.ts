/** Templated policies in tokens, roles and logins: validation, storage and the permissions that they grant. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import fc from '../../../../test/support/fast-check.ts'
import { drain, SliceCounter } from '../../../base/slices.ts'
import * as acl from '../../../model/acl/acl.ts'
import { POLICY_TEMPLATES, type TemplateUse, templatedPolicy } from '../../../model/acl/templates.ts'
import { type DeepPartial, withDefaults } from '../../../model/fields.ts'
import { encodeWith, Reader } from '../../../wire/msgpack/msgpack.ts'
import { untyped } from '../../../wire/schema.ts'
import { aclToken } from '../../../wire/structs/acl.ts'
import { type Access, allowAll, type Resource } from '../../acl/authorizer.ts'
import { makeCompiler } from '../../acl/compile.ts'
import { collectPolicies } from '../../acl/grants.ts'
import { parseRules } from '../../acl/rules.ts'
import { withoutTemplateLinks, withTemplateLinks } from '../../acl/template-links.ts'
import { bindingRuleError } from '../../login/bindings.ts'
import { configOf, type TokenConfig } from '../../login/config.ts'
import { blankIdentity, identityOfClaims } from '../../login/identity.ts'
import { loginCommand, loginRules } from './login-token.ts'
import { aclTokenMethods, writtenToken } from './token.ts'

const use = (template: string, Name?: string, Datacenters?: string[]): acl.AclTemplatedPolicy => ({
  TemplateID: '',
  TemplateName: `builtin/${template}`,
  TemplateVariables: Name === undefined ? null : { Name },
  Datacenters: Datacenters ?? null,
})
const token = (...TemplatedPolicies: acl.AclTemplatedPolicy[]) => withDefaults(acl.aclToken, { TemplatedPolicies })

/** @returns those of the permissions, such as `service:write:web`, that the token has */
function granted(holder: acl.AclToken, permissions: string[], datacenter = 'dc1'): string[] {
  const policies = drain(
    collectPolicies(holder, { policy: () => undefined, role: () => undefined }, datacenter, new SliceCounter()),
  )
  const authorizer = makeCompiler('deny')(policies, 'a')
  return permissions.filter((each) => {
    const [resource, access, segment = ''] = each.split(':')
    return authorizer.allowed(resource as Resource, access as Access, segment)
  })
}

suite('templated policies', () => {
  test('each template grants its permissions and no others', () => {
    const discovery = ['node:read:y', 'service:read:y']
    const nomad = [...discovery, 'service:write:x', 'service:write:y', 'service:write:x-sidecar-proxy', 'agent:read:y']
    const expected: Record<string, string[]> = {
      'api-gateway': [...discovery, 'mesh:read', 'service:write:x'],
      dns: [...discovery, 'query:read:y'],
      node: ['service:read:y', 'node:write:x'],
      'nomad-client': nomad,
      'nomad-server': [...nomad, 'acl:write'],
      service: [...discovery, 'service:write:x', 'service:write:x-sidecar-proxy'],
      'workload-identity': [],
    }
    const all = [...new Set([...Object.values(expected).flat(), 'key:read:y', 'node:write:y', 'mesh:write'])]
    for (const name of POLICY_TEMPLATES.keys()) {
      const short = name.slice('builtin/'.length)
      assert.deepEqual(granted(token(use(short, 'x')), all).sort(), expected[short]!.toSorted(), name)
    }
  })

  test('apply only in their datacenters', () => {
    const holder = token(use('service', 'x', ['dc2']))
    assert.deepEqual(granted(holder, ['service:write:x']), [])
    assert.equal(granted(holder, ['service:write:x'], 'dc2').length, 1)
  })

  test('duplicates are merged, and an entry for all datacenters wins', () => {
    const ACLToken = token(
      ...[use('service', 'a', ['dc2']), use('dns', '', ['dc1']), use('service', 'a', ['dc1', 'dc2'])],
      ...[use('dns'), use('dns', undefined, ['dc3']), use('service', 'b')],
    )
    const id = (last: number) => ({ TemplateID: `00000000-0000-0000-0000-00000000000${last}` })
    assert.deepEqual(makeCluster().call('ACL.TokenSet', { ACLToken }).TemplatedPolicies, [
      { ...use('service', 'a', ['dc1', 'dc2']), ...id(3) },
      { ...use('dns'), ...id(5) },
      { ...use('service', 'b'), ...id(3) },
    ])
  })

  test('invalid entries are refused in tokens and roles', () => {
    const { call } = makeCluster()
    for (const [entry, reason] of [
      [{ ...use(''), TemplateName: '' }, /missing the template name/],
      [use('none'), /no such ACL templated policy with Name "builtin\/none"/],
      [use('service'), /the variable Name is required/],
      [use('node', 'UP'), /Name is invalid: "UP"/],
      [use('api-gateway', 'a" {} acl = "write" key "'), /Name is invalid/],
    ] as const) {
      const Role = withDefaults(acl.aclRole, { Name: 'r', TemplatedPolicies: [entry] })
      assert.throws(() => call('ACL.TokenSet', { ACLToken: token(entry) }), reason)
      assert.throws(() => call('ACL.RoleSet', { Role }), reason)
    }
  })

  test('a stored variable that was never validated cannot add rules', async () => {
    const piece = fc.constantFrom('a', 'B', '.', '-', '"', '\\', '\n', '\x24{', '}', ' acl = "write" ', '#', '$&', 'é')
    const shape = (entry: TemplateUse, name: string) =>
      parseRules(templatedPolicy(entry)!.Rules).map((rule) => ({ ...rule, name: rule.name.replace(name, '') }))
    const templates = fc.constantFrom('service', 'node', 'api-gateway', 'workload-identity', 'dns')
    await fc.assert(
      fc.property(templates, fc.string({ unit: piece, maxLength: 4 }), (template, name) => {
        if (templatedPolicy(use(template, name)) === undefined) return assert.doesNotMatch(name, /^[aB.-]+$/)
        assert.deepEqual(shape(use(template, name), name), shape(use(template, 'x1'), 'x1'))
      }),
      { seed: 1, numRuns: 500 },
    )
  })

  test('the hash changes with each of their fields, and is unchanged without them', () => {
    const { call } = makeCluster()
    const hash = (ACLToken: acl.AclToken) => Buffer.from(call('ACL.TokenSet', { ACLToken }).Hash!).toString('hex')
    const variants = [[], [use('dns')], [use('node', 'a')], [use('service', 'a')], [use('service', 'ab')]]
    variants.push([use('service', 'a', ['b'])], [use('service', 'a', ['b', 'c'])], [use('service', 'a', ['bc'])])
    assert.equal(new Set(variants.map((each) => hash(token(...each)))).size, variants.length)
    assert.equal(hash(token()), hash(withDefaults(acl.aclToken)))
    assert.equal('TemplatedPolicies' in call('ACL.TokenSet', { ACLToken: token() }), false)
  })

  test('a clone has them, unless a server lacks the feature', () => {
    const { call, env } = makeCluster()
    const ACLToken = call('ACL.TokenSet', { ACLToken: token(use('dns')) })
    assert.deepEqual(call('ACL.TokenClone', { ACLToken }).TemplatedPolicies, ACLToken.TemplatedPolicies)
    env.featureRefusal = ({ feature, federated }) => `no ${feature} ${federated}`
    assert.throws(() => call('ACL.TokenClone', { ACLToken }, allowAll), /no templated-policies true/)
  })

  test('the list by service name includes builtin/service', () => {
    const { call } = makeCluster()
    const [web] = [use('service', 'web'), use('node', 'web'), use('service', 'db')].map((each) =>
      call('ACL.TokenSet', { ACLToken: token(each) }),
    )
    const { Tokens } = call('ACL.TokenList', { IncludeLocal: true, IncludeGlobal: true, ServiceName: 'web' })
    assert.deepEqual(
      Tokens?.map(({ AccessorID }) => AccessorID),
      [web!.AccessorID],
    )
  })

  test('a row from a later Consul takes effect, and its unknown templates grant nothing', () => {
    const entries = [
      {
        TemplateID: 'i',
        TemplateName: 'builtin/node',
        TemplateVariables: { Name: 'N.1', Later: 1 },
        Datacenters: null,
      },
      { TemplateID: 'j', TemplateName: 'builtin/later', TemplateVariables: null, Datacenters: null },
    ]
    const encoded = encodeWith((w) => untyped.write(w, { SecretID: 's', TemplatedPolicies: entries }))
    const stored = aclToken.read(new Reader(encoded))
    assert.deepEqual(granted(stored, ['node:write:N.1', 'node:read:y']), ['node:write:N.1'])
    const again = aclToken.read(new Reader(encodeWith((w) => aclToken.write(w, stored))))
    assert.deepEqual(again.TemplatedPolicies, stored.TemplatedPolicies)
  })

  test('their links for older agents differ by rules and datacenters, and are added once', () => {
    const entries = [use('dns'), use('dns', '', ['a', 'b']), use('dns', '', ['ab']), use('node', 'a'), use('node', 'b')]
    const holder = { ...token(...entries, use('later')), Policies: [{ ID: 'p', Name: 'p' }] }
    const linked = withTemplateLinks(withTemplateLinks(holder))
    assert.equal(linked.Policies.length, entries.length + 1)
    assert.equal(new Set(linked.Policies.map(({ ID }) => ID)).size, entries.length + 1)
    assert.deepEqual(withoutTemplateLinks(linked), holder)
  })
})

suite('binding rules of the types templated-policy and policy', () => {
  const Config = { JWTValidationPubKeys: ['x'], ClaimMappings: { sub: 'name' } }
  const config = configOf({ Type: 'jwt', Config }) as TokenConfig
  const rule = (BindType: string, BindName: string, Name?: string): acl.AclBindingRule => {
    const fields: DeepPartial<acl.AclBindingRule> = { ID: BindName, AuthMethod: 'm', BindType, BindName }
    return withDefaults(acl.aclBindingRule, { ...fields, ...(Name !== undefined && { BindVars: { Name } }) })
  }
  const NAME = '\x24{value.name}'

  function withRules(...BindingRules: acl.AclBindingRule[]) {
    const cluster = makeCluster()
    const method = withDefaults(acl.aclAuthMethod, { Name: 'm', Type: 'jwt' })
    cluster.apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [method] } })
    cluster.apply({ type: 'ACLBindingRuleSet', body: { BindingRules } })
    function login(name: string): acl.AclToken {
      const identity = identityOfClaims(config, { values: { name }, lists: {} })
      const command = cluster.store.read((txn) =>
        loginCommand(txn, method, identity, drain(loginRules(txn, method, identity)), '', cluster.env),
      )
      cluster.apply(command)
      return writtenToken(cluster.store, command)
    }
    return { ...cluster, login }
  }

  test('are validated', () => {
    const error = (...args: Parameters<typeof rule>) => bindingRuleError(rule(...args), blankIdentity(config))
    assert.equal(error('templated-policy', 'builtin/service', `app-${NAME}`), undefined)
    assert.equal(error('templated-policy', 'builtin/dns'), undefined)
    assert.equal(error('policy', `team/${NAME}`), undefined)
    assert.match(error('templated-policy', 'builtin/service')!, /Name is required/)
    assert.match(error('templated-policy', `builtin/${NAME}`, 'a')!, /no such ACL templated policy/)
    assert.match(error('templated-policy', 'builtin/node', '\x24{value.none}')!, /invalid BindVars: .*value\.none/)
    assert.match(error('service', 'a', 'a')!, /BindVars can only be set/)
    assert.match(error('policy', 'a b')!, /invalid BindName/)
  })

  test('a login gets the template with the computed variable, and fails if that is invalid', () => {
    const { login, env } = withRules(rule('templated-policy', 'builtin/service', `app-${NAME}`))
    assert.equal(granted(login('Web'), ['service:write:app-web']).length, 1)
    assert.throws(() => login('x" {} acl = "write" key "'), /cannot compute the templated policy: .*Name is invalid/)
    env.featureRefusal = ({ feature, federated }) => `no ${feature} ${federated}`
    assert.throws(() => login('web'), /no templated-policies false/)
  })

  test('a login gets the policy of that name, and nothing without one', () => {
    const { login, call } = withRules(rule('policy', NAME))
    const { ID } = call('ACL.PolicySet', { Policy: withDefaults(acl.aclPolicy, { Name: 'web' }) })
    assert.deepEqual(login('web').Policies, [{ ID, Name: 'web' }])
    assert.throws(() => login('db'), /Permission denied/)
    // Longer than any policy's name. An unbounded pattern would take quadratic time to refuse such a claim.
    assert.throws(() => login('a'.repeat(300)), /bind name for bind target/)
  })
})

test('a token with many identities is expanded in time slices', () => {
  const { call, store } = makeCluster()
  const uses = Array.from({ length: 200 }, (_, n) => use('service', `web${n}`))
  const { SecretID } = call('ACL.TokenSet', { ACLToken: token(...uses) })
  const args = { TokenID: SecretID, TokenIDType: 'secret', Expanded: true } as const
  const pauses = store.read((txn) => [...aclTokenMethods['ACL.TokenRead'].slices!(txn, args, allowAll)])
  assert.ok(pauses.length >= 5, `${pauses.length} pauses`)
  const policies = call('ACL.TokenRead', args).ExpandedPolicies!
  assert.equal(policies.filter(({ Hash }) => Hash?.length === 32).length, 200)
})
