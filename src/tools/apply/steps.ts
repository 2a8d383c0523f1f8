/** The steps of `diff` and `apply`: prepare a validated plan, and carry it out. */
import { ApiError } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Io } from '../../cli/command.ts'
import type { HttpFlagValues } from '../../cli/http-flags.ts'
import { aborted, interruptible } from '../../cli/interrupt.ts'
import { counted } from '../../cli/kv/display.ts'
import { withProgress } from '../../cli/progress.ts'
import { validateKeyPair } from '../../host/tls/key-pair.ts'
import { readAccessFacts } from './access.ts'
import { type Cluster, openCluster, readLive } from './cluster.ts'
import { batchesOf } from './core/batches.ts'
import { checkoutOf, ignoredWarning } from './core/checkout.ts'
import { type Desired, desiredState } from './core/desired.ts'
import { NO_INVENTORY } from './core/inventory.ts'
import { ACL_KINDS, type Change, subjectOf } from './core/items.ts'
import { inOrder } from './core/order.ts'
import {
  changesSince,
  type Live,
  makePlan,
  ownedItems,
  type Plan,
  type PlanOptions,
  type Records,
  recordsOf,
  takeovers,
} from './core/plan.ts'
import { type Problem, problemOf, Refusal, refuseIfAny } from './core/problems.ts'
import { danglingReferences } from './core/references.ts'
import { definitionProblems, definitionWarnings, valueProblems } from './core/rehearsal.ts'
import { batchText, referenceTo } from './core/render.ts'
import { featureProblems, unlistedProblems } from './declarations.ts'
import { readSet } from './disk.ts'
import { askGit } from './git.ts'
import type { Output } from './output.ts'
import { agentProblems, credentialProblems, effectsOnTokens, txnBytesMaxOf } from './preflight.ts'
import { undoCommands } from './undo.ts'
import { Conflict, Writer } from './writer.ts'

const INTERRUPTED = 'interrupted'
const INTERRUPTED_REQUEST_MS = 2000

export interface Invocation {
  io: Io
  output: Output
  flags: HttpFlagValues
  directory: string
  timeoutMs: Millis
}

export interface Prepared {
  cluster: Cluster
  desired: Desired
  live: Live
  /** Its changes are in the order of their writes. */
  plan: Plan
  /** Undefined if there is nothing to write. */
  records: Records | undefined
  /** The references that the changes leave without their target. */
  dangling: Problem[]
  txnBytesMax: number
}

/** Reads, compares, validates and shows the plan. @throws Refusal */
export async function prepare(invocation: Invocation, options: PlanOptions): Promise<Prepared> {
  const { io, output, flags, directory, timeoutMs } = invocation
  const onDisk = readSet(directory, output.warn)
  const desired = desiredState(onDisk.files)
  const { manifest } = desired
  const cluster = await openCluster(io, flags, timeoutMs, output.warn)
  const live = await withProgress(
    io,
    () => 'Reading the cluster',
    () => readLive(cluster, desired),
  )
  const stored = [...live.items.values()]
  const owned = [...ownedItems(manifest.name, live).values()]
  const inventory = live.inventories.get(manifest.name) ?? NO_INVENTORY
  const checkout = checkoutOf(onDisk, desired, owned, inventory, (paths) => askGit(io, directory, paths, onDisk.links))
  output.warnOfAll(checkout.failure ? [checkout.failure] : checkout.ignored.map(ignoredWarning))
  const unordered = makePlan(desired, live, options, checkout)
  refuseIfAny(unordered.problems)
  refuseIfAny(await featureProblems(cluster, live.unsupported, unordered.changes))
  if (!options.forget) refuseIfAny(unlistedProblems(live.unsupported, inventory.members))
  const namesDatacenters = unordered.changes.some(({ after }) => after?.kind === 'failover')
  const datacenters = namesDatacenters ? await cluster.consul.catalog.datacenters() : []
  refuseIfAny([
    ...valueProblems(unordered, manifest),
    ...definitionProblems(unordered.changes, stored, validateKeyPair, datacenters),
    ...(await agentProblems(cluster, unordered.changes)),
  ])
  refuseIfAny(await credentialProblems(unordered.changes))
  const affectsTokens = unordered.changes.some(({ before }) => before !== undefined && ACL_KINDS.includes(before.kind))
  const tokens = affectsTokens ? (await cluster.consul.acl.tokens.list()).value : []
  const plan = inOrder(unordered, stored, await readAccessFacts(cluster, unordered.changes, stored, tokens))
  output.showPlan(manifest.name, { plan, options })
  const ofTokens = effectsOnTokens(cluster, tokens, plan.changes, stored)
  for (const warning of [...plan.warnings, ...plan.changes.flatMap(definitionWarnings), ...ofTokens.warnings])
    output.warn(warning)
  if (plan.transient)
    output.warn(
      'access changes between two writes, as the plan lists. To avoid that, apply the change in several steps',
    )
  const txnBytesMax = txnBytesMaxOf(cluster.settings)
  const ofKeys = plan.changes.filter((change) => subjectOf(change).kind === 'key')
  const keyBatches = batchesOf(ofKeys, txnBytesMax).length
  if (keyBatches > 1) output.warn(`the keys do not change atomically: they take ${keyBatches} transactions`)
  const unowned = options.adopt ? [] : takeovers(plan).map(subjectOf)
  refuseIfAny(unowned.map((item) => problemOf(item, 'exists and is not part of the set: -adopt takes it over')))
  const dangling = [...danglingReferences(plan.changes, live.items), ...ofTokens.dangling]
  return { cluster, desired, live, plan, dangling, txnBytesMax, records: recordsOf(desired, live, plan, options) }
}

