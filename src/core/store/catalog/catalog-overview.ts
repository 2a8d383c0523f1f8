/** Counts all nodes, services and checks by health status. Source: Consul's agent/consul/server_overview.go. */
import type { CatalogSummary, HealthSummary } from '../../../model/catalog/internal.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { nodePrefix, nodeServicePrefix } from '../engine/tables.ts'

type Tally = Map<string, HealthSummary>

export function* catalogOverview(txn: ReadTxn): Slices<CatalogSummary> {
  const [nodes, services, checks]: Tally[] = [new Map(), new Map(), new Map()]
  const slice = new SliceCounter()
  for (const { Node } of txn.prefix('nodes', '')) {
    count(nodes!, '', worstStatus(txn, Node, ''))
    for (const { Service } of txn.prefix('services', nodePrefix(Node))) {
      count(services!, Service.Service, worstStatus(txn, Node, Service.ID))
      if (slice.full()) yield
    }
    if (slice.full()) yield
  }
  for (const { Name, Status } of txn.prefix('checks', '')) {
    count(checks!, Name, Status)
    if (slice.full()) yield
  }
  return { Nodes: sortedByName(nodes!), Services: sortedByName(services!), Checks: sortedByName(checks!) }
}

/** @param service the id of one of the node's services, or "" for the node itself */
function worstStatus(txn: ReadTxn, node: string, service: string): string {
  let worst = 'passing'
  for (const { Status } of txn.by('checks-by-node-service', nodeServicePrefix(node, service))) {
    if (Status === 'critical') return Status
    if (Status === 'warning') worst = Status
  }
  return worst
}

function count(tally: Tally, name: string, status: string): void {
  let summary = tally.get(name)
  if (summary === undefined) {
    summary = { Name: name, Total: 0, Passing: 0, Warning: 0, Critical: 0 }
    tally.set(name, summary)
  }
  summary.Total += 1
  if (status === 'passing') summary.Passing += 1
  else if (status === 'warning') summary.Warning += 1
  else if (status === 'critical') summary.Critical += 1
}

function sortedByName(tally: Tally): HealthSummary[] | null {
  return tally.size === 0 ? null : [...tally.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1))
}
