/**
 * Statistics for `consul snapshot inspect`: the count and size of records by type, and of keys by prefix. The state is
 * scanned without being loaded. snapshot.ts describes the format.
 */
import { Buffer } from 'node:buffer'
import { MsgpackError, Reader } from '../msgpack/msgpack.ts'
import { ValueScanner } from '../msgpack/stream.ts'
import { dirEntry } from '../structs/kv.ts'
import { SnapshotError, unknownName } from './snapshot.ts'

/** Consul's record names by type byte (agent/structs/structs.go). */
const NAMES: Readonly<Record<number, string>> = {
  0: 'Register',
  2: 'KVS',
  3: 'Session',
  4: 'ACL',
  5: 'Tombstone',
  6: 'CoordinateBatchUpdate',
  7: 'PreparedQuery',
  9: 'Autopilot',
  11: 'ACLBootstrap',
  12: 'Intention',
  13: 'ConnectCA',
  14: 'ConnectCAProviderState',
  15: 'ConnectCAConfig',
  16: 'Index',
  17: 'ACLToken',
  19: 'ACLPolicy',
  22: 'ConfigEntry',
  23: 'ACLRole',
  25: 'ACLBindingRule',
  27: 'ACLAuthMethod',
  29: 'ChunkingState',
  30: 'FederationState',
  31: 'SystemMetadata',
  32: 'ServiceVirtualIP',
  33: 'FreeVirtualIP',
  34: 'KindServiceName',
  35: 'Peering',
  38: 'PeeringTrustBundle',
  40: 'PeeringSecret',
  42: 'Resource',
}
const KVS = 2
const RECORD_BYTES_MAX = 256 << 20

export interface Tally {
  name: string
  count: number
  bytes: number
}

export interface StateTally {
  /** Largest first. */
  records: Tally[]
  bytes: number
  /** Empty unless `keysBy` was given. */
  keys: Tally[]
  keyBytes: number
}

export const recordName = (type: number): string => NAMES[type] ?? unknownName(type)

type OnRecord = (type: number | 'header', bytes: Uint8Array) => void

/** Counts the records of a state incrementally. */
export class StateCounter {
  readonly #scanner = new ValueScanner(RECORD_BYTES_MAX)
  readonly #keysBy: { depth: number; prefix: string } | undefined
  readonly #onRecord: OnRecord | undefined
  readonly #wanted: ReadonlySet<number | 'header'> | undefined
  readonly #records = new Map<string, Tally>()
  readonly #keys = new Map<string, Tally>()
  /** Type of the current record, or undefined before its type byte. The header's size is added to the first record. */
  #type: number | 'header' | undefined = 'header'
  #size = 0
  /** The bytes of the current record, if it must be decoded. */
  #parts: Uint8Array[] = []

  /**
   * @param keysBy groups the keys that start with `prefix` by their first `depth` path segments
   * @param wanted the types that `onRecord` gets; by default, all
   */
  constructor(keysBy?: { depth: number; prefix: string }, onRecord?: OnRecord, wanted?: ReadonlySet<number>) {
    this.#wanted = wanted
    this.#keysBy = keysBy
    this.#onRecord = onRecord
  }

  /** @throws SnapshotError if the state is malformed */
  push(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      if (this.#type === undefined) {
        this.#type = chunk[at++]!
        this.#size += 1
        continue
      }
      const found = this.#guard(() => this.#scanner.push(chunk, at))
      const end = found < 0 ? chunk.length : found
      this.#size += end - at
      if (this.#reports(this.#type) || (this.#keysBy !== undefined && this.#type === KVS))
        this.#parts.push(chunk.slice(at, end))
      if (found >= 0) this.#count(this.#type)
      at = end
    }
  }

  /** @throws SnapshotError if the state is truncated */
  finish(): StateTally {
    if (this.#type !== undefined) throw new SnapshotError('the state ends inside a record')
    const sorted = (tallies: Map<string, Tally>) =>
      [...tallies.values()].sort((a, b) => b.bytes - a.bytes || (a.name < b.name ? -1 : 1))
    const sum = (tallies: Map<string, Tally>) => [...tallies.values()].reduce((total, { bytes }) => total + bytes, 0)
    return {
      records: sorted(this.#records),
      bytes: sum(this.#records),
      keys: sorted(this.#keys),
      keyBytes: sum(this.#keys),
    }
  }

  #reports(type: number | 'header'): boolean {
    return this.#onRecord !== undefined && (this.#wanted?.has(type) ?? true)
  }

  #count(type: number | 'header'): void {
    this.#type = undefined
    if (this.#reports(type)) this.#guard(() => this.#onRecord?.(type, Buffer.concat(this.#parts.splice(0))))
    if (type === 'header') return
    add(this.#records, recordName(type), this.#size)
    if (this.#parts.length > 0) this.#countKey(this.#keysBy!)
    this.#size = 0
  }

  #countKey({ depth, prefix }: { depth: number; prefix: string }): void {
    const bytes = Buffer.concat(this.#parts)
    this.#parts = []
    const { Key } = this.#guard(() => dirEntry.read(new Reader(bytes, 0, bytes.length)))
    if (Key.startsWith(prefix)) add(this.#keys, Key.split('/').slice(0, depth).join('/'), this.#size)
  }

  #guard<T>(read: () => T): T {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof MsgpackError)) throw error
      throw new SnapshotError(`the state is malformed: ${error.message}`, { cause: error })
    }
  }
}

function add(tallies: Map<string, Tally>, name: string, bytes: number): void {
  const tally = tallies.get(name)
  if (tally === undefined) tallies.set(name, { name, count: 1, bytes })
  else {
    tally.count += 1
    tally.bytes += bytes
  }
}
