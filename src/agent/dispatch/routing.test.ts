/** Tests that ACL RPCs are routed to the same datacenter as in Consul 1.16.4. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { AclToken } from '../../model/acl/acl.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { type RoutingContext, routeArgs } from './routing.ts'

const PRIMARY: RoutingContext = { aclEnabled: true, datacenter: 'first', primaryDatacenter: 'first', tokens: 'all' }
const REPLICATING: RoutingContext = { ...PRIMARY, datacenter: 'second', tokens: 'local' }
const NOT_REPLICATING: RoutingContext = { ...REPLICATING, tokens: 'none' }

const NO_LOGINS = 'Token replication is required for auth methods to function'

/** The expected target of a request for the second datacenter, made there with and without token replication. */
const TABLE: { methods: Method[]; args?: object; keeping: string; without: string }[] = [
  {
    methods: ['ACL.PolicySet', 'ACL.PolicyDelete', 'ACL.RoleSet', 'ACL.RoleDelete'],
    keeping: 'first',
    without: 'first',
  },
  {
    methods: ['ACL.PolicyRead', 'ACL.PolicyList', 'ACL.RoleRead', 'ACL.RoleList'],
    keeping: 'second',
    without: 'second',
  },
  {
    methods: ['ACL.TokenRead', 'ACL.TokenClone', 'ACL.TokenDelete', 'ACL.TokenList'],
    keeping: 'second',
    without: 'first',
  },
  { methods: ['ACL.TokenSet'], args: { ACLToken: { Local: false } as AclToken }, keeping: 'first', without: 'first' },
  {
    methods: ['ACL.TokenSet'],
    args: { ACLToken: { Local: true } as AclToken },
    keeping: 'second',
    without: 'Local tokens are disabled',
  },
  { methods: ['ACL.AuthMethodSet', 'ACL.BindingRuleList', 'ACL.Login'], keeping: 'second', without: NO_LOGINS },
  { methods: ['KVS.Get', 'Catalog.Register'], keeping: 'second', without: 'second' },
]

function target(method: Method, args: object, context: RoutingContext): string {
  try {
    const { Datacenter } = routeArgs(method, { Datacenter: 'second', ...args } as Args<Method>, context) as {
      Datacenter: string
    }
    return Datacenter
  } catch (error) {
    return (error as Error).message
  }
}

suite('datacenter routing', () => {
  for (const { methods, args = {}, keeping, without } of TABLE) {
    test(`${methods.join(', ')}: ${keeping} with token replication, ${without} without`, () => {
      for (const method of methods) {
        assert.equal(target(method, args, REPLICATING), keeping)
        assert.equal(target(method, args, NOT_REPLICATING), without)
      }
    })
  }

  test('the primary uses the requested datacenter, except for writes of global tokens', () => {
    assert.equal(target('ACL.TokenRead', {}, PRIMARY), 'second')
    assert.equal(target('ACL.TokenSet', { ACLToken: { Local: true } }, PRIMARY), 'second')
    assert.equal(target('ACL.TokenSet', { ACLToken: { Local: false } }, PRIMARY), 'first')
  })

  test('ACL methods use the requested datacenter when ACLs are disabled', () => {
    assert.equal(target('ACL.PolicySet', {}, { ...NOT_REPLICATING, aclEnabled: false }), 'second')
    assert.equal(target('ConfigEntry.Apply', {}, { ...NOT_REPLICATING, aclEnabled: false }), 'first')
  })

  test('exports are written only by a request that is meant for the primary', () => {
    const write = (Datacenter: string, context: RoutingContext) =>
      target('ConfigEntry.Apply', { Datacenter, Entry: { Kind: 'exported-services' } }, context)
    for (const context of [PRIMARY, REPLICATING]) {
      assert.equal(write('first', context), 'first')
      assert.equal(write('second', context), 'exported-services writes must not target secondary datacenters.')
    }
    assert.equal(write('', PRIMARY), '')
    assert.match(write('', REPLICATING), /must target the primary datacenter explicitly/)
  })

  test('lists only global tokens without token replication', () => {
    const request = { IncludeLocal: true, IncludeGlobal: false }
    assert.deepEqual(routeArgs('ACL.TokenList', request, NOT_REPLICATING), {
      IncludeLocal: false,
      IncludeGlobal: true,
      Datacenter: 'first',
    })
    const toPrimary = { ...request, Datacenter: 'first' }
    assert.deepEqual(routeArgs('ACL.TokenList', toPrimary, NOT_REPLICATING), toPrimary)
  })
})
