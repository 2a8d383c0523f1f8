/** Commands by chance of access control: tokens, policies, roles, binding rules, auth methods. */
import { policyHash, roleHash, tokenHash } from '../../../src/core/store/acl/acl-hash.ts'
import {
  type AclLink,
  type AclPolicy,
  type AclRole,
  type AclToken,
  ANONYMOUS_TOKEN_ID,
  MANAGEMENT_POLICY_ID,
} from '../../../src/model/acl.ts'
import { BUILTIN_POLICIES } from '../../../src/model/acl-policies.ts'
import type { Command } from '../../../src/model/command.ts'
import { ACCESSORS, METHODS, POLICIES, ROLES, RULES, SECRETS, SERVICES, type World } from './fixture.ts'

const ENDS = { CreateIndex: 0, ModifyIndex: 0 }

function links(world: World, ids: readonly string[]): AclLink[] | null {
  return world.maybe(() => world.some(ids).map((ID) => ({ ID, Name: world.mostly('', ['old']) })), 0.6)
}

function identities(world: World) {
  return {
    ServiceIdentities: world.maybe(
      () =>
        world.some(SERVICES, 0.3).map((ServiceName) => ({ ServiceName, Datacenters: world.maybe(() => ['dc1'], 0.3) })),
      0.3,
    ),
    NodeIdentities: world.maybe(() => [{ NodeName: 'n1', Datacenter: 'dc1' }], 0.2),
  }
}

function token(world: World): AclToken {
  const n = world.int(ACCESSORS.length)
  const AccessorID = world.chance(0.1) ? ANONYMOUS_TOKEN_ID : ACCESSORS[n]!
  const SecretID =
    AccessorID === ANONYMOUS_TOKEN_ID
      ? 'anonymous'
      : world.mostly(SECRETS[n]!, SECRETS, world.level === '1.8.7' ? 1 : 0.9)
  const made: AclToken = {
    AccessorID,
    SecretID,
    Description: world.one(['', 'd']),
    Policies: links(world, POLICIES),
    Roles: links(world, ROLES),
    ...identities(world),
    Type: '',
    Rules: '',
    Local: world.chance(0.3),
    AuthMethod: world.mostly('', METHODS, 0.7),
    ExpirationTime: world.maybe(() => world.now(), 0.2),
    ExpirationTTL: 0,
    CreateTime: world.now(),
    Hash: null,
    CreateIndex: 0,
    ModifyIndex: world.seen('token', SecretID),
  }
  world.write('token', SecretID)
  return { ...made, Hash: tokenHash(made) }
}

function policy(world: World): AclPolicy {
  // Servers of 1.8 know other rules of them.
  const builtin = world.level !== '1.8.7' && world.chance(0.15) ? world.one(BUILTIN_POLICIES) : undefined
  const made: AclPolicy = {
    ID: builtin?.ID ?? world.one(POLICIES),
    Name: builtin !== undefined && world.chance(0.5) ? builtin.Name : world.one(['ops', 'Ops', 'dev']),
    Description: world.one(['', 'd']),
    Rules: builtin !== undefined && world.chance(0.7) ? builtin.Rules : 'key_prefix "" { policy = "read" }',
    Syntax: 0,
    Datacenters: world.maybe(() => world.some(['dc1', 'dc2']), 0.2),
    Hash: null,
    ...ENDS,
  }
  return { ...made, Hash: policyHash(made) }
}

function role(world: World): AclRole {
  const made: AclRole = {
    ID: world.one(ROLES),
    Name: world.one(['r', 'R', 's', 't']),
    Description: world.one(['', 'd']),
    Policies: links(world, POLICIES),
    ...identities(world),
    Hash: null,
    ...ENDS,
  }
  return { ...made, Hash: roleHash(made) }
}

/** One or two. */
function few<T>(world: World, make: () => T): T[] {
  return Array.from({ length: world.mostly(1, [2]) }, make)
}

export function access(world: World): Command {
  const kinds: (() => Command)[] = [
    () => ({
      type: 'ACLTokenSet',
      body: {
        Tokens: few(world, () => token(world)),
        CAS: world.chance(0.3),
        AllowMissingLinks: world.chance(0.5),
        ProhibitUnprivileged: world.chance(0.1),
        FromReplication: world.chance(0.1),
      },
    }),
    () => ({ type: 'ACLPolicySet', body: { Policies: few(world, () => policy(world)) } }),
    () => ({
      type: 'ACLRoleSet',
      body: { Roles: few(world, () => role(world)), AllowMissingLinks: world.chance(0.5) },
    }),
    () => ({
      type: 'ACLAuthMethodSet',
      body: {
        AuthMethods: few(world, () => ({
          Name: world.one(METHODS),
          Type: world.mostly('jwt', ['kubernetes']),
          DisplayName: world.mostly('', ['J']),
          Description: '',
          MaxTokenTTL: world.one([0, 3600e9]),
          TokenLocality: world.one(['', 'local', 'global']),
          Config: world.maybe(() => ({ BoundIssuer: 'x' }), 0.5),
          ...ENDS,
        })),
      },
    }),
    () => ({
      type: 'ACLBindingRuleSet',
      body: {
        BindingRules: few(world, () => ({
          ID: world.one(RULES),
          Description: '',
          AuthMethod: world.one(METHODS),
          Selector: world.mostly('', ['value.sub==web']),
          BindType: world.one(['service', 'role', 'node']),
          BindName: 'x',
          ...ENDS,
        })),
      },
    }),
    () => ({ type: 'ACLTokenDelete', body: { TokenIDs: world.some([...ACCESSORS, ANONYMOUS_TOKEN_ID], 0.2) } }),
    () => ({ type: 'ACLPolicyDelete', body: { PolicyIDs: world.some([...POLICIES, MANAGEMENT_POLICY_ID], 0.25) } }),
    () => ({ type: 'ACLRoleDelete', body: { RoleIDs: world.some(ROLES, 0.4) } }),
    () => ({ type: 'ACLBindingRuleDelete', body: { BindingRuleIDs: world.some(RULES, 0.4) } }),
    () => ({ type: 'ACLAuthMethodDelete', body: { AuthMethodNames: world.some(METHODS, 0.3) } }),
    () => ({ type: 'ACLBootstrap', body: { Token: token(world), ResetIndex: world.one([0, world.int(world.index)]) } }),
  ]
  // What is set is deleted less often.
  return kinds[world.chance(0.75) ? world.int(5) : 5 + world.int(6)]!()
}
