/**
 * The guards of ACLs: a permission that a holder has, or lacks, both before and after a run stays so throughout. Names
 * that the same rules match get the same decisions, so it is enough to ask about the names in the rules.
 */
import { attempt } from '../../../base/attempt.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { fold } from '../../../base/text/text.ts'
import type { Access, Resource } from '../../../core/acl/authorizer.ts'
import {
  allowedByDefault,
  CASE_INSENSITIVE,
  type DefaultPolicy,
  grants,
  Permissions,
} from '../../../core/acl/permissions.ts'
import { parseRules, type Rule } from '../../../core/acl/rules.ts'
import { UNNAMED } from '../../../model/acl/rule-words.ts'
import { dependency, type Guard, type IsDone } from './guards.ts'
import { type Conditions, type Grant, type Holder, Holders, type Token } from './holders.ts'
import { type Change, type Definition, type Fields, type Item, subjectOf, titleOf } from './items.ts'
import { linksOf } from './references.ts'

export interface AclFacts {
  /** All ACL objects, with the rules of the policies. */
  stored: readonly Item[]
  tokens: readonly Token[]
  /** The accessor ID of the command's own token. */
  caller?: string
  defaultPolicy: DefaultPolicy
  /** The nearest is first. */
  datacenters: readonly string[]
}

/** The changes of secret keys, and the one change that stands for those of all keys in the order. */
export interface SecretWrites {
  changes: readonly Change[]
  step: Change | undefined
}

interface HeldRule extends Rule {
  when: Conditions
}

interface Question {
  resource: Resource
  access: Access
  segment: string
  /** Those that can decide it. */
  rules: readonly HeldRule[]
}

/** The rules of one resource imply those of the others in its family. */
const FAMILIES: Partial<Record<Resource, readonly Resource[]>> = {
  service: ['service', 'intention'],
  operator: ['operator', 'mesh', 'peering'],
}
const HEADS: Partial<Record<Resource, Resource>> = { intention: 'service', mesh: 'operator', peering: 'operator' }
/** The most that an identity has for one resource. */
const IDENTITY_RULES_MAX = 3
/** Follows a prefix, for a name that has no rule of its own. */
const ANY_REST = '\0'

/** What an object links to is created before it, and deleted after it. */
export function aclDependencies(changes: readonly Change[]): Guard[] {
  const byId = new Map(changes.map((change) => [subjectOf(change).id, change]))
  const targetsOf = (item: Item | undefined) => (item ? linksOf(item) : []).flatMap((id) => byId.get(id) ?? [])
  return changes.flatMap((user) => [
    ...targetsOf(user.after).flatMap((target) =>
      target.action === 'create' || attributesOf(target.before) !== attributesOf(target.after)
        ? dependency(target, user)
        : [],
    ),
    ...targetsOf(user.before).flatMap((target) => (target.action === 'delete' ? dependency(user, target) : [])),
  ])
}

/** The settings of an auth method that define which attributes its binding rules may use. */
function attributesOf(item: Item | undefined): string {
  const config = ((item as Definition | undefined)?.fields.Config ?? {}) as Fields
  return JSON.stringify(Object.entries(config).filter(([name]) => /ClaimMappings|IAMEntity/i.test(name)))
}

export function aclGuards(changes: readonly Change[], secrets: SecretWrites, facts: AclFacts): Guard[] {
  const collector = new Collector(facts.defaultPolicy, secrets)
  for (const holder of new Holders(changes, facts.stored, facts.datacenters[0] ?? '').all(facts.tokens, facts.caller)) {
    for (const datacenter of facts.datacenters) {
      const applies = ({ policy: { Datacenters } }: Grant) => !Datacenters?.length || Datacenters.includes(datacenter)
      collector.add({ ...holder, grants: holder.grants.filter(applies) })
    }
  }
  return collector.guards
}

/** Each check indexes the rules that are in force. */
const costOf = (rules: readonly Rule[]) => 30 + rules.length

const changesIn = (held: readonly { when: Conditions }[]) => [
  ...new Set(held.flatMap(({ when }) => when.map(([change]) => change))),
]

