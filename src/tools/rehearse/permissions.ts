/** Chooses what to ask about each token: every kind of access, at and around the names in its rules. */

import { attempt } from '../../base/attempt.ts'
import { type Random, shuffle } from '../../base/random.ts'
import { drain, SliceCounter } from '../../base/slices.ts'
import { RESOURCES, type Resource } from '../../core/acl/authorizer.ts'
import { collectPolicies, type Directory } from '../../core/acl/grants.ts'
import { parseRules, type Rule } from '../../core/acl/rules.ts'
import type { AclPolicy, AclToken } from '../../model/acl/acl.ts'
import type { GrantKind } from '../../model/acl/grant-kinds.ts'
import type { Planned } from './question.ts'
import { tokenRows } from './reads.ts'

export const AUTHORIZE = '/v1/internal/acl/authorize'
/** Consul's limit for one request. */
const PROBES_MAX = 64
/** Consul 1.8 fails a request with one of the others. */
const CONSUL_RESOURCES = RESOURCES.filter((each) => each !== 'role')
const OLDEST_RESOURCES = CONSUL_RESOURCES.filter((each) => each !== 'mesh' && each !== 'peering')

export type Token = Pick<AclToken, 'AccessorID' | GrantKind>

interface Policy {
  rules: Rule[]
  /** What it grants for each service name or prefix. */
  services: Map<string, string>
  /** The keys of `services` that Consul overwrites when it resolves some token. */
  merged: Set<string>
}

const keyOf = ({ prefix, name }: Rule) => `${prefix ? '*' : '='}${name}`
const covers = (key: string, name: string) => (key[0] === '*' ? name.startsWith(key.slice(1)) : name === key.slice(1))

export class Permissions {
  readonly #parsed = new Map<string, Policy>()
  readonly #policies = new Map<Token, Policy[]>()
  readonly #merging = new Set<Token>()

  constructor(tokens: Token[], directory: Directory, datacenter: string) {
    const merges = new Map<string, boolean>()
    for (const token of tokens) {
      const stored = drain(collectPolicies(token, directory, datacenter, new SliceCounter()))
      const policies = stored.map((policy) => this.#parse(policy))
      this.#policies.set(token, policies)
      const key = stored.map(({ ID }) => ID).join()
      if (!merges.has(key)) merges.set(key, markMerged(policies))
      if (merges.get(key)) this.#merging.add(token)
    }
  }

  /** @param hasAllResources whether Consul knows `mesh` and `peering` */
  question(token: Token, hasAllResources: boolean, random: Random): Planned {
    // Resolving a dormant token of this kind would change what other tokens may do (`mergedRules` among the intended
    // differences). Source: Consul's acl/policy_merger.go.
    if (this.#merging.has(token)) return "using a token with two rules for one service alters Consul's cached policies"
    const policies = this.#policies.get(token)!
    const general = (hasAllResources ? CONSUL_RESOURCES : OLDEST_RESOURCES).flatMap((resource) =>
      probes(resource, 'other'),
    )
    const named = policies.flatMap(({ rules }) => rules).filter(({ name }) => name !== '')
    const specific = shuffle(named, random)
      .slice(0, PROBES_MAX)
      .flatMap(({ resource, name }) => [
        ...probes(resource, name),
        ...probes(resource, `${name}x`),
        ...(resource === 'service' ? probes('intention', name) : []),
      ])
    const body = JSON.stringify([...general, ...shuffle(specific, random)].slice(0, PROBES_MAX))
    return {
      label: `POST ${AUTHORIZE}`,
      url: AUTHORIZE,
      authorize: { accessor: token.AccessorID, body },
      isMerged: (service) => policies.some(({ merged }) => [...merged].some((key) => covers(key, service))),
      sources: (_, read) => tokenRows(token.AccessorID, read),
    }
  }

  #parse({ ID, Rules }: AclPolicy): Policy {
    const known = this.#parsed.get(ID)
    if (known !== undefined) return known
    // Rules that we cannot parse show as a difference when their token is asked.
    const policy: Policy = { rules: attempt(() => parseRules(Rules)) ?? [], services: new Map(), merged: new Set() }
    for (const rule of policy.rules) {
      if (rule.resource !== 'service' && rule.resource !== 'intention') continue
      policy.services.set(keyOf(rule), `${policy.services.get(keyOf(rule)) ?? ''} ${rule.resource}:${rule.level}`)
    }
    this.#parsed.set(ID, policy)
    return policy
  }
}

/** @returns whether the policies disagree about a service */
function markMerged(policies: Policy[]): boolean {
  const grants = policies.flatMap((policy) => [...policy.services].map(([key, grant]) => ({ policy, key, grant })))
  const conflicts = [...Map.groupBy(grants, ({ key }) => key).values()].filter((same) =>
    same.some(({ grant }) => grant !== same[0]!.grant),
  )
  for (const { policy, key } of conflicts.flat()) policy.merged.add(key)
  return conflicts.length > 0
}

function probes(Resource: Resource, Segment: string) {
  const kinds = Resource === 'key' ? ['read', 'list', 'write', 'write-prefix'] : ['read', 'write']
  return kinds.map((Access) => ({ Resource, Segment, Access }))
}
