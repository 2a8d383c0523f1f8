/** Estimates round-trip times between nodes from their network coordinates. */
import type { Coordinate, CoordinateEntry } from '../src/api/index.ts'

const MS_PER_SECOND = 1000

/** Round-trip time in milliseconds. */
export function distance(a: Coordinate, b: Coordinate): number {
  const apart = Math.hypot(...a.Vec.map((value, at) => value - (b.Vec[at] ?? 0))) + a.Height + b.Height
  const adjusted = apart + a.Adjustment + b.Adjustment
  return (adjusted > 0 ? adjusted : apart) * MS_PER_SECOND
}

export interface Neighbour {
  node: string
  ms: number
}

/** The other nodes of the segment, nearest first. */
export function neighboursOf(node: string, entries: readonly CoordinateEntry[]): Neighbour[] {
  const own = entries.find((entry) => entry.Node === node)
  if (own === undefined) return []
  return entries
    .filter((entry) => entry.Node !== node && entry.Segment === own.Segment)
    .map((entry) => ({ node: entry.Node, ms: distance(own.Coord, entry.Coord) }))
    .sort((a, b) => a.ms - b.ms)
}
