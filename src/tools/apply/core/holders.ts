/** Who holds ACL rules during a run: tokens, roles and new logins, and when each of their policies applies. */

import { drain, SliceCounter } from '../../../base/slices.ts'
import { fold } from '../../../base/text/text.ts'
import { collectPolicies } from '../../../core/acl/grants.ts'
import type { AclBindingRule, AclPolicy, AclRole } from '../../../model/acl/acl.ts'
import { IDENTITY_KINDS, type IdentityKind } from '../../../model/acl/grant-kinds.ts'
import { rowOf } from './definitions.ts'
import { type Change, type Definition, type Fields, type Item, idOf, titleOf } from './items.ts'
import { isInterpolated, linksOf } from './references.ts'

/** The changes that must have been made, or must not. */
export type Conditions = readonly (readonly [change: Change, isDone: boolean])[]

export interface Grant {
  policy: Pick<AclPolicy, 'Rules' | 'Datacenters'>
  when: Conditions
}

export interface Holder {
  title: string
  grants: Grant[]
  /** Nobody is known to hold exactly these grants. */
  isHypothetical: boolean
  isCaller?: boolean
}

type Identities = { [Kind in IdentityKind]?: unknown }

/** As the HTTP API lists it. */
export interface Token extends Identities {
  AccessorID: string
  Policies?: readonly { Name?: string }[] | null
  Roles?: readonly { Name?: string }[] | null
}

interface Version {
  item: Definition
  when: Conditions
}

/** For one auth method: each selector alone, and up to this many combinations, the smallest first. */
const COMBINATIONS_MAX = 1000
/** Stands for the attribute of an identity in the name of its service or node. */
const SOME_NAME = 'some-name'

const only = (when: Conditions, grants: readonly Grant[]) =>
  grants.map((grant): Grant => ({ policy: grant.policy, when: [...when, ...grant.when] }))

export class Holders {
  /** Those of each ID: one if it stays as it is. */
  readonly #versions: Map<string, Version[]>
  readonly #byKind: Map<string, Version[]>
  readonly #grants = new Map<string, Grant[]>()
  readonly #datacenter: string

  constructor(changes: readonly Change[], stored: readonly Item[], datacenter: string) {
    const replaced = new Set(changes.map(({ before }) => before?.id))
    const version = (item: Item | undefined, when: Conditions) => (item && item.kind !== 'key' ? [{ item, when }] : [])
    const all = [
      ...stored.flatMap((item) => (replaced.has(item.id) ? [] : version(item, []))),
      ...changes.flatMap((each) => [...version(each.before, [[each, false]]), ...version(each.after, [[each, true]])]),
    ]
    this.#versions = Map.groupBy(all, ({ item }) => item.id)
    this.#byKind = Map.groupBy(all, ({ item }) => item.kind)
    this.#datacenter = datacenter
  }

