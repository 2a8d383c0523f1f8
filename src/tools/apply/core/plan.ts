/** Compares the files with a cluster, and decides what to write and what the set owns before and afterwards. */

import { deepEqual } from '../../../base/data/deep-equal.ts'
import { pushAll } from '../../../base/data/lists.ts'
import { counted } from '../../../cli/kv/display.ts'
import { isCopySet } from '../../../model/kv/inventory.ts'
import type { Checkout } from './checkout.ts'
import { bindingOf } from './definitions.ts'
import type { Desired } from './desired.ts'
import {
  type FileRecords,
  fingerprintOf,
  hasClaim,
  type Inventory,
  listedFiles,
  NO_INVENTORY,
  type StoredInventory,
  secretPrefixesOf,
} from './inventory.ts'
import {
  belongsToEnrollment,
  type Change,
  type Definition,
  hasPrefix,
  type Item,
  idOf,
  isSame,
  itemsAfter,
  subjectOf,
  titleOf,
} from './items.ts'
import { differingCopy, isCopy, type Primary, unreplicatedChanges } from './primary.ts'
import { type Problem, problemIn, problemOf } from './problems.ts'
import { brokenLinks } from './references.ts'
import {
  HIDDEN,
  hiddenPath,
  holdsSecret,
  isHiddenKey,
  isSecretKey,
  linkedSecrets,
  movedSecrets,
  placeholderPaths,
  redirectsSecret,
  withStoredSecrets,
} from './secrets.ts'

export interface Live {
  /** By ID. */
  items: ReadonlyMap<string, Item>
  /** By the name of the set. */
  inventories: ReadonlyMap<string, StoredInventory>
  /** ACLs hide the inventories of other sets, which may own an object or mark it as secret. */
  hidesSets?: boolean
  /** Set in a secondary datacenter, if it has copies or the set has declarations. */
  primary?: Primary | undefined
  /** The secret prefixes of the primary datacenter's sets, if keys here may be copies of theirs. */
  primarySecrets?: readonly string[]
}

export interface PlanOptions {
  /** Delete the set's objects that the files lack. */
  prune: boolean
  /** Also those whose files only this checkout may lack. */
  pruneIgnored?: boolean
  /** Instead, only drop them from the inventory. */
  forget: boolean
  /** Take over the objects of the files that exist and belong to no set. */
  adopt: boolean
}

export interface Plan {
  changes: Change[]
  unchanged: number
  /** In the files and in the cluster, but in no set. */
  unowned: Item[]
  /** In the set, but no longer in the files, and not to be deleted. */
  leftOver: Item[]
  /** In the set, and without a file for a reason other than its removal. */
  spared: { item: Item; reason: string }[]
  /** Undefined if those of the inventory stay. */
  files?: FileRecords
  /** Those of the manifest, and those that any set has recorded: a manifest may lose a prefix along with its keys. */
  secretPrefixes: string[]
  /** Those of the manifest that no set has recorded, so that an export would not hide their keys. */
  unrecordedSecrets: string[]
  /** The IDs of changed objects whose files Git ignores, or may ignore. Such files often hold secrets. */
  untracked?: ReadonlySet<string>
  /** The IDs of existing objects that a hidden set may own. */
  foreign?: ReadonlySet<string>
  /** What is allowed or denied only between two writes, and whether every order is known to have such an effect. */
  transient?: { effects: string[]; isProven: boolean }
  problems: Problem[]
  warnings: string[]
}

