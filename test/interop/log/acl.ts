/** Generates random ACL commands for tokens, policies, roles, binding rules and auth methods. */

import {
  type AclLink,
  type AclPolicy,
  type AclRole,
  type AclToken,
  ANONYMOUS_TOKEN_ID,
  MANAGEMENT_POLICY_ID,
} from '../../../src/model/acl/acl.ts'
import { policyHash, roleHash, tokenHash } from '../../../src/model/acl/hash.ts'
import { BUILTIN_POLICIES } from '../../../src/model/acl/policies.ts'
import type { Command } from '../../../src/model/command.ts'
import { ACCESSORS, type CommandGenerator, METHODS, POLICIES, ROLES, RULES, SECRETS, SERVICES } from './fixture.ts'

const NO_INDEXES = { CreateIndex: 0, ModifyIndex: 0 }

function links(gen: CommandGenerator, ids: readonly string[]): AclLink[] | null {
  return gen.maybe(() => gen.some(ids).map((ID) => ({ ID, Name: gen.mostly('', ['old']) })), 0.6)
}

function identities(gen: CommandGenerator) {
  return {
    ServiceIdentities: gen.maybe(
      () => gen.some(SERVICES, 0.3).map((ServiceName) => ({ ServiceName, Datacenters: gen.maybe(() => ['dc1'], 0.3) })),
      0.3,
    ),
    NodeIdentities: gen.maybe(() => [{ NodeName: 'n1', Datacenter: 'dc1' }], 0.2),
  }
}

function token(gen: CommandGenerator): AclToken {
  const n = gen.int(ACCESSORS.length)
  const AccessorID = gen.chance(0.1) ? ANONYMOUS_TOKEN_ID : ACCESSORS[n]!
  const SecretID =
    AccessorID === ANONYMOUS_TOKEN_ID ? 'anonymous' : gen.mostly(SECRETS[n]!, SECRETS, gen.level === '1.8.7' ? 1 : 0.9)
  const row: AclToken = {
    AccessorID,
    SecretID,
    Description: gen.one(['', 'd']),
    Policies: links(gen, POLICIES),
    Roles: links(gen, ROLES),
    ...identities(gen),
    Type: '',
    Rules: '',
    Local: gen.chance(0.3),
    AuthMethod: gen.mostly('', METHODS, 0.7),
    ExpirationTime: gen.maybe(() => gen.now(), 0.2),
    ExpirationTTL: 0,
    CreateTime: gen.now(),
    Hash: null,
    CreateIndex: 0,
    ModifyIndex: gen.casIndex('token', SecretID),
  }
  gen.write('token', SecretID)
  return { ...row, Hash: tokenHash(row) }
}

function policy(gen: CommandGenerator): AclPolicy {
  // Consul 1.8 servers have different rules for the built-in policies.
  const builtin = gen.level !== '1.8.7' && gen.chance(0.15) ? gen.one(BUILTIN_POLICIES) : undefined
  const row: AclPolicy = {
    ID: builtin?.ID ?? gen.one(POLICIES),
    Name: builtin !== undefined && gen.chance(0.5) ? builtin.Name : gen.one(['ops', 'Ops', 'dev']),
    Description: gen.one(['', 'd']),
    Rules: builtin !== undefined && gen.chance(0.7) ? builtin.Rules : 'key_prefix "" { policy = "read" }',
    Syntax: 0,
    Datacenters: gen.maybe(() => gen.some(['dc1', 'dc2']), 0.2),
    Hash: null,
    ...NO_INDEXES,
  }
  return { ...row, Hash: policyHash(row) }
}

function role(gen: CommandGenerator): AclRole {
  const row: AclRole = {
    ID: gen.one(ROLES),
    Name: gen.one(['r', 'R', 's', 't']),
    Description: gen.one(['', 'd']),
    Policies: links(gen, POLICIES),
    ...identities(gen),
    Hash: null,
    ...NO_INDEXES,
  }
  return { ...row, Hash: roleHash(row) }
}

/** Generates one or two items. */
function few<T>(gen: CommandGenerator, make: () => T): T[] {
  return Array.from({ length: gen.mostly(1, [2]) }, make)
}

export function aclCommand(gen: CommandGenerator): Command {
  const kinds: (() => Command)[] = [
    () => ({
      type: 'ACLTokenSet',
      body: {
        Tokens: few(gen, () => token(gen)),
        CAS: gen.chance(0.3),
        AllowMissingLinks: gen.chance(0.5),
        ProhibitUnprivileged: gen.chance(0.1),
        FromReplication: gen.chance(0.1),
      },
    }),
    () => ({ type: 'ACLPolicySet', body: { Policies: few(gen, () => policy(gen)) } }),
    () => ({
      type: 'ACLRoleSet',
      body: { Roles: few(gen, () => role(gen)), AllowMissingLinks: gen.chance(0.5) },
    }),
    () => ({
      type: 'ACLAuthMethodSet',
      body: {
        AuthMethods: few(gen, () => ({
          Name: gen.one(METHODS),
          Type: gen.mostly('jwt', ['kubernetes']),
          DisplayName: gen.mostly('', ['J']),
          Description: '',
          MaxTokenTTL: gen.one([0, 3600e9]),
          TokenLocality: gen.one(['', 'local', 'global']),
          Config: gen.maybe(() => ({ BoundIssuer: 'x' }), 0.5),
          ...NO_INDEXES,
        })),
      },
    }),
    () => ({
      type: 'ACLBindingRuleSet',
      body: {
        BindingRules: few(gen, () => ({
          ID: gen.one(RULES),
          Description: '',
          AuthMethod: gen.one(METHODS),
          Selector: gen.mostly('', ['value.sub==web']),
          BindType: gen.one(['service', 'role', 'node']),
          BindName: 'x',
          ...NO_INDEXES,
        })),
      },
    }),
    () => ({ type: 'ACLTokenDelete', body: { TokenIDs: gen.some([...ACCESSORS, ANONYMOUS_TOKEN_ID], 0.2) } }),
    () => ({ type: 'ACLPolicyDelete', body: { PolicyIDs: gen.some([...POLICIES, MANAGEMENT_POLICY_ID], 0.25) } }),
    () => ({ type: 'ACLRoleDelete', body: { RoleIDs: gen.some(ROLES, 0.4) } }),
    () => ({ type: 'ACLBindingRuleDelete', body: { BindingRuleIDs: gen.some(RULES, 0.4) } }),
    () => ({ type: 'ACLAuthMethodDelete', body: { AuthMethodNames: gen.some(METHODS, 0.3) } }),
    () => ({ type: 'ACLBootstrap', body: { Token: token(gen), ResetIndex: gen.one([0, gen.int(gen.index)]) } }),
  ]
  // Deletions are less frequent than writes.
  return kinds[gen.chance(0.75) ? gen.int(5) : 5 + gen.int(6)]!()
}
