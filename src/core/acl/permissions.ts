/**
 * Evaluates a set of ACL rules. An exact match takes precedence over prefixes, and a longer prefix over a shorter one.
 * Among rules for the same name, deny beats write, and write beats read. If no rule matches, the datacenter's default
 * policy decides. Where names are looked up without regard to case, a restriction also covers their other spellings.
 */
import { drain, SliceCounter, type Slices } from '../../base/slices.ts'
import { fold } from '../../base/text/text.ts'
import type { Access, Authorizer, Resource } from './authorizer.ts'
import { RESOURCES } from './authorizer.ts'
import type { Level, Rule } from './rules.ts'

/** The decision when no rule matches. */
export type DefaultPolicy = 'allow' | 'deny'

const RANK: Record<Level, number> = { read: 1, list: 2, write: 3, deny: 4 }

/** Up to this many prefixes are scanned linearly, which is cheaper than one lookup per prefix length. */
const LINEAR_SCAN_MAX = 16
/** The work of indexing one rule. */
const RULE_UNITS = 0.5

/** The resources whose names are looked up without regard to case. Sessions are scoped by the names of nodes. */
export const CASE_INSENSITIVE: ReadonlySet<Resource> = new Set([
  'service',
  'intention',
  'node',
  'session',
  'query',
  'role',
])

/** The rules of one resource, indexed by name. */
class RuleIndex<R extends Rule> {
  readonly exact = new Map<string, R>()
  readonly prefixes = new Map<string, R>()
  /** Prefix rules, longest first, if there are few; otherwise empty. */
  #few: R[] = []
  /** Distinct prefix lengths, longest first, if there are many prefixes. */
  #lengths: number[] = []
  readonly #allRulesGrant = { read: true, write: true }
  /** Whether a rule that names something restricts this access, and so concerns other spellings. */
  readonly #restricts = { read: false, write: false }
  /** The rules whose names have capitals, under their names in lower case. */
  #capitalized: RuleIndex<Rule & { original: R }> | undefined

  add(rule: R): void {
    this.#keep(rule)
    if (rule.name === '' || !CASE_INSENSITIVE.has(rule.resource)) return
    this.#restricts.read ||= rule.level === 'deny'
    this.#restricts.write ||= rule.level !== 'write'
    const name = fold(rule.name)
    if (name === rule.name) return
    this.#capitalized ??= new RuleIndex()
    this.#capitalized.#keep({ ...rule, name, original: rule })
  }