/** Thousands of holders share their rules, so each distinct question gets one guard, named after its first holder. */
class Collector {
  readonly guards: Guard[] = []
  readonly #defaultPolicy: DefaultPolicy
  readonly #secrets: SecretWrites
  readonly #parsed = new Map<string, Map<Resource, Rule[]>>()
  readonly #numbers = new Map<object, number>()
  /** Whether only hypothetical holders have had it. */
  readonly #seen = new Map<string, boolean>()

  constructor(defaultPolicy: DefaultPolicy, secrets: SecretWrites) {
    this.#defaultPolicy = defaultPolicy
    this.#secrets = secrets
  }

  add(holder: Holder): void {
    const parts = holder.grants.flatMap(({ policy, when }) =>
      Array.from(this.#rulesOf(policy.Rules), ([head, rules]) => ({ head, rules, when })),
    )
    for (const [head, own] of Map.groupBy(parts, (part) => part.head)) {
      const { length } = changesIn(own)
      if (length === 0 || !this.#isNew(holder, this.#shapeOf(head, own))) continue
      const held = own.flatMap(({ rules, when }) => rules.map((rule) => ({ ...rule, when })))
      if (length > 1) for (const question of questionsAbout(head, held)) this.#guardPermission(holder, question)
      if (head === 'key') this.#guardSecrets(holder, held)
    }
  }

  /** Equal for tokens that differ only in the name of their own service or node, if the same rules match that name. */
  #shapeOf(head: Resource, parts: readonly { rules: readonly Rule[]; when: Conditions }[]): unknown {
    const matchesOf = (name: string) =>
      parts.map(({ rules }) =>
        [...rules.keys()].filter((at) =>
          rules[at]!.prefix ? name.startsWith(rules[at]!.name) : name === rules[at]!.name,
        ),
      )
    return parts.map(({ rules, when }) => {
      if (head === 'key' || when.length > 0 || rules.length > IDENTITY_RULES_MAX)
        return [this.#number(rules), this.#keyOf(when)]
      return rules.map(({ resource, level, prefix, name }) => [resource, level, prefix ? name : matchesOf(name)])
    })
  }

  #guardPermission(holder: Holder, question: Question): void {
    const { resource, access, segment, rules } = question
    const changes = changesIn(rules)
    if (changes.length < 2) return
    const described = rules.map((rule) => [rule.resource, rule.prefix, rule.name, rule.level, this.#keyOf(rule.when)])
    if (!this.#isNew(holder, [resource, access, segment, described])) return
    const allows = this.#decider(question)
    const wasAllowed = allows(() => false)
    if (wasAllowed !== allows(() => true)) return
    const loss = holder.isCaller ? 'lockout' : 'outage'
    this.guards.push({
      changes,
      isBreached: (isDone) => allows(isDone) !== wasAllowed,
      cost: costOf(rules),
      kind: wasAllowed ? loss : 'exposure',
      isHypothetical: holder.isHypothetical,
      text: `${holder.title} ${wasAllowed ? 'lacks' : 'has'} ${permissionText(question)}`,
    })
  }

  /** A holder who loses access must not see the new value, nor one who gains it the old. */
  #guardSecrets({ title, isHypothetical }: Holder, held: readonly HeldRule[]): void {
    const { changes, step } = this.#secrets
    if (step === undefined) return
    const matching = matcherOf(held)
    for (const change of changes) {
      const { name } = subjectOf(change)
      const rules = matching(name)
      const allows = this.#decider({ resource: 'key', access: 'read', segment: name, rules })
      const losesAccess = allows(() => false)
      const forbidden = losesAccess ? change.after : change.before
      if (losesAccess === allows(() => true) || forbidden === undefined) continue
      this.guards.push({
        changes: [...changesIn(rules), step],
        isBreached: (isDone) => isDone(step) === losesAccess && allows(isDone),
        cost: costOf(rules),
        kind: 'exposure',
        // The old value is on its way out, so the new one matters more.
        isHypothetical: isHypothetical || !losesAccess,
        text: `${title} can read the ${losesAccess ? 'new' : 'old'} value of ${titleOf(forbidden)}`,
      })
    }
  }

  #decider({ resource, access, segment, rules }: Question): (isDone: IsDone) => boolean {
    return (isDone) => {
      const inForce = rules.filter(({ when }) => when.every(([change, done]) => isDone(change) === done))
      const rule = new Permissions(inForce).rule(resource, access, segment)
      return rule === undefined ? allowedByDefault(resource, this.#defaultPolicy) : grants(rule.level, access)
    }
  }

  /** By the head of their family. A stored policy that cannot be parsed grants nothing. */
  #rulesOf(text: string): Map<Resource, Rule[]> {
    if (!this.#parsed.has(text))
      this.#parsed.set(
        text,
        Map.groupBy(attempt(() => parseRules(text)) ?? [], ({ resource }) => HEADS[resource] ?? resource),
      )
    return this.#parsed.get(text)!
  }

  #isNew({ isHypothetical }: Holder, description: unknown): boolean {
    const key = JSON.stringify(description)
    const wasHypothetical = this.#seen.get(key)
    if (wasHypothetical === false || wasHypothetical === isHypothetical) return false
    this.#seen.set(key, isHypothetical)
    return true
  }

  #keyOf(when: Conditions): string {
    return when.map(([change, isDone]) => `${isDone ? '+' : '-'}${this.#number(change)}`).join('')
  }