export function makePlan({ manifest, items }: Desired, live: Live, options: PlanOptions, checkout?: Checkout): Plan {
  const recorded = secretPrefixesOf(live.inventories)
  const secretPrefixes = [...manifest.secretPrefixes, ...recorded, ...(live.primarySecrets ?? [])]
  // An operator may delete the marks that came with a copy, so a set records its own all the same.
  const ofSets = secretPrefixesOf(new Map(live.inventories.entries().filter(([set]) => !isCopySet(set))))
  const plan: Plan = {
    changes: [],
    unchanged: 0,
    unowned: [],
    leftOver: [],
    spared: [],
    files: checkout?.records,
    secretPrefixes,
    unrecordedSecrets: manifest.secretPrefixes.filter((prefix) => !hasPrefix(prefix, ofSets)),
    problems: [],
    warnings: [],
  }
  const shared = new Map<string, number>()
  const owned = ownedItems(manifest.name, live)
  const removed = new Map([...owned].filter(([id]) => !items.has(id)))
  for (const [id, reason] of checkout && !options.pruneIgnored && !options.forget ? checkout.excuses : []) {
    plan.spared.push({ item: owned.get(id)!, reason })
    removed.delete(id)
  }
  const others = [...live.inventories].filter(([set]) => set !== manifest.name)
  for (const written of items.values()) {
    const before = live.items.get(written.id) ?? takeReplacedRule(written, removed)
    const after = withStoredName(withStoredSecrets(written, before, secretPrefixes), before, plan.warnings)
    const differs = before === undefined || !isSame(before, after)
    if (isCopy(after, live.primary)) {
      if (differs) plan.problems.push(differingCopy(after, live.primary!))
      else plan.unchanged += 1
      continue
    }
    const isOwned = before !== undefined && owned.has(before.id)
    const owner = isOwned ? undefined : ownerOf(after.id, before, others)
    if (owner === undefined) {
      if (before !== undefined && !isOwned && !before.stored?.protection) plan.unowned.push(before)
    } else if (differs || options.adopt) plan.problems.push(problemOf(after, `belongs to the set "${owner}"`))
    else shared.set(owner, (shared.get(owner) ?? 0) + 1)
    if (!differs) plan.unchanged += 1
    else plan.changes.push(before === undefined ? { action: 'create', after } : { action: 'update', before, after })
  }
  for (const before of removed.values()) {
    if (belongsToEnrollment(before) && !options.forget) continue
    if (options.prune) plan.changes.push({ action: 'delete', before })
    else plan.leftOver.push(before)
  }
  if (checkout?.failure && !options.pruneIgnored && plan.changes.some(({ action }) => action === 'delete'))
    plan.problems.push({
      message: `${checkout.failure}. To delete anyway, including the objects of ignored files, add -prune-ignored`,
    })
  if (checkout) plan.untracked = untrackedAmong(plan.changes, checkout)
  if (live.hidesSets) plan.foreign = new Set(plan.unowned.map(({ id }) => id))
  if (live.hidesSets && options.adopt && plan.unowned.length > 0)
    plan.warnings.push('the token cannot read all inventories, so another set may also own what -adopt takes over')
  for (const [set, { members }] of others) {
    const size = [...members].filter((id) => owned.has(id)).length
    if (size > 0)
      plan.warnings.push(
        `the set "${set}" also owns ${counted(size, 'object')} of this set: release them from one with -forget`,
      )
  }
  const withoutFile = [...owned.values()].filter(({ id }) => !items.has(id))
  followSecrets(plan, [...items.values()], withoutFile, checkout?.ignored ?? [])
  const obstacles = plan.changes.flatMap((change) => obstaclesOf(change, secretPrefixes))
  const unreplicated = unreplicatedChanges(plan.changes)
  pushAll(plan.warnings, unreplicated.warnings)
  plan.problems = plan.problems.concat(obstacles, unreplicated.problems, brokenLinks(plan.changes, live.items))
  for (const [owner, count] of shared) {
    const message = `the set "${owner}" has ${counted(count, 'object')} of these files`
    // An export of a whole cluster may be compared with it, but the files of another cluster must not be applied.
    if (plan.changes.length === 0) plan.warnings.push(`${message}, which this set cannot change`)
    else plan.problems.push({ message: `${message}. Is this the right cluster? If so, remove them from this set` })
  }
  return plan
}

/** The servers ignore case in these names, and refuse a change of it as a name that is in use. */
function withStoredName(written: Item, stored: Item | undefined, warnings: string[]): Item {
  if (stored === undefined || stored.name === written.name) return written
  if (written.kind !== 'role' && written.kind !== 'policy') return written
  warnings.push(
    `${written.source?.file}: ${titleOf(stored)} keeps its name, since the servers cannot change only its case`,
  )
  return { ...written, name: stored.name, fields: { ...written.fields, Name: stored.name } }
}

function untrackedAmong(changes: readonly Change[], { records, excuses, failure }: Checkout): Set<string> {
  const ids = changes.flatMap((change) => {
    const { id } = subjectOf(change)
    const isInDoubt = change.action === 'delete' && failure !== undefined
    return records.ignored.has(id) || excuses.has(id) || isInDoubt ? [id] : []
  })
  return new Set(ids)
}

