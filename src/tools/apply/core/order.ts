/**
 * Orders changes by their dependencies, and so that no state in between allows more or less than both ends (guards.ts).
 * The servers check every write of a config entry against all the others, and have no transaction for them. So their
 * order is tried on a copy of the entries, and may mix writes and deletions.
 */
import { messageOf } from '../../../base/message-of.ts'
import { seededRandom, shuffle } from '../../../base/random.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { putConfigEntry, withProtocol } from '../../../core/store/mesh/config-entry.ts'
import { checkGraph } from '../../../core/store/mesh/config-graph.ts'
import { makeStore, type Store } from '../../../core/store/store.ts'
import type { ConfigKind, KnownEntry } from '../../../model/config-entries/config-entry.ts'
import { type AclFacts, aclDependencies, aclGuards } from './acl-guards.ts'
import { rowOf } from './definitions.ts'
import { breachedBy, type Guard, guardedOrder, guardsByChange } from './guards.ts'
import { ACL_KINDS, type Change, type Definition, type Item, KINDS, subjectOf, titleOf } from './items.ts'
import { type IntentionDefault, meshGuards } from './mesh-guards.ts'
import type { Plan } from './plan.ts'
import { type Problem, problemIn, problemOf, Refusal, refuseIfAny } from './problems.ts'
import { isSecretKey } from './secrets.ts'

/** Entries mostly depend on those of earlier kinds. Intentions come early, so that no route opens before its rules. */
const ENTRY_ORDER: readonly ConfigKind[] = [
  'mesh',
  'proxy-defaults',
  'service-defaults',
  'jwt-provider',
  'service-intentions',
  'service-resolver',
  'service-splitter',
  'service-router',
  'inline-certificate',
  'file-system-certificate',
  'api-gateway',
  'http-route',
  'tcp-route',
  'ingress-gateway',
  'terminating-gateway',
  'exported-services',
]

/** The search tries this many orders, and fewer for a large mesh: each costs about as much as there are entries. */
const ATTEMPTS_MAX = 200
const SEARCHED_ENTRIES_MAX = 20_000

/** What decides about access besides the changes. */
export interface AccessFacts {
  /** Undefined if the order cannot matter to ACLs. */
  acl?: AclFacts
  intentionDefault: IntentionDefault
}

/** @throws Refusal if the config entries conflict, or if the servers accept them in no order */
export function inOrder(plan: Plan, stored: readonly Item[], facts: AccessFacts): Plan {
  const sorted = plan.changes.toSorted((a, b) => rankOf(a) - rankOf(b))
  const isEntry = (change: Change) => subjectOf(change).kind === 'config'
  const storedEntries = stored.filter(({ kind }) => kind === 'config')
  const mesh = orderMesh(sorted.filter(isEntry), storedEntries, facts.intentionDefault)
  const others = orderOthers(
    sorted.filter((change) => !isEntry(change)),
    plan.secretPrefixes,
    facts.acl,
  )
  const later = others.order.findIndex((change) => !ACL_KINDS.includes(subjectOf(change).kind))
  const at = later >= 0 ? later : others.order.findLastIndex(({ action }) => action !== 'delete') + 1
  const changes = [...others.order.slice(0, at), ...mesh.order, ...others.order.slice(at)]
  const breached = [...mesh.breached, ...others.breached].sort(
    (a, b) => Number(a.kind === 'outage') - Number(b.kind === 'outage'),
  )
  if (breached.length === 0) return { ...plan, changes }
  const effects = [...new Set(breached.map(({ text }) => text))]
  return { ...plan, changes, transient: { effects, isProven: mesh.isProven && others.isProven } }
}

interface Ordered {
  order: readonly Change[]
  breached: Guard[]
  isProven: boolean
}

const concernsKeys = (change: Change) => ['key', 'replicated-prefix'].includes(subjectOf(change).kind)

/** The keys stay together, so that they can share a transaction, and between the changes of replicated prefixes. */
function orderOthers(changes: readonly Change[], secretPrefixes: readonly string[], acl?: AclFacts): Ordered {
  if (acl === undefined) return { order: changes, breached: [], isProven: true }
  const keys = changes.filter(concernsKeys)
  const [step] = keys
  const steps = changes.filter((change) => change === step || !concernsKeys(change))
  const secrets = { step, changes: keys.filter((change) => isSecretKey(subjectOf(change), secretPrefixes)) }
  const guards = [...aclDependencies(steps), ...aclGuards(steps, secrets, acl)]
  const { order, isProven } = guardedOrder(steps, guards)
  return {
    order: order.flatMap((change) => (change === step ? keys : change)),
    breached: breachedBy(order, guards),
    isProven,
  }
}

function orderMesh(changes: readonly Change[], stored: readonly Item[], byDefault: IntentionDefault): Ordered {
  if (changes.length === 0) return { order: [], breached: [], isProven: true }
  const guards = meshGuards(changes, stored, byDefault)
  const ideal = guardedOrder(changes, guards)
  const unavoidable = new Set(breachedBy(ideal.order, guards))
  const order = orderEntries(
    ideal.order,
    stored,
    guards.filter((guard) => !unavoidable.has(guard)),
  )
  const breached = breachedBy(order, guards)
  return { order, breached, isProven: ideal.isProven && breached.every((guard) => unavoidable.has(guard)) }
}

