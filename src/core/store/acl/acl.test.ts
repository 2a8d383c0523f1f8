/** Tests the effects of ACL commands on rows and table indexes, and their validation. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { AclToken, AclTokenBatchSetRequest } from '../../../model/acl/acl.ts'
import { MANAGEMENT_RULES, OLDER_MANAGEMENT_RULES } from '../../../model/acl/policies.ts'
import type { Command } from '../../../model/command.ts'
import { memoryRows } from '../engine/memory.ts'
import { makeStore } from '../store.ts'
import { sampleMeshRows } from '../testing/mesh-samples.ts'
import { tokenByAccessor } from './acl.ts'

const rows = sampleMeshRows()
const [policy] = rows['acl-policies']
const [role] = rows['acl-roles']
const [method] = rows['acl-auth-methods']
const [rule] = rows['acl-binding-rules']
const plain: AclToken = { ...rows['acl-tokens'][0]!, Policies: null, Roles: null, AuthMethod: '', Hash: null }

function setup() {
  const store = makeStore(memoryRows())
  let index = 0
  const apply = (command: Command) => store.apply(++index, command).result
  const tokens = (token: Partial<AclToken>, overrides: Partial<AclTokenBatchSetRequest> = {}) =>
    apply({
      type: 'ACLTokenSet',
      body: {
        Tokens: [{ ...plain, ...token }],
        CAS: false,
        AllowMissingLinks: false,
        ProhibitUnprivileged: false,
        FromReplication: false,
        ...overrides,
      },
    })
  return { store, apply, tokens }
}

const outcome = (result: { kind: string; message?: string }) => result.message ?? result.kind

suite('tokens', () => {
  test('are found by accessor, have an immutable secret, and support CAS', () => {
    const { store, tokens } = setup()
    const stored = () => store.read((txn) => tokenByAccessor(txn, plain.AccessorID.toUpperCase()))
    assert.equal(outcome(tokens({})), 'done')
    assert.deepEqual([stored()?.CreateIndex, stored()?.ModifyIndex, stored()?.Hash?.length], [1, 1, 32])
    assert.equal(
      outcome(tokens({ SecretID: 'ca615337-6213-a8f3-98d3-505a19d3ad42' })),
      'The ACL Token SecretID field is immutable',
    )
    assert.equal(outcome(tokens({ Description: 'skipped', ModifyIndex: 7 }, { CAS: true })), 'done')
    assert.equal(stored()?.Description, 't')
    tokens({ Description: 'changed', ModifyIndex: 1 }, { CAS: true })
    assert.deepEqual([stored()?.Description, stored()?.CreateIndex, stored()?.ModifyIndex], ['changed', 1, 4])
    assert.equal(
      store.read((txn) => txn.tableIndex('acl-tokens')),
      4,
    )
  })

  test('link only to existing objects, under their current names', () => {
    const { store, apply, tokens } = setup()
    const Policies = [{ ID: policy!.ID, Name: 'before' }]
    assert.equal(outcome(tokens({ Policies })), `No such policy with ID: ${policy!.ID}`)
    assert.equal(outcome(tokens({ Policies }, { AllowMissingLinks: true })), 'done')
    apply({ type: 'ACLPolicySet', body: { Policies: [policy!] } })
    tokens({ Policies })
    assert.deepEqual(store.read((txn) => txn.get('acl-tokens', plain.SecretID))?.Policies, [
      { ID: policy!.ID, Name: 'Ops' },
    ])
    assert.match(outcome(tokens({ Policies: [{ ID: '', Name: 'Ops' }] })), /policies linked by Name/)
    const bare = { ServiceIdentities: null, NodeIdentities: null }
    assert.equal(outcome(tokens(bare, { ProhibitUnprivileged: true })), 'Token has no privileges')
    assert.equal(outcome(tokens({ AuthMethod: 'none' })), 'No such auth method with Name: none')
  })

  test('can be bootstrapped once, and again only with the reset index', () => {
    const { store, apply } = setup()
    const bootstrap = (ResetIndex: number) =>
      outcome(apply({ type: 'ACLBootstrap', body: { Token: plain, ResetIndex } }))
    assert.equal(bootstrap(0), 'done')
    assert.equal(bootstrap(0), 'ACL bootstrap no longer allowed')
    assert.equal(bootstrap(9), 'Invalid ACL bootstrap reset index')
    assert.equal(bootstrap(1), 'done')
    assert.equal(
      store.read((txn) => txn.tableIndex('acl-token-bootstrap')),
      4,
    )
  })

  test('cannot be modified by legacy commands unless they are legacy tokens', () => {
    const { store, apply, tokens } = setup()
    const ACL = { ID: 'old', Name: 'n', Type: 'client', Rules: 'r', CreateIndex: 0, ModifyIndex: 0 }
    assert.deepEqual(apply({ type: 'ACL', body: { Op: 'set', ACL } }), { kind: 'text', value: 'old' })
    assert.equal(store.read((txn) => txn.get('acl-tokens', 'old'))?.Description, 'n')
    tokens({})
    assert.match(
      outcome(apply({ type: 'ACL', body: { Op: 'set', ACL: { ...ACL, ID: plain.SecretID } } })),
      /cannot use legacy endpoint/,
    )
    apply({ type: 'ACL', body: { Op: 'delete', ACL } })
    assert.equal(
      store.read((txn) => txn.get('acl-tokens', 'old')),
      undefined,
    )
  })
})

test('names are unique, and built-in objects cannot be changed or deleted', () => {
  const { apply, tokens } = setup()
  const other = { ...policy!, ID: 'ca615337-6213-a8f3-98d3-505a19d3ad49', Name: 'OPS' }
  apply({ type: 'ACLPolicySet', body: { Policies: [policy!] } })
  assert.equal(
    outcome(apply({ type: 'ACLPolicySet', body: { Policies: [other] } })),
    'A policy with name "OPS" already exists',
  )
  const management = { ...policy!, ID: '00000000-0000-0000-0000-000000000001', Name: 'global-management' }
  apply({ type: 'ACLPolicySet', body: { Policies: [management] } })
  assert.match(outcome(apply({ type: 'ACLPolicySet', body: { Policies: [management] } })), /^Changing the Rules/)
  for (const Rules of [MANAGEMENT_RULES, OLDER_MANAGEMENT_RULES]) {
    const result = apply({ type: 'ACLPolicySet', body: { Policies: [{ ...management, Rules, Datacenters: null }] } })
    assert.equal(result.kind, 'done', 'as leaders of all versions write it')
  }
  assert.match(
    outcome(apply({ type: 'ACLPolicyDelete', body: { PolicyIDs: [management.ID] } })),
    /^Deletion of the builtin/,
  )
  tokens({ AccessorID: '00000000-0000-0000-0000-000000000002', SecretID: 'anonymous' })
  const anonymous = ['00000000-0000-0000-0000-000000000002']
  assert.match(
    outcome(apply({ type: 'ACLTokenDelete', body: { TokenIDs: anonymous } })),
    /^Deletion of the builtin anonymous/,
  )
  apply({ type: 'ACLRoleSet', body: { Roles: [role!], AllowMissingLinks: false } })
  const roles = { Roles: [{ ...role!, ID: other.ID }], AllowMissingLinks: false }
  assert.equal(outcome(apply({ type: 'ACLRoleSet', body: roles })), 'A role with name "r" already exists')
})

test('deleting an auth method deletes its binding rules and the tokens of its locality', () => {
  const { store, apply, tokens } = setup()
  assert.match(outcome(apply({ type: 'ACLBindingRuleSet', body: { BindingRules: [rule!] } })), /auth method not found/)
  apply({ type: 'ACLAuthMethodSet', body: { AuthMethods: [method!] } })
  apply({ type: 'ACLBindingRuleSet', body: { BindingRules: [rule!] } })
  tokens({ AuthMethod: 'k8s', Local: true })
  tokens({ AuthMethod: 'k8s', Local: false, SecretID: 'global', AccessorID: 'ca615337-6213-a8f3-98d3-505a19d3ad42' })
  apply({ type: 'ACLAuthMethodDelete', body: { AuthMethodNames: ['K8S', 'none'] } })
  store.read((txn) => {
    assert.deepEqual([...txn.prefix('acl-binding-rules', '')], [])
    assert.deepEqual(
      [...txn.prefix('acl-tokens', '')].map(({ Local }) => Local),
      [true],
    )
    assert.deepEqual(
      ['acl-auth-methods', 'acl-binding-rules', 'acl-tokens'].map((name) => txn.tableIndex(name)),
      [6, 6, 6],
    )
  })
})