/** Marks the keys to which a secret is moved or linked, and warns of the secrets that are redirected or deleted. */
function followSecrets(
  { changes, secretPrefixes, warnings }: Plan,
  written: readonly Item[],
  removed: readonly Item[],
  ignored: readonly string[],
): void {
  const added = changes.flatMap(({ action, after }) => (action === 'create' ? after : []))
  const copies = new Set([
    ...movedSecrets(added, removed, secretPrefixes),
    ...linkedSecrets(written, ignored, secretPrefixes),
  ])
  for (const name of copies) {
    // An export lists the prefix in kv_secrets, which allows no asterisk.
    secretPrefixes.push(name.split('*', 1)[0]!)
    warnings.push(
      `key ${name} gets its value from a secret or an ignored file, and is treated as secret: add it to kv_secrets`,
    )
  }
  for (const change of changes.filter(redirectsSecret))
    warnings.push(`${titleOf(subjectOf(change))} will send its present secret to a new address`)
  for (const { action, before } of changes) {
    if (action !== 'delete' || !holdsSecret(before, secretPrefixes)) continue
    warnings.push(`deleting ${titleOf(before)} deletes a secret, which a file with "${HIDDEN}" cannot bring back`)
  }
}

function ownerOf(id: string, stored: Item | undefined, sets: readonly [string, Inventory][]): string | undefined {
  return sets.find(([, inventory]) => inventory.members.has(id) || (stored && hasClaim(inventory, stored)))?.[0]
}

/** The set's objects that exist. The claim of a killed run yields to a set that has completed its own. */
export function ownedItems(set: string, { items, inventories, primary }: Live): Map<string, Item> {
  const own = inventories.get(set) ?? NO_INVENTORY
  const isSettled = (id: string) => [...inventories.values()].some(({ members }) => members.has(id))
  const isListed = (item: Item) => own.members.has(item.id) || (hasClaim(own, item) && !isSettled(item.id))
  return new Map([...items].filter(([, item]) => isListed(item) && !isCopy(item, primary)))
}

/** A new selector gives a binding rule a new ID. It must replace the old rule, which would otherwise go on granting. */
function takeReplacedRule(written: Item, removed: Map<string, Item>): Item | undefined {
  if (written.kind !== 'binding-rule') return undefined
  for (const rule of removed.values()) {
    if (rule.kind !== 'binding-rule' || bindingOf(rule.fields) !== bindingOf(written.fields)) continue
    removed.delete(rule.id)
    return rule
  }
  return undefined
}

function obstaclesOf(change: Change, secretPrefixes: readonly string[]): Problem[] {
  const { before, after } = change
  const protection = before?.stored?.protection
  if (protection) return [problemOf(subjectOf(change), `cannot be ${change.action}d, because it ${protection}`)]
  if (after === undefined) return []
  const unknown = `is "${HIDDEN}", and the cluster has no value to keep: write the value`
  if (after.kind === 'key') {
    if (!isHiddenKey(after) || isHiddenKey(before)) return []
    const unmarked = isSecretKey(after, secretPrefixes) ? '' : ', and add the key to kv_secrets'
    if (before === undefined) return [problemOf(after, `${unknown} with "consul kv put"${unmarked}`)]
    return [problemOf(after, `is "${HIDDEN}", which keeps its value only under kv_secrets: add the key there`)]
  }
  const earlier = before as Definition | undefined
  // A secret that stays as it is need not be read for a diff. `apply` checks that its own token can.
  if (after.kind === 'query' && hiddenPath(earlier) && !hiddenPath(after)) return unreadableSecret(change)
  const kept = new Set(placeholderPaths(earlier))
  const missing = placeholderPaths(after).find((path) => !kept.has(path))
  return missing === undefined ? [] : [problemIn(after.source!, `${missing} ${unknown}`)]
}

/** The servers hide a query's token from a caller without `acl:write`, who therefore cannot write it back. */
export function unreadableSecret({ before, after }: Change): Problem[] {
  const path = before?.kind === 'query' ? hiddenPath(before) : undefined
  return path && after ? [problemOf(after, `has a ${path} that can be read and compared only with acl:write`)] : []
}

/** The changes to objects that belong to no set. They need `adopt`. */
export function takeovers({ changes, unowned }: Plan): Change[] {
  const ids = new Set(unowned.map(({ id }) => id))
  return changes.filter(({ before }) => before !== undefined && ids.has(before.id))
}

export interface Records {
  /** Written before the first change. */
  during: Inventory
  /** Written after the last. */
  after: Inventory
}