  #keep(rule: R): void {
    const rules = rule.prefix ? this.prefixes : this.exact
    const other = rules.get(rule.name)
    if (other === undefined || overrides(rule, other)) rules.set(rule.name, rule)
  }

  seal(): void {
    this.#capitalized?.seal()
    for (const rules of [this.exact, this.prefixes]) {
      for (const { level } of rules.values()) {
        this.#allRulesGrant.read &&= grants(level, 'read')
        this.#allRulesGrant.write &&= grants(level, 'write')
      }
    }
    if (this.prefixes.size <= LINEAR_SCAN_MAX) {
      this.#few = [...this.prefixes.values()].sort((a, b) => b.name.length - a.name.length)
      return
    }
    const lengths = new Set([...this.prefixes.keys()].map((name) => name.length))
    this.#lengths = [...lengths].sort((a, b) => b - a)
  }

  of(name: string): R | undefined {
    return (this.exact.size === 0 ? undefined : this.exact.get(name)) ?? this.ofPrefix(name)
  }

  /**
   * Like `of`, but a rule for another spelling decides if it refuses the access and names more of the name. So a broad
   * grant does not cover `Vault` if `vault` is denied, while a grant for `Vault` itself does.
   */
  deciding(name: string, access: Access): R | undefined {
    const own = this.of(name)
    if (!this.#restricts[access === 'read' ? 'read' : 'write']) return own
    // The store lists a name with a NUL character under the part before that.
    const end = name.indexOf('\0')
    const ofStem = end < 0 ? undefined : this.deciding(name.slice(0, end), access)
    if (ofStem !== undefined && !grants(ofStem.level, access)) return ofStem
    if (own !== undefined && (own.name.length === name.length || !grants(own.level, access))) return own
    const folded = fold(name)
    const lower = folded === name ? own : this.of(folded)
    const capitalized = this.#capitalized?.of(folded)
    const other = capitalized && (lower === undefined || precedes(capitalized, lower)) ? capitalized.original : lower
    const isNarrower = other !== undefined && other.name.length > (own?.name.length ?? 0)
    return isNarrower && !grants(other.level, access) ? other : own
  }

  ofPrefix(name: string): R | undefined {
    for (const rule of this.#few) if (name.startsWith(rule.name)) return rule
    for (const length of this.#lengths) {
      if (length > name.length) continue
      const rule = this.prefixes.get(length === name.length ? name : name.slice(0, length))
      if (rule !== undefined) return rule
    }
    return undefined
  }

  *all(): Generator<R> {
    yield* this.exact.values()
    yield* this.prefixes.values()
  }

  /** Whether the access is granted for every name. */
  grantsAll(access: 'read' | 'write', byDefault: boolean): boolean {
    return this.#allRulesGrant[access] && (byDefault || this.prefixes.has(''))
  }
}

/** Of two rules for the same names. At the same level, the one that allows tokens to live longer. */
function overrides(one: Rule, other: Rule): boolean {
  if (one.level !== other.level) return RANK[one.level] > RANK[other.level]
  return (one.tokenTtlMax ?? Number.POSITIVE_INFINITY) > (other.tokenTtlMax ?? Number.POSITIVE_INFINITY)
}

/** Of two rules that match one name. */
function precedes(one: Rule, other: Rule): boolean {
  if (one.prefix !== other.prefix) return other.prefix
  return (one.name.length - other.name.length || RANK[one.level] - RANK[other.level]) > 0
}

/** Shared empty index for resources without rules, which saves memory across thousands of sets. */
const NO_RULES = new RuleIndex<never>()
const NO_NAMES = Object.fromEntries(RESOURCES.map((resource) => [resource, NO_RULES])) as Record<
  Resource,
  RuleIndex<never>
>

/** The resources whose rules imply each other's, and so are indexed together. */
const FAMILIES: readonly (readonly Resource[])[] = [
  ['service', 'intention'],
  ['operator', 'mesh', 'peering'],
]

/** Permissions that were made of the same rules as a new set, apart from `others`. */
export interface Similar<R extends Rule> {
  permissions: Permissions<R>
  others: readonly Rule[]
}

/** @typeParam R a rule type that may also record where the rule comes from */
export class Permissions<R extends Rule = Rule> {
  /** The number of rules in the indexes that it does not share. */
  ownRules = 0
  #names: Record<Resource, RuleIndex<R>> = { ...NO_NAMES }
  readonly #decisions: Partial<Record<DefaultPolicy, Decisions>> = {}

  /** @param rules absent only for `inSlices` */
  constructor(rules?: Iterable<R>) {
    if (rules !== undefined) drain(this.#load([rules], new SliceCounter(), new Set(RESOURCES)))
  }

  /** @param similar shares its indexes of the resources that do not differ: thousands of tokens differ in one name */
  static *inSlices<R extends Rule>(
    lists: Iterable<Iterable<R>>,
    slice: SliceCounter,
    similar?: Similar<R>,
  ): Slices<Permissions<R>> {
    const permissions = new Permissions<R>()
    const resources = new Set(similar === undefined ? RESOURCES : similar.others.map(({ resource }) => resource))
    for (const family of FAMILIES)
      if (family.some((resource) => resources.has(resource))) for (const resource of family) resources.add(resource)
    if (similar !== undefined) permissions.#names = { ...similar.permissions.#names }
    yield* permissions.#load(lists, slice, resources)
    return permissions
  }

  *#load(lists: Iterable<Iterable<R>>, slice: SliceCounter, resources: ReadonlySet<Resource>): Slices<void> {
    for (const resource of resources) this.#names[resource] = NO_RULES
    for (const rules of lists) {
      for (const rule of rules) {
        if (resources.has(rule.resource)) this.#add(rule)
        if (slice.full(RULE_UNITS)) yield
      }
    }
    for (const rule of resources.has('service') ? this.#names.service.all() : []) {
      this.#addIntentions(rule)
      if (slice.full(RULE_UNITS)) yield
    }
    if (resources.has('operator')) for (const resource of ['mesh', 'peering'] as const) this.#inheritOperator(resource)
    for (const resource of resources) if (this.#names[resource] !== NO_RULES) this.#names[resource].seal()
  }

  #add(rule: R): void {
    if (this.#names[rule.resource] === NO_RULES) this.#names[rule.resource] = new RuleIndex()
    this.#names[rule.resource].add(rule)
    this.ownRules += 1
  }

  /** Read access to a service implies read access to its intentions, unless the rule sets `intentions`. */
  #addIntentions(rule: R): void {
    const { intention } = this.#names
    if ((rule.prefix ? intention.prefixes : intention.exact).has(rule.name)) return
    const level = rule.level === 'deny' ? 'deny' : 'read'
    this.#add({ ...rule, resource: 'intention', level })
  }

  #inheritOperator(resource: 'mesh' | 'peering'): void {
    const operator = this.#names.operator.prefixes.get('')
    if (this.#names[resource].prefixes.size === 0 && operator !== undefined) this.#add({ ...operator, resource })
  }

  /** The rules that are in effect for a resource. */
  rulesOf(resource: Resource): Iterable<R> {
    return this.#names[resource].all()
  }

  /** The deciding rule, if any. */
  rule(resource: Resource, access: Access, segment: string): R | undefined {
    const names = this.#names[resource]
    // The rule for all ACLs decides for every role, unless it only grants less than is asked for.
    const acl = resource === 'role' ? this.#names.acl.prefixes.get('') : undefined
    if (acl !== undefined && (acl.level === 'deny' || grants(acl.level, access))) return acl
    if (access === 'write-prefix') return this.#subtreeRule(names, segment)
    if (access === 'write-any') return some(names, 'write')
    if (access === 'read-any') return some(names, 'read')
    if (access === 'read-all') return every(names, 'read')
    if (resource === 'intention' && segment === '*') {
      return access === 'read' ? some(names, 'read') : every(names, 'write')
    }
    return names.deciding(segment, access)
  }

  /** The deciding rule for a whole subtree: the rule for the prefix, or a rule under it that forbids writes. */
  #subtreeRule(names: RuleIndex<R>, prefix: string): R | undefined {
    const above = names.ofPrefix(prefix)
    if (above !== undefined && above.level !== 'write') return above
    for (const rule of names.all()) if (rule.level !== 'write' && rule.name.startsWith(prefix)) return rule
    return above
  }

  /** The decision functions under a default policy. Computed once and shared by all tokens with these rules. */
  decisions(defaultPolicy: DefaultPolicy): Decisions {
    this.#decisions[defaultPolicy] ??= this.#decide(defaultPolicy)
    return this.#decisions[defaultPolicy]
  }

  #decide(defaultPolicy: DefaultPolicy): Decisions {
    const granted = (access: 'read' | 'write') =>
      RESOURCES.filter((resource) =>
        this.#names[resource === 'role' ? 'acl' : resource].grantsAll(
          access,
          allowedByDefault(resource, defaultPolicy),
        ),
      )
    if (granted('write').length === RESOURCES.length) return { all: true, allowed: () => true }
    // Fast path for list filtering: most tokens that can read one service can read all, which needs no lookup.
    const readable = sharedSet(granted('read'))
    return {
      all: false,
      allowed: (resource, access, segment) => {
        if (access === 'read' && readable.has(resource)) return true
        const rule = this.rule(resource, access, segment)
        return rule === undefined ? allowedByDefault(resource, defaultPolicy) : grants(rule.level, access)
      },
    }
  }
}

