/** Groups callers and selects the heaviest. */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import {
  TOP_LIMIT_MAX,
  type TopCaller,
  type TopQuery,
  type TopReport,
  type TopSort,
  type TopUsage,
} from '../../../model/cluster/top.ts'

export function weightOf(usage: TopUsage, sort: TopSort): number {
  if (sort === 'requests') return usage.Requests
  if (sort === 'bytes') return usage.BytesIn + usage.BytesOut
  return sort === 'watches' ? usage.Watches : usage.MainThreadMs + usage.WorkerMs
}

export const noUsage = (): TopUsage => ({
  Requests: 0,
  MainThreadMs: 0,
  WorkerMs: 0,
  BytesIn: 0,
  BytesOut: 0,
  Watches: 0,
})

export function addUsage(sum: TopUsage, usage: TopUsage): void {
  sum.Requests += usage.Requests
  sum.MainThreadMs += usage.MainThreadMs
  sum.WorkerMs += usage.WorkerMs
  sum.BytesIn += usage.BytesIn
  sum.BytesOut += usage.BytesOut
  sum.Watches += usage.Watches
}

export function roundTimes(usage: TopUsage): void {
  usage.MainThreadMs = Math.round(usage.MainThreadMs * 1000) / 1000
  usage.WorkerMs = Math.round(usage.WorkerMs * 1000) / 1000
}

export function* rank(callers: Iterable<TopCaller>, query: TopQuery): Slices<Omit<TopReport, 'Agents'>> {
  const by = new Set(query.GroupBy)
  const groups = new Map<string, TopCaller>()
  const Total = noUsage()
  const slice = new SliceCounter()
  for (const caller of callers) {
    const Node = by.has('node') ? caller.Node : ''
    const Accessor = by.has('accessor') ? caller.Accessor : ''
    const Address = by.has('address') ? caller.Address : ''
    const Method = by.has('method') ? caller.Method : ''
    const key = `${Node}\n${Accessor}\n${Address}\n${Method}`
    let group = groups.get(key)
    if (group === undefined) {
      group = { Node, Accessor, Description: '', Address, Method, ...noUsage() }
      groups.set(key, group)
    }
    if (by.has('accessor')) group.Description ||= caller.Description
    addUsage(group, caller)
    addUsage(Total, caller)
    if (slice.full(2)) yield
  }
  const limit = Math.max(1, Math.min(query.Limit, TOP_LIMIT_MAX))
  const Callers = yield* heaviest(groups.values(), limit, (group) => weightOf(group, query.Sort))
  for (const usage of [Total, ...Callers]) roundTimes(usage)
  return { Callers, Total }
}

/** Sorts in batches, so that no step depends on the number of items. */
export function* heaviest<T>(items: Iterable<T>, limit: number, weight: (item: T) => number): Slices<T[]> {
  const select = (some: T[]) => some.sort((a, b) => weight(b) - weight(a)).slice(0, limit)
  let selected: T[] = []
  for (const item of items) {
    if (selected.push(item) < limit + TOP_LIMIT_MAX) continue
    selected = select(selected)
    yield
  }
  return select(selected)
}
