/** RPC methods for network coordinates. Source: Consul's agent/consul/coordinate_endpoint.go. */

import type { Coordinate, CoordinateUpdateRequest, NodeCoordinate } from '../../../model/catalog/coordinate.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import { coordinateList, nodeCoordinates } from '../../store/catalog/coordinate.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { filterRows } from '../../store/engine/slices.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, sliced } from '../table.ts'
import { authorizeNode } from './acl.ts'
import { limitName } from './repetition-limits.ts'
import { storedNodeName } from './visibility.ts'

export const coordinateMethods = {
  'Coordinate.ListDatacenters': { kind: 'handler' },
  'Coordinate.Update': { kind: 'handler' },

  'Coordinate.ListNodes': sliced<'Coordinate.ListNodes'>(function* (txn, _args, authorizer) {
    const found = coordinateList(txn)
    if (authorizer.all || found.Coordinates === null) return found
    const visibleRows = yield* filterRows(found.Coordinates, ({ Node }) => authorizer.allowed('node', 'read', Node))
    return { Index: found.Index, Coordinates: visibleRows }
  }),

  'Coordinate.Node': {
    kind: 'read',
    run(txn, args, authorizer) {
      requirePermission(authorizer, 'node', 'read', args.Node)
      requireStoredPermission(authorizer, 'node', 'read', storedNodeName(txn, args.Node))
      return nodeCoordinates(txn, args.Node)
    },
  },
} satisfies Partial<MethodTable>

/**
 * Validates and authorizes a coordinate update, for the leader's next batch.
 * @param own this server's coordinate; an update with another dimensionality is rejected
 * @throws ConsulError refused, permission-denied
 */
export function coordinateUpdate(
  txn: ReadTxn,
  args: CoordinateUpdateRequest,
  own: Coordinate,
  authorizer: Authorizer,
): NodeCoordinate {
  const { Node, Segment, Coord } = args
  if (Coord === null || !isValid(Coord)) throw refused('invalid coordinate')
  if (Coord.Vec?.length !== own.Vec?.length) throw refused('incompatible coordinate')
  limitName('Node name', Node)
  authorizeNode(txn, authorizer, Node)
  return { Node, Segment: Segment ?? '', Coord }
}

function isValid(coord: Coordinate): boolean {
  return [...(coord.Vec ?? []), coord.Error, coord.Adjustment, coord.Height].every(Number.isFinite)
}