/** @returns undefined if the plan needs no write at all */
export function recordsOf({ manifest }: Desired, live: Live, plan: Plan, options: PlanOptions): Records | undefined {
  const stored = live.inventories.get(manifest.name) ?? NO_INVENTORY
  const members = new Set(ownedItems(manifest.name, live).keys())
  if (options.forget) for (const { id } of plan.leftOver) members.delete(id)
  const adopted = options.adopt ? plan.unowned : []
  const shrinks = (options.prune || options.forget) && members.size < stored.members.size
  const { files = stored.files } = plan
  const isRecorded =
    plan.unrecordedSecrets.length === 0 && deepEqual(listedFiles(stored), listedFiles({ ...stored, files }))
  if (plan.changes.length + adopted.length + stored.claims.size === 0 && !shrinks && isRecorded) return undefined

  const { secretPrefixes } = plan
  // An earlier run may still be writing, so its claims stay until this run has stopped it and has looked again.
  const claims = new Map([...stored.claims].filter(([id]) => !live.items.has(id)))
  const claim = (item: Item) => {
    claims.set(item.id, [...new Set(claims.get(item.id)).add(fingerprintOf(item, secretPrefixes))])
  }
  const final = new Set(members)
  for (const item of adopted) {
    claim(item)
    final.add(item.id)
  }
  for (const { before, after } of plan.changes) {
    if (after !== undefined && members.has(after.id)) continue
    if (before !== undefined) {
      claim(before)
      members.delete(before.id)
      final.delete(before.id)
    }
    if (after !== undefined) {
      if (after.id !== before?.id) claim(after)
      final.add(after.id)
    }
  }
  // A prefix stays secret until it is known to have no key, whether of this set or of none.
  const read = [...live.items.values()].some(({ kind }) => kind === 'key')
    ? [...manifest.prefixes, ...stored.prefixes]
    : []
  const marked = new Set([
    ...manifest.secretPrefixes,
    ...stored.secretPrefixes.filter((each) => !hasPrefix(each, read)),
  ])
  const needsMark = (prefix: string, ids: readonly string[]) =>
    marked.has(prefix) || ids.some((id) => id.startsWith(idOf('key', prefix)))
  const scopeOf = (ids: readonly string[], existing: Live['items']) => {
    const all = [...ids, ...existing.keys()]
    const inUse = (prefix: string) => needsMark(prefix, all)
    const outside = ids.filter((id) => !manifest.prefixes.some((prefix) => id.startsWith(idOf('key', prefix))))
    const former = stored.prefixes.filter((prefix) => outside.some((id) => id.startsWith(idOf('key', prefix))))
    return { prefixes: [...manifest.prefixes, ...former], secretPrefixes: [...new Set(secretPrefixes)].filter(inUse) }
  }
  return {
    during: { ...scopeOf([...members, ...claims.keys()], live.items), members, claims, files },
    after: { ...scopeOf([...final], itemsAfter(live.items, plan.changes)), members: final, claims: new Map(), files },
  }
}

/**
 * Whether an object is as it was. The leader raises the index of a gateway's entries with each change of their status.
 */
export function isUnchanged(planned: Item | undefined, current: Item | undefined): boolean {
  if (planned === undefined || current === undefined) return planned === current
  if (planned.kind === 'key') return planned.stored?.index === current.stored?.index
  return planned.stored?.uuid === current.stored?.uuid && isSame(planned, current)
}

/** What has happened since the plan to the objects that it writes or claims. */
export function changesSince(set: string, plan: Plan, { during }: Records, planned: Live, current: Live): Problem[] {
  const ids = new Set([...during.claims.keys(), ...plan.changes.map((change) => subjectOf(change).id)])
  const rivals = [...current.inventories].filter(
    ([name, { index }]) => name !== set && index !== planned.inventories.get(name)?.index,
  )
  const problems = [...ids].flatMap((id): Problem[] => {
    const [was, is] = [planned.items.get(id), current.items.get(id)]
    if (!isUnchanged(was, is)) return [problemOf((is ?? was)!, 'has changed since the plan was made')]
    const rival = rivals.find(([, { members, claims }]) => members.has(id) || claims.has(id))
    return rival === undefined ? [] : [{ message: `the set "${rival[0]}" has claimed ${id} since the plan was made` }]
  })
  return problems.concat(brokenLinks(plan.changes, current.items))
}
