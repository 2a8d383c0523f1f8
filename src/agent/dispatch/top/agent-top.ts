/** Reports one agent's callers, from its record of them (base/metrics/callers.ts). */
import type { OpenWatches, RecentCallers } from '../../../base/metrics/callers.ts'
import type { CallerKey, CallerUsage } from '../../../base/metrics/usage-table.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import type { Host } from '../../../host/host.ts'
import type { TopCaller, TopQuery, TopReport, TopSort, TopUsage } from '../../../model/cluster/top.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import { noUsage, rank, weightOf } from './ranking.ts'
import { type TokenName, tokenNames } from './token-names.ts'

const OTHER = '(other)'

export interface AgentTopDeps {
  host: Pick<Host, 'now' | 'date' | 'scheduler' | 'wake'>
  nodeName: string
  callers: RecentCallers
  resolveToken: ResolveToken
}

type Entries = () => Iterable<[CallerKey, TopUsage]>

/** Rejects unless the query's token has `operator:read`. */
export async function agentTop(deps: AgentTopDeps, query: TopQuery): Promise<TopReport> {
  const { host, nodeName, callers, resolveToken } = deps
  const { authorizer } = await resolveToken(query.Token ?? '')
  requirePermission(authorizer, 'operator', 'read', '')
  const otherWatches = (await callers.collect?.()) ?? []
  const byAccessor = query.GroupBy.includes('accessor')
  const usage = callers.usage(byAccessor && !query.GroupBy.includes('address') ? 'token' : 'address')
  const WindowSeconds = Math.max(0, Math.round((host.date() - callers.since) / 1000))
  const watches = [...callers.watches]
  const entries = () => entriesOf(usage, watches, otherWatches)
  const { scheduler } = host
  const names = byAccessor
    ? await tokenNames(deps, await scheduler.run(tokenWeights(entries, query.Sort)), authorizer)
    : undefined
  const ranked = await scheduler.run(rank(named(entries, nodeName, names), query))
  return { ...ranked, Agents: [{ Node: nodeName, WindowSeconds, Error: '' }] }
}

function* entriesOf(usages: CallerUsage[], watches: CallerKey[], counted: OpenWatches[]): ReturnType<Entries> {
  for (const usage of usages) {
    const { requests: Requests, mainMs: MainThreadMs, workerMs: WorkerMs, bytesIn: BytesIn, bytesOut: BytesOut } = usage
    yield [usage, { Requests, MainThreadMs, WorkerMs, BytesIn, BytesOut, Watches: 0 }]
  }
  const one = { ...noUsage(), Watches: 1 }
  for (const watch of watches) yield [watch, one]
  for (const open of counted) yield [open, { ...one, Watches: open.watches }]
}

function* tokenWeights(entries: Entries, sort: TopSort): Slices<Map<string, number>> {
  const weights = new Map<string, number>()
  const slice = new SliceCounter()
  for (const [{ token }, usage] of entries()) {
    if (token !== null) weights.set(token, (weights.get(token) ?? 0) + weightOf(usage, sort))
    if (slice.full()) yield
  }
  return weights
}

function* named(
  entries: Entries,
  Node: string,
  names: ReadonlyMap<string, TokenName> | undefined,
): Iterable<TopCaller> {
  for (const [{ token, address, method }, usage] of entries()) {
    const name = token === null ? undefined : names?.get(token)
    const { Accessor = OTHER, Description = '' } = name ?? {}
    yield { Node, Accessor, Description, Address: address ?? OTHER, Method: method, ...usage }
  }
}
