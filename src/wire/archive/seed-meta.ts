/** The metadata of a seed, which is stored like a snapshot but belongs to no log yet (agent/raft/seed.ts). */
import { Buffer } from 'node:buffer'
import { attempt } from '../../base/attempt.ts'
import type { Index } from '../../base/text/units.ts'

/** Earlier releases print this as the unsupported version, and refuse to start. */
const VERSION = '"seed": this directory was prepared for a Proconsul later than 0.4.0'

export interface SeedMeta {
  /** Equal on all servers that were prepared alike. */
  ID: string
  /** The ID and the last index of the snapshot from which it was made. */
  SnapshotID: string
  Index: Index
}

export function encodeSeedMeta(meta: SeedMeta): Uint8Array {
  return Buffer.from(`${JSON.stringify({ Version: VERSION, ...meta })}\n`)
}

/** @returns undefined for any other metadata */
export function decodeSeedMeta(bytes: Uint8Array): SeedMeta | undefined {
  const meta = attempt(() => JSON.parse(Buffer.from(bytes).toString()) as SeedMeta & { Version: unknown })
  return meta?.Version === VERSION ? meta : undefined
}
