/** Scans a snapshot's state for data that this version does not know, without storing anything. */

import { pushAll } from '../../base/data/lists.ts'
import { SliceCounter } from '../../base/slices.ts'
import type { WriteTxn } from '../../core/store/engine/rows.ts'
import { PackedEntries } from '../../core/store/kv/packed-entries.ts'
import { History } from '../../core/store/kv-history/history.ts'
import { IDENTITY_KEY, parseIdentity } from '../../model/cluster/identity.ts'
import type { SystemMetadata } from '../../model/cluster/system-metadata.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { describeUnknownFields } from '../../model/config-entries/unknown-fields.ts'
import { SnapshotError, StateReader } from './snapshot.ts'
import type { UnknownPart } from './unknown-parts.ts'

export const discardingTxn: WriteTxn = {
  get: () => undefined,
  prefix: () => [],
  highestUnder: () => undefined,
  entries: () => new PackedEntries(),
  counts: () => new Map(),
  by: () => [],
  tableIndex: () => 0,
  history: () => new History(),
  slice: new SliceCounter(),
  put: () => {},
  delete: () => {},
  deleteUnder: () => {},
}

export class UnknownFinder {
  /** What follows from the unknown fields of config entries, one line each. */
  readonly consequences: string[] = []
  identity = parseIdentity(undefined)
  readonly #reader = new StateReader({
    ...discardingTxn,
    put: (table, row) => {
      if (table === 'config-entries') pushAll(this.consequences, describeUnknownFields(row as ConfigEntry))
      const isIdentity = table === 'system-metadata' && (row as SystemMetadata).Key === IDENTITY_KEY
      // The form for Consul 1.8 comes later, and is the older if there are both.
      if (isIdentity && this.identity.DataID === '') this.identity = parseIdentity((row as SystemMetadata).Value)
    },
  })
  #error: string | undefined

  push(chunk: Uint8Array): void {
    this.#guard(() => this.#reader.push(chunk))
  }

  /** @returns the unknown parts, and in `error` the error if this version cannot restore the state at all */
  finish(): { unknown: UnknownPart[]; error: string | undefined } {
    const summary = this.#guard(() => this.#reader.finish())
    return { unknown: summary?.unknown ?? [], error: this.#error }
  }

  #guard<T>(run: () => T): T | undefined {
    if (this.#error !== undefined) return undefined
    try {
      return run()
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error
      this.#error = error.message
      return undefined
    }
  }
}