  /** @param caller the accessor ID of the command's own token, which comes first */
  *all(tokens: readonly Token[], caller?: string): Generator<Holder> {
    const isCaller = ({ AccessorID }: Token) => AccessorID === caller
    for (const token of tokens.toSorted((a, b) => Number(isCaller(b)) - Number(isCaller(a)))) {
      const linked = (kind: 'policy' | 'role', links: Token['Roles']) =>
        (links ?? []).flatMap(({ Name = '' }) => this.#grantsOf(idOf(kind, Name)))
      const grants = [...linked('policy', token.Policies), ...linked('role', token.Roles)]
      if (grants.every(({ when }) => when.length === 0)) continue
      yield {
        title: `the token ${token.AccessorID}`,
        grants: [...grants, ...identityGrants(token)],
        isHypothetical: false,
        isCaller: isCaller(token),
      }
    }
    for (const [id, versions] of this.#versions) {
      const { item } = versions[0]!
      if (item.kind === 'auth-method') yield* this.#logins(versions)
      // Other datacenters have tokens that are not listed here.
      if (item.kind === 'role' && item.stored !== undefined)
        yield { title: `a token with ${titleOf(item)}`, grants: this.#grantsOf(id), isHypothetical: true }
    }
  }

  /** @param id of a policy or a role */
  #grantsOf(id: string): Grant[] {
    const grants =
      this.#grants.get(id) ??
      (this.#versions.get(id) ?? []).flatMap(({ item, when }) => {
        if (item.kind === 'policy') return [{ policy: rowOf<AclPolicy>(item.kind, item.fields), when }]
        return only(when, [...linksOf(item).flatMap((link) => this.#grantsOf(link)), ...identityGrants(item.fields)])
      })
    this.#grants.set(id, grants)
    return grants
  }

  /** A token from a login keeps its bindings after the run. Identities are told apart by the selectors they match. */
  *#logins(versions: readonly Version[]): Generator<Holder> {
    const { item: method } = versions[0]!
    const rules = (this.#byKind.get('binding-rule') ?? [])
      .filter(({ item }) => linksOf(item).includes(method.id))
      .map(({ item, when }) => ({ rule: rowOf<AclBindingRule>(item.kind, item.fields), when }))
    const bySelector = Map.groupBy(rules, ({ rule }) => rule.Selector)
    const callers: [string, Conditions][] = [['', []]]
    if (new Set(versions.map(({ item }) => JSON.stringify(item.fields.Config))).size > 1) {
      callers.push(
        [' that only its old Config accepts', versions[0]!.when],
        [' that only its new Config accepts', versions[1]!.when],
      )
    }
    for (const selectors of combinationsOf([...bySelector.keys()].filter(Boolean))) {
      const matching = ['', ...selectors].flatMap((selector) => bySelector.get(selector) ?? [])
      const where = selectors.length > 0 ? ` (${selectors.join('; ')})` : ''
      for (const attribute of new Set([SOME_NAME, ...matching.flatMap(({ rule }) => this.#attributesFor(rule))])) {
        const grants = matching.flatMap(({ rule, when }) => only(when, this.#boundBy(rule, attribute)))
        for (const [which, when] of callers) {
          const isHypothetical = selectors.length > 1
          yield { title: `a login with ${titleOf(method)}${which}${where}`, grants: only(when, grants), isHypothetical }
        }
      }
    }
  }

  /** The attributes for which a rule binds a role or a policy that exists. */
  #attributesFor({ BindType, BindName }: AclBindingRule): string[] {
    if (!isInterpolated(BindName)) return []
    const [start, end] = fixedEnds(fold(BindName))
    return (this.#byKind.get(BindType) ?? [])
      .map(({ item }) => fold(item.name))
      .filter((name) => name.startsWith(start) && name.endsWith(end))
      .map((name) => name.slice(start.length, name.length - end.length))
  }

  #boundBy({ BindType, BindName, BindVars }: AclBindingRule, attribute: string): Grant[] {
    const filled = (name: string) => (isInterpolated(name) ? fixedEnds(name).join(attribute) : name)
    const name = filled(BindName)
    if (BindType === 'role' || BindType === 'policy') return this.#grantsOf(idOf(BindType, name))
    if (BindType === 'service') return identityGrants({ ServiceIdentities: [{ ServiceName: name }] })
    if (BindType === 'node')
      return identityGrants({ NodeIdentities: [{ NodeName: name, Datacenter: this.#datacenter }] })
    const TemplateVariables = { Name: filled(BindVars?.Name ?? '') }
    return identityGrants({ TemplatedPolicies: [{ TemplateName: BindName, TemplateVariables }] })
  }
}

const fixedEnds = (name: string) => [name.slice(0, name.indexOf('$')), name.slice(name.lastIndexOf('}') + 1)] as const

const NO_DIRECTORY = { policy: () => undefined, role: () => undefined }

function identityGrants(holder: Identities | Fields): Grant[] {
  const role = rowOf<AclRole>('role', Object.fromEntries(IDENTITY_KINDS.map((kind) => [kind, holder[kind]])))
  const policies = drain(collectPolicies({ ...role, Roles: null }, NO_DIRECTORY, undefined, new SliceCounter()))
  return policies.map((policy) => ({ policy, when: [] }))
}

/** The sets of selectors that one identity may match. Different values of a field exclude each other. */
function combinationsOf(selectors: readonly string[]): string[][] {
  const required = selectors.map(requiredValues)
  const areCompatible = (a: number, b: number) =>
    required[a]!.every(([field, value]) => required[b]!.every((other) => other[0] !== field || other[1] === value))
  const combinations = selectors.map((_, at) => [at])
  const countMax = selectors.length + COMBINATIONS_MAX
  for (const members of combinations) {
    for (let next = members.at(-1)! + 1; next < selectors.length && combinations.length < countMax; next++)
      if (members.every((member) => areCompatible(member, next))) combinations.push([...members, next])
  }
  return [[], ...combinations.map((members) => members.map((at) => selectors[at]!))]
}

/** Finds none unless the selector is a plain conjunction. */
function requiredValues(selector: string): [field: string, value: string][] {
  if (/\b(or|not)\b/.test(selector)) return []
  return selector.split(/\sand\s/).flatMap((term): [string, string][] => {
    const [, field, , value] = /^([\w.]+)\s*==\s*("?)([\w./:@-]+)\2$/.exec(term.trim()) ?? []
    return field && value ? [[field, value]] : []
  })
}
