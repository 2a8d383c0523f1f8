/** What a run measures, and its results. */
import type { Product } from './agents.ts'
import type { EverydayRow } from './everyday/rows.ts'
import type { MixedIdleRow, MixedLoadRow, MixedMemoryRow } from './mixed/rows.ts'
import type { LoadRow, MemoryRow, Row } from './rows.ts'
import type { Sample } from './sample.ts'

export interface Plan {
  rows: Row[]
  /** The baseline first, if there is one. */
  products: Product[]
  pairs: number
  seconds: number
  warmUpSeconds: number
  /** Where to write CPU profiles of the products that have the hook. */
  profileFolder?: string
  /** Path of etcd, to measure it in the KV rows. */
  etcd?: string
  /** Also measures the floor (floor/cluster.ts), in the rows that have one. */
  floor?: boolean
}

export interface LoadResult {
  row: LoadRow | MixedLoadRow
  /** For each product, one sample per pair. */
  samples: Sample[][]
  etcd?: Sample[]
  floor?: Sample[]
}

export interface FigureResult {
  row: MemoryRow | MixedMemoryRow | MixedIdleRow | EverydayRow
  /** For each product, one figure per pair; a single one for peak memory and idle CPU time. */
  figures: number[][]
  floor?: number[]
}

export type Result = LoadResult | FigureResult