/** At most one for each subset of the resources. */
const resourceSets = new Map<string, ReadonlySet<Resource>>()

function sharedSet(resources: readonly Resource[]): ReadonlySet<Resource> {
  const key = resources.join()
  if (!resourceSets.has(key)) resourceSets.set(key, new Set(resources))
  return resourceSets.get(key)!
}

type Decisions = Pick<Authorizer, 'all' | 'allowed'>

/** A rule that grants the access; otherwise the catch-all rule, which then denies it. */
function some<R extends Rule>(names: RuleIndex<R>, access: 'read' | 'write'): R | undefined {
  for (const rule of names.all()) if (grants(rule.level, access)) return rule
  return names.prefixes.get('')
}

/** A rule that denies the access; otherwise the catch-all rule. */
function every<R extends Rule>(names: RuleIndex<R>, access: 'read' | 'write'): R | undefined {
  for (const rule of names.all()) if (!grants(rule.level, access)) return rule
  return names.prefixes.get('')
}

export function grants(level: Level, access: Access): boolean {
  if (level === 'write') return true
  if (level === 'deny') return false
  return access === 'read' || access === 'read-any' || access === 'read-all' || (access === 'list' && level === 'list')
}

/** The default policy never grants access to ACLs. */
export function allowedByDefault(resource: Resource, defaultPolicy: DefaultPolicy): boolean {
  return defaultPolicy === 'allow' && resource !== 'acl' && resource !== 'role'
}

export function makeAuthorizer(permissions: Permissions, defaultPolicy: DefaultPolicy, accessor: string): Authorizer {
  const { all, allowed } = permissions.decisions(defaultPolicy)
  return { allowed, all, accessor, rules: permissions, intentionDefaultAllow: defaultPolicy === 'allow' }
}