/** @throws Refusal if something that the plan relies on has changed */
export async function verify({ cluster, desired, live, plan }: Prepared, records: Records): Promise<void> {
  refuseIfAny(changesSince(desired.manifest.name, plan, records, live, await readLive(cluster, desired)))
}

/** Makes the changes, and says which were made. @returns whether all were */
export async function carryOut({ io, output, flags }: Invocation, prepared: Prepared, records: Records) {
  const { cluster, desired, live, plan, txnBytesMax } = prepared
  const set = desired.manifest.name
  const writer = new Writer(cluster.unpooled, set, live.inventories.get(set) ?? NO_INVENTORY)
  const total = plan.changes.length
  let [index, done] = [0, 0]
  let inFlight: readonly Change[] = []
  async function writeAll(interruption: AbortSignal): Promise<void> {
    index = await writer.begin(records.during)
    await verify(prepared, records)
    for (const batch of batchesOf(plan.changes, txnBytesMax)) {
      if (interruption.aborted) throw new Error(INTERRUPTED)
      inFlight = batch
      await writer.write(batch, txnBytesMax)
      inFlight = []
      done += batch.length
      output.say(`[${done}/${total}] ${batchText(batch)}`)
    }
    if (records.during.claims.size > 0) await writer.record(records.after)
  }
  let isComplete = true
  let uncertain: readonly Change[] = []
  try {
    await withProgress(
      io,
      () => `Applying: ${done} of ${total}`,
      () => untilInterrupted(writeAll),
    )
    output.say(
      total > 0
        ? `Applied ${counted(total, 'change')} to the set "${set}".`
        : `Updated the inventory of the set "${set}".`,
    )
  } catch (error) {
    isComplete = false
    const isRefused = error instanceof Conflict || (error instanceof ApiError && error.status < 500)
    if (!isRefused) uncertain = inFlight
    const doubt = uncertain.length > 0 ? ' The failed request may have been carried out as well.' : ''
    const tally = `Written: ${done} of ${counted(total, 'change')}${done > 0 ? ', as listed' : ''}.`
    const hasRival = error instanceof Refusal || error instanceof Conflict
    const advice = hasRival ? 'Look at "consul diff" before you run it again.' : 'Run the command again to finish.'
    output.fail(withStep(error, inFlight), `${tally}${doubt} ${advice}`)
  }
  const written = plan.changes.slice(0, done)
  const keys = [...written, ...uncertain].map(subjectOf).flatMap(({ kind, name }) => (kind === 'key' ? [name] : []))
  const undos = await undoCommands(cluster.consul, flags, { keys, prefixes: records.during.prefixes, index })
  const Undo = undos.map(({ command }) => command)
  const references = (changes: readonly Change[]) => changes.map((change) => referenceTo(subjectOf(change)))
  output.say(undefined, { Written: references(written), Uncertain: references(uncertain), Undo })
  for (const command of Undo) output.say(`To undo the changes of keys: ${command}`)
  if (undos.some(({ recurse }) => recurse))
    output.say('A restore with -recurse also reverts later writes to that folder: -dry-run shows them.')
  return isComplete
}

/** A request that is under way gets a moment to end, so that its outcome is known. */
function untilInterrupted(work: (interruption: AbortSignal) => Promise<void>): Promise<void> {
  async function giveUp(signal: AbortSignal): Promise<never> {
    await aborted(signal)
    await pause(INTERRUPTED_REQUEST_MS)
    throw new Error(INTERRUPTED)
  }
  return interruptible((signal) => Promise.race([work(signal), giveUp(signal)]))
}

/** Names the request that has failed, unless the error does. */
function withStep(error: unknown, batch: readonly Change[]): unknown {
  const [first] = batch
  if (first === undefined || error instanceof Conflict) return error
  if (batch.length > 1) return new Error(`cannot change ${batch.length} keys: ${messageOf(error)}`, { cause: error })
  return new Refusal([problemOf(subjectOf(first), `cannot be ${first.action}d: ${messageOf(error)}`)])
}
