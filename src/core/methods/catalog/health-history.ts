/** `Internal.HealthHistory`: the failing checks with the time of their last status change, and the latest changes. */
import { rowUnits, SliceCounter } from '../../../base/slices.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { HealthChange, HealthHistoryRequest, TimedCheck } from '../../../model/catalog/health-history.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { trackVisibility, untracked } from '../../acl/denial-tracker.ts'
import { FAILING_STATUSES, STATUS_CHANGES_KEY, StatusChanges } from '../../store/catalog/status-changes.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold, serviceNamePrefix, statusPrefix } from '../../store/engine/tables.ts'
import { catalogOf } from '../../store/peering/imported.ts'
import { PEERING_INDEX_KEY, peeringNames } from '../../store/peering/peering.ts'
import { readIndex } from '../../store/read-indexes.ts'
import { type MethodTable, sliced } from '../table.ts'
import { importedAuthorizer, requestedCatalog } from './imported.ts'
import { checkReader } from './visibility.ts'

export const FAILING_MAX = 1000
export const LISTED_CHANGES_MAX = 100

type Subject = Pick<HealthCheck, 'Node' | 'ServiceName'>

/** A server passes its record. The table's default has none, and so knows no times. */
export function healthHistoryMethods(
  record = new StatusChanges(() => 0, 0),
): Pick<MethodTable, 'Internal.HealthHistory'> {
  const read = sliced<'Internal.HealthHistory'>(function* (txn, args, authorizer) {
    // `ResultsFilteredByACLs` follows from the token alone: otherwise it would tell whether a hidden check fails.
    const Complete = authorizer.all || trackVisibility(authorizer, readsCatalog)
    const isNarrowed = Boolean(args.Node || args.ServiceName || args.PeerName)
    const peers = isNarrowed ? [args.PeerName ?? ''] : ['', ...peeringNames(txn)]
    const selectors = new Map(peers.map((peer) => [fold(peer), selector(txn, peer, args, untracked(authorizer))]))
    const isSelected = (check: Subject & { PeerName?: string }) => selectors.get(fold(check.PeerName ?? ''))?.(check)

    txn.tableIndex(STATUS_CHANGES_KEY)
    // A new instance brings its node's checks with it.
    const instances = args.ServiceName ? requestedCatalog(txn, args.PeerName).tableIndex('services') : 0
    // ACL rules apply to a node's current spelling, and recorded changes outlive their node.
    const nodes = Complete ? 0 : Math.max(readIndex(txn, 'node spelling', ''), readIndex(txn, 'node count', ''))
    const Index = Math.max(record.index, instances, nodes, isNarrowed ? 0 : txn.tableIndex(PEERING_INDEX_KEY))
    const RecordedSince = record.recordedSince
    const Changes: HealthChange[] = []
    for (const change of record.changes()) {
      if (isSelected(change) && Changes.push(change) === LISTED_CHANGES_MAX) break
    }

    const slice = new SliceCounter()
    const Failing: TimedCheck[] = []
    let FailingCount = 0
    for (const status of FAILING_STATUSES) {
      const ofNodes: HealthCheck[] = []
      const ofServices: HealthCheck[] = []
      for (const peer of peers) {
        for (const check of catalogOf(txn, peer).by('checks-by-status', statusPrefix(status))) {
          if (check.Status === status && isSelected(check)) (check.ServiceID ? ofServices : ofNodes).push(check)
          if (slice.full()) yield
        }
      }
      FailingCount += ofNodes.length + ofServices.length
      for (const check of ofNodes.concat(ofServices).slice(0, FAILING_MAX - Failing.length)) {
        Failing.push(record.timed(check))
        if (slice.full(rowUnits(check.Output.length))) yield
      }
    }
    return { Index, Failing, FailingCount, Changes, RecordedSince, Complete }
  })
  return { 'Internal.HealthHistory': { ...read, usesServerMemory: true } }
}

function readsCatalog(authorizer: Authorizer): boolean {
  return authorizer.allowed('node', 'read-all', '') && authorizer.allowed('service', 'read-all', '')
}

/** Selects the checks of one catalog that the request names and the token may read. */
function selector(all: ReadTxn, peer: string, args: HealthHistoryRequest, own: Authorizer) {
  const txn = catalogOf(all, peer)
  const authorizer = peer === '' ? own : importedAuthorizer(own)
  const mayRead = checkReader(txn, authorizer)
  const node = args.Node ? fold(args.Node) : undefined
  const ofService = args.ServiceName ? serviceSelector(txn, args.ServiceName, authorizer) : undefined
  return (check: Subject) =>
    (node === undefined || fold(check.Node) === node) && ofService?.(check) !== false && mayRead(check)
}

/** Only readable instances count, or the selected node checks would show where a hidden service runs. */
function serviceSelector(txn: ReadTxn, name: string, authorizer: Authorizer): (check: Subject) => boolean {
  const names = new Set([fold(name)])
  const nodes = new Set<string>()
  for (const index of ['services-by-name', 'services-by-destination'] as const) {
    for (const { Node, Service } of txn.by(index, serviceNamePrefix(name))) {
      if (!authorizer.allowed('service', 'read', Service.Service)) continue
      names.add(fold(Service.Service))
      nodes.add(fold(Node))
    }
  }
  return ({ Node, ServiceName }) => (ServiceName === '' ? nodes.has(fold(Node)) : names.has(fold(ServiceName)))
}
