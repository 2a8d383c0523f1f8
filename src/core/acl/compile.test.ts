/** Tokens with an identity of their own share most of their compiled rules, and decide as if they did not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import type { AclPolicy } from '../../model/acl/acl.ts'
import { nodeIdentityPolicy, serviceIdentityPolicy, syntheticPolicy } from '../../model/acl/policies.ts'
import { type Access, RESOURCES } from './authorizer.ts'
import { makeCompiler } from './compile.ts'
import { makeAuthorizer, Permissions } from './permissions.ts'
import { parseRules } from './rules.ts'

const stored = (rules: string): AclPolicy => ({ ...syntheticPolicy(rules, '', null), ID: 'stored' })
const ofNode = (NodeName: string) => nodeIdentityPolicy({ NodeName, Datacenter: 'dc1' })
const ofService = (ServiceName: string) => serviceIdentityPolicy({ ServiceName, Datacenters: null })

test('node identities with a common policy index its service rules once', () => {
  const compile = makeCompiler('deny')
  const common = stored('service "web" { policy = "write" }')
  const derived = Array.from({ length: 20 }, (_, n) => {
    const { rules } = compile([common, ofNode(`n${n}`)], '')
    return (rules as Permissions).rule('intention', 'read', 'web')
  })
  assert.ok(derived[0])
  assert.equal(new Set(derived).size, 1)
})

test('any mix of policies and identities decides like its rules', async () => {
  const level = fc.constantFrom('read', 'write', 'deny')
  const name = fc.constantFrom('', 'a', 'ab')
  const block = fc.constantFrom('node', 'node_prefix', 'service', 'service_prefix', 'key_prefix')
  const line = fc.oneof(
    fc.tuple(block, name, level).map(([kind, label, policy]) => `${kind} "${label}" { policy = "${policy}" }`),
    fc.tuple(name, level).map(([label, policy]) => `service "${label}" { policy = "read" intentions = "${policy}" }`),
    fc.tuple(fc.constantFrom('operator', 'mesh'), level).map(([kind, policy]) => `${kind} = "${policy}"`),
  )
  const policy = fc.oneof(
    line.map(stored),
    line.map((rules) => syntheticPolicy(`${rules}\n`, '', null)),
    fc.constantFrom('a', 'ab').chain((each) => fc.constantFrom(ofNode(each), ofService(each))),
  )
  const accesses: Access[] = ['read', 'write', 'write-any', 'read-all', 'write-prefix']
  const compile = makeCompiler('deny')
  await fc.assert(
    fc.property(fc.array(policy, { maxLength: 5 }), (policies) => {
      const plain = makeAuthorizer(new Permissions(policies.flatMap(({ Rules }) => parseRules(Rules))), 'deny', '')
      const [actual, expected] = [compile(policies, ''), plain].map(({ allowed }) =>
        RESOURCES.flatMap((resource) =>
          accesses.flatMap((access) => ['', 'a', 'ab', 'abc', 'z'].map((each) => allowed(resource, access, each))),
        ).join(),
      )
      assert.equal(actual, expected)
    }),
    { numRuns: 1000 },
  )
})