  #number(value: object): number {
    if (!this.#numbers.has(value)) this.#numbers.set(value, this.#numbers.size)
    return this.#numbers.get(value)!
  }
}

/** @returns a lookup of the rules that match a name, in any spelling that finds the same rows */
function matcherOf(held: readonly HeldRule[]): (name: string) => HeldRule[] {
  const keyOf = held.some(({ resource }) => CASE_INSENSITIVE.has(resource)) ? fold : String
  const byName = Map.groupBy(held, ({ name }) => keyOf(name))
  const lengths = [...new Set([...byName.keys()].map(({ length }) => length))]
  return (given) => {
    const name = keyOf(given)
    return lengths
      .flatMap((length) => (length <= name.length && byName.get(name.slice(0, length))) || [])
      .filter((rule) => rule.prefix || keyOf(rule.name) === name)
  }
}

function* questionsAbout(head: Resource, held: readonly HeldRule[]): Generator<Question> {
  const matching = matcherOf(held)
  const accesses: Access[] = head === 'key' ? ['read', 'list', 'write'] : ['read', 'write']
  for (const segment of new Set(held.map(({ prefix, name }) => (prefix ? name + ANY_REST : name)))) {
    const rules = matching(segment)
    for (const resource of FAMILIES[head] ?? [head])
      for (const access of accesses) yield { resource, access, segment, rules }
  }
  // The remaining permissions depend on the rules of many names.
  if (head === 'service' || head === 'node') yield { resource: head, access: 'read-all', segment: '', rules: held }
  if (head === 'service') {
    yield { resource: head, access: 'write-any', segment: '', rules: held }
    for (const access of accesses) yield { resource: 'intention', access, segment: '*', rules: held }
  }
  if (head === 'key') yield* treeQuestions(held, matching)
}

/** Whether a whole tree may be deleted. The answers differ only where a rule's name ends, or where two names fork. */
function* treeQuestions(held: readonly HeldRule[], matching: (name: string) => HeldRule[]): Generator<Question> {
  const sorted = held.toSorted((a, b) => Number(a.name > b.name) - Number(a.name < b.name))
  const trees = new Map<string, number>()
  for (const [at, { name }] of sorted.entries()) {
    const previous = sorted[at - 1]?.name ?? ''
    let shared = 0
    while (shared < previous.length && previous[shared] === name[shared]) shared += 1
    for (const tree of [name, name.slice(0, shared), name.slice(0, -1)]) trees.set(tree, at)
  }
  for (const [segment, at] of trees) {
    let [start, end] = [at, at]
    while (sorted[start - 1]?.name.startsWith(segment)) start -= 1
    while (sorted[end]?.name.startsWith(segment)) end += 1
    yield {
      resource: 'key',
      access: 'write-prefix',
      segment,
      rules: [...matching(segment), ...sorted.slice(start, end)],
    }
  }
}

function permissionText({ resource, access, segment }: Question): string {
  if (access === 'read-all') return `${resource}:read on all names`
  if (access === 'write-any') return `${resource}:write on any name`
  if (access === 'write-prefix') return `${resource}:write on the whole tree ${quoteGo(segment)}`
  if (UNNAMED.some((each) => each === resource)) return `${resource}:${access}`
  const names = segment.endsWith(ANY_REST) ? `the prefix ${quoteGo(segment.slice(0, -1))}` : quoteGo(segment)
  return `${resource}:${access} on ${names}`
}