/**
 * Writes come first, then deletions in the reverse order. Keys are in between, so that they can share a transaction.
 * Replicated prefixes go the other way: one is declared once its keys are complete, and after the removal of any that it
 * overlaps. Whether the other datacenters get a deletion of keys then does not depend on timing.
 */
function rankOf(change: Change): number {
  const item = subjectOf(change)
  const entryRank = item.kind === 'config' ? ENTRY_ORDER.indexOf(item.fields.Kind as ConfigKind) : 0
  const rank = KINDS.indexOf(item.kind) + entryRank / ENTRY_ORDER.length
  const isLate = (change.action === 'delete') !== (item.kind === 'replicated-prefix')
  return isLate ? 2 * KINDS.length - rank : rank
}

function orderEntries(changes: readonly Change[], stored: readonly Item[], guards: readonly Guard[]): Change[] {
  const first = attempt(changes, stored, guards)
  if (first.refused.size === 0) return first.order
  refuseIfAny(conflicts([...first.refused.keys()], changes, stored))
  // A step that succeeds can still block a later one. Deletions first is the likeliest way around that.
  const random = seededRandom(1)
  let next = changes.toSorted((a, b) => Number(b.action === 'delete') - Number(a.action === 'delete'))
  const attempts = Math.min(ATTEMPTS_MAX, SEARCHED_ENTRIES_MAX / (changes.length + stored.length))
  for (let count = 0; count < attempts; count++) {
    const { order, refused } = attempt(next, stored, guards)
    if (refused.size === 0) return order
    next = shuffle(next, random)
  }
  const remedy =
    'no order was found in which the servers accept these changes one by one. Apply them in two steps: first without the entries that tie the services together, then with them'
  throw new Refusal([...[...first.refused].map(([change, reason]) => refusalOf(change, reason)), { message: remedy }])
}

const rows = new WeakMap<Item, KnownEntry>()

function entryOf(item: Item): KnownEntry {
  if (!rows.has(item)) rows.set(item, withProtocol(rowOf('config', (item as Definition).fields)) as KnownEntry)
  return rows.get(item)!
}

function storeOf(entries: Iterable<Item>): Store {
  const store = makeStore(memoryRows())
  store.restore(1, (txn) => {
    for (const item of entries) putConfigEntry(txn, 1, entryOf(item))
  })
  return store
}

/**
 * Makes the changes in the given order, and repeats the refused ones for as long as that helps. A change waits for its
 * guards, unless the servers accept no other.
 */
function attempt(changes: readonly Change[], stored: readonly Item[], guards: readonly Guard[]) {
  const store = storeOf(stored)
  const order: Change[] = []
  const refused = new Map(changes.map((change) => [change, '']))
  const guardsOf = guardsByChange(guards)
  function write(change: Change, heeded: readonly Guard['kind'][]): boolean {
    const isDone = (each: Change) => each === change || !refused.has(each)
    if (guardsOf.get(change)?.some((guard) => heeded.includes(guard.kind) && guard.isBreached(isDone))) return false
    const Op = change.action === 'delete' ? 'delete' : 'upsert'
    const body = { Datacenter: 'dc1', Op, Entry: entryOf(subjectOf(change)) } as const
    const { result } = store.apply(store.applied + 1, { type: 'ConfigEntry', body })
    if (result.kind === 'failed') refused.set(change, result.message)
    else if (refused.delete(change)) order.push(change)
    return result.kind !== 'failed'
  }
  for (let done = -1; done < order.length;) {
    done = order.length
    for (const change of refused.keys()) write(change, ['exposure', 'outage'])
    if (done < order.length) continue
    const waiting = [...refused.keys()].filter((change) => guardsOf.has(change))
    if (!waiting.some((change) => write(change, ['exposure']))) waiting.some((change) => write(change, []))
  }
  return { order, refused }
}

/** Which of the refused changes are invalid even after all the others. */
function conflicts(refused: readonly Change[], changes: readonly Change[], stored: readonly Item[]): Problem[] {
  const replaced = new Set(changes.map(({ before }) => before))
  const final = storeOf([
    ...stored.filter((item) => !replaced.has(item)),
    ...changes.flatMap(({ after }) => after ?? []),
  ])
  return refused.flatMap((change) => {
    const entry = entryOf(subjectOf(change))
    try {
      final.read((txn) => checkGraph(txn, { kind: entry.Kind, name: entry.Name, next: change.after && entry }))
      return []
    } catch (error) {
      return [refusalOf(change, messageOf(error))]
    }
  })
}

function refusalOf(change: Change, reason: string): Problem {
  if (change.action === 'delete') return problemOf(change.before, `cannot be deleted: ${reason}`)
  const problem = problemIn(change.after.source!, reason)
  return { ...problem, message: `${titleOf(change.after)} is refused: ${problem.message}` }
}
