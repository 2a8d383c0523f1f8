/** Answers `Callers.List` and `Callers.NotSeen`, and asks the other datacenters about global tokens. */
import { pushAll } from '../../../base/data/lists.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Millis } from '../../../base/text/units.ts'
import { tokenByAccessor } from '../../../core/store/acl/acl.ts'
import type { Store } from '../../../core/store/store.ts'
import { CALLERS_MAX, callersOf, requireReader, type UseView } from '../../../core/use/callers.ts'
import { gapOf, timeText, type UseMember } from '../../../core/use/coverage.ts'
import { type Unseen, unseenTokens } from '../../../core/use/unseen.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import {
  type CallersRequest,
  type CallerUses,
  PAGE_ACCESSORS_MAX,
  type UnseenRequest,
  type UnseenTokens,
} from '../../../model/cluster/use.ts'
import { ConsulError, kindOf, refused } from '../../../model/errors.ts'
import type { Args, Caller, Reply } from '../../../model/rpc.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { UseKeeper } from './keeper.ts'

/** `consul acl token delete` waits for this answer. */
const LIST_WAIT_MS: Millis = 2000
const UNSEEN_WAIT_MS: Millis = 10_000
const UNREADABLE = "your token may not read these tokens there. A team's administrator needs token replication for that"

export interface QuestionsDeps {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler'>
  store: Store
  keeper: UseKeeper
  authorize: Authorize
  call: Caller['call']
  members(): UseMember[]
  /** Those in the WAN. */
  datacenters(): string[]
  storesTokens(): boolean
  /** Why this server may lack what the others have recorded, if so. */
  whyBehind(): string | undefined
}

export async function listCallers(deps: QuestionsDeps, request: CallersRequest): Promise<CallerUses> {
  const reader = await deps.authorize(request.Token)
  const { store } = deps
  store.read((txn) => requireReader({ txn, reader }, request))
  const own = await answer(deps, reader, (view) => callersOf(view, request))
  if (request.Local || request.Of !== 'accessor' || store.read((txn) => tokenByAccessor(txn, request.Name))?.Local)
    return own
  await Promise.all(
    otherDatacenters(deps).map(async (Datacenter) => {
      const other = await ask(deps, 'Callers.List', { ...request, Datacenter, Local: true }, LIST_WAIT_MS)
      if (typeof other === 'string') return void own.Gaps.push(gapOf('datacenter', Datacenter, { Error: other }))
      pushAll(own.Callers, other.Callers)
      pushAll(own.Gaps, other.Gaps)
      own.Omitted += other.Omitted
      if (other.Since > own.Since) own.Since = other.Since
    }),
  )
  own.Callers.sort((a, b) => Date.parse(b.LastTime) - Date.parse(a.LastTime))
  own.Omitted += own.Callers.splice(CALLERS_MAX).length
  return own
}

export async function listUnseen(deps: QuestionsDeps, request: UnseenRequest): Promise<UnseenTokens> {
  const { config, host } = deps
  const { Local, ForMs, Accessors } = request
  if (!(ForMs > 0) || Accessors.length > PAGE_ACCESSORS_MAX) throw refused('Invalid duration or list of tokens')
  if (!Local && !deps.storesTokens())
    return deps.call('Callers.NotSeen', { ...request, Datacenter: config.primaryDatacenter })
  const reader = await deps.authorize(request.Token)
  const reason = deps.whyBehind()
  if (reason !== undefined)
    throw refused(`this server's record of use may be incomplete: ${reason}; try again in a minute`)
  const cutoff = host.date() - ForMs
  const { tokens, unreadable, Since, Gaps } = await answer(deps, reader, (view) =>
    unseenTokens(view, ForMs, Local ? Accessors : undefined),
  )
  const candidates = new Map(tokens.map((token) => [token.accessor, token]))
  const globals = Local ? [] : tokens.filter(({ isGlobal }) => isGlobal)
  const seen = new Set<string>()
  const undecided = new Set<string>()

  async function consult(Datacenter: string, asked: Unseen[]): Promise<void> {
    const question = { ...request, Datacenter, Local: true, Accessors: asked.map(({ accessor }) => accessor) }
    const other = await ask(deps, 'Callers.NotSeen', question, UNSEEN_WAIT_MS)
    const problem = typeof other === 'string' ? other : problemOf(other, cutoff)
    const unseen = new Map(typeof other === 'string' ? [] : other.Tokens.map((each) => [each.AccessorID, each]))
    for (const token of asked) {
      const there = unseen.get(token.accessor)
      if (there !== undefined) token.since = Math.max(token.since, Date.parse(there.NotSeenSince))
      else (problem === undefined ? seen : undecided).add(token.accessor)
    }
    if (Gaps.some((gap) => gap.Datacenter === Datacenter && (gap.Kind === 'datacenter' || problem === undefined)))
      return
    if (problem !== undefined) Gaps.push(gapOf('datacenter', Datacenter, { Error: problem }))
    else pushAll(Gaps, (other as UnseenTokens).Gaps)
  }

  for (let at = 0; at < globals.length; at += PAGE_ACCESSORS_MAX) {
    const asked = globals.slice(at, at + PAGE_ACCESSORS_MAX)
    await Promise.all(otherDatacenters(deps).map((datacenter) => consult(datacenter, asked)))
  }
  for (const accessor of seen.union(undecided)) candidates.delete(accessor)
  const Tokens = Array.from(candidates.values(), ({ accessor, since }) => ({
    AccessorID: accessor,
    NotSeenSince: timeText(since),
  }))
  return { Tokens, Undecided: unreadable + undecided.difference(seen).size, Since, Gaps }
}

function problemOf({ Since, Undecided }: UnseenTokens, cutoff: number): string | undefined {
  if (Date.parse(Since) > cutoff) return `its record begins at ${Since}`
  return Undecided > 0 ? UNREADABLE : undefined
}

async function answer<T>(
  deps: QuestionsDeps,
  reader: UseView['reader'],
  work: (view: UseView) => Slices<T>,
): Promise<T> {
  const { config, host, store, keeper } = deps
  await keeper.whenLoaded()
  const { rows } = store.snapshot()
  const view = { txn: rows, record: keeper.record, reader, datacenter: config.datacenter }
  try {
    return await host.scheduler.run(work({ ...view, members: deps.members(), now: Math.floor(host.date()) }))
  } finally {
    rows.release()
  }
}

/** A datacenter whose servers have been gone for long is no longer in the WAN, but still has its federation state. */
function otherDatacenters({ config, store, datacenters }: QuestionsDeps): string[] {
  const federated = store.read((txn) => Array.from(txn.prefix('federation-states', ''), ({ Datacenter }) => Datacenter))
  const all = new Set([config.primaryDatacenter, ...datacenters(), ...federated])
  return [...all].filter((name) => name !== config.datacenter && name !== '').sort()
}

/** @returns the reply, or why there is none */
async function ask<M extends 'Callers.List' | 'Callers.NotSeen'>(
  { host, call }: QuestionsDeps,
  method: M,
  args: Args<M>,
  waitMs: Millis,
): Promise<Reply<M> | string> {
  const signal = new Cancellation()
  const reply = call(method, args, { signal }).catch(reasonOf)
  if (await settledWithin(host, waitMs, reply)) return reply
  signal.abort()
  return 'it did not respond in time'
}

function reasonOf(error: unknown): string {
  if (kindOf(error) === 'unknown-method') return 'its servers run Consul or an earlier release'
  return error instanceof ConsulError && error.code === 'permission-denied' ? UNREADABLE : messageOf(error)
}
