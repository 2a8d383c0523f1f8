/** Counts all nodes, services and checks by health status. Source: Consul's agent/consul/server_overview.go. */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { CatalogSummary, HealthSummary } from '../../../model/catalog/internal.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { nodeServicePrefix, serviceNamePrefix } from '../engine/tables.ts'
import { readIndex } from '../read-indexes.ts'
import { PerService } from './per-service.ts'

type Tally = Map<string, HealthSummary>

const ofServices = new PerService(function* (txn, name, slice) {
  const [services, checks]: [Tally, Tally] = [new Map(), new Map()]
  for (const { Node, Service } of txn.by('services-by-name', serviceNamePrefix(name))) {
    count(services, Service.Service, yield* countChecks(txn, checks, Node, Service.ID, slice))
  }
  return { services: [...services.values()], checks: [...checks.values()] }
})

/** Held by the row of the first node, so that no restored state finds it. */
const ofNodes = new WeakMap<object, { index: Index; nodes: HealthSummary[] | null; checks: HealthSummary[] }>()
/** Valid while no row of the index table that it names is replaced. Held by the row of the checks. */
const overviews = new WeakMap<object, { nodes: unknown; services: unknown; summary: CatalogSummary }>()

export function* catalogOverview(txn: ReadTxn): Slices<CatalogSummary> {
  const [nodes, services, checks] = ['nodes', 'services', 'checks'].map((table) => txn.get('index', table))
  let known = checks && overviews.get(checks)
  if (known === undefined || known.nodes !== nodes || known.services !== services) {
    known = { nodes, services, summary: yield* summarize(txn) }
    if (checks !== undefined) overviews.set(checks, known)
  }
  return { ...known.summary }
}

function* summarizeNodes(txn: ReadTxn, slice: SliceCounter) {
  const [first] = txn.prefix('nodes', '')
  const index = Math.max(readIndex(txn, 'node count', ''), readIndex(txn, 'node checks', ''))
  const known = first && ofNodes.get(first)
  if (known?.index === index) return known
  const [nodes, checks]: [Tally, Tally] = [new Map(), new Map()]
  for (const { Node } of txn.prefix('nodes', '')) count(nodes, '', yield* countChecks(txn, checks, Node, '', slice))
  const found = { index, nodes: sortedByName(nodes), checks: [...checks.values()] }
  if (first !== undefined) ofNodes.set(first, found)
  return found
}

function* summarize(txn: ReadTxn): Slices<CatalogSummary> {
  const [services, checks]: [Tally, Tally] = [new Map(), new Map()]
  const slice = new SliceCounter()
  const { nodes: Nodes, checks: nodeChecks } = yield* summarizeNodes(txn, slice)
  for (const summary of nodeChecks) {
    add(checks, summary)
    if (slice.full()) yield
  }
  for (const service of (yield* ofServices.all(txn)).values()) {
    for (const summary of service.services) add(services, summary)
    for (const summary of service.checks) {
      add(checks, summary)
      if (slice.full()) yield
    }
  }
  return { Nodes, Services: sortedByName(services), Checks: sortedByName(checks) }
}

/**
 * @param service the id of one of the node's services, or "" for the node itself
 * @returns the worst status of its checks
 */
function* countChecks(txn: ReadTxn, tally: Tally, node: string, service: string, slice: SliceCounter): Slices<string> {
  let worst = 'passing'
  for (const { Name, Status } of txn.by('checks-by-node-service', nodeServicePrefix(node, service))) {
    count(tally, Name, Status)
    if (Status === 'critical' || (Status === 'warning' && worst === 'passing')) worst = Status
    if (slice.full()) yield
  }
  if (slice.full()) yield
  return worst
}

function summaryOf(tally: Tally, name: string): HealthSummary {
  let summary = tally.get(name)
  if (summary === undefined) {
    summary = { Name: name, Total: 0, Passing: 0, Warning: 0, Critical: 0 }
    tally.set(name, summary)
  }
  return summary
}

function add(tally: Tally, part: HealthSummary): void {
  const summary = summaryOf(tally, part.Name)
  summary.Total += part.Total
  summary.Passing += part.Passing
  summary.Warning += part.Warning
  summary.Critical += part.Critical
}

function count(tally: Tally, name: string, status: string): void {
  const summary = summaryOf(tally, name)
  summary.Total += 1
  if (status === 'passing') summary.Passing += 1
  else if (status === 'warning') summary.Warning += 1
  else if (status === 'critical') summary.Critical += 1
}

function sortedByName(tally: Tally): HealthSummary[] | null {
  return tally.size === 0 ? null : [...tally.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1))
}
