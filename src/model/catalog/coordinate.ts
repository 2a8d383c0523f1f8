/** Network coordinates (Vivaldi): rows and methods. */

import type { QueryMeta, ToDatacenter, WriteRequest } from '../query.ts'
import type { DCSpecificRequest, Empty, NodeSpecificRequest } from './catalog.ts'

export interface Coordinate {
  Vec: number[] | null
  Error: number
  Adjustment: number
  Height: number
}

/** A node's coordinate in one network segment. */
export interface NodeCoordinate {
  Node: string
  Segment: string
  Coord: Coordinate | null
}

export interface CoordinateUpdateRequest extends WriteRequest, ToDatacenter {
  Node: string
  Segment?: string
  Coord: Coordinate | null
}

/** The coordinates of one datacenter's servers in one area (`AreaID` is "lan" or "wan"). */
export interface DatacenterMap {
  Datacenter: string
  AreaID: string
  Coordinates: (NodeCoordinate | null)[] | null
}

export interface IndexedCoordinates extends QueryMeta {
  Coordinates: NodeCoordinate[] | null
}

export interface CoordinateMethods {
  'Coordinate.ListNodes': { args: DCSpecificRequest; reply: IndexedCoordinates }
  /** Returns one coordinate per segment of the node. */
  'Coordinate.Node': { args: NodeSpecificRequest; reply: IndexedCoordinates }
  /** Covers all datacenters that the server knows. */
  'Coordinate.ListDatacenters': { args: Empty; reply: DatacenterMap[] | null }
  /** Returns immediately. Updates are written later, in batches. */
  'Coordinate.Update': { args: CoordinateUpdateRequest; reply: Empty }
}
