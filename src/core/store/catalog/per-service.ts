/**
 * Values derived from the instances of one service, so that a list of all services reads only those that have changed.
 *
 * Writes do nothing for this. A value is valid while the indexes that wake its service's blocking queries are
 * unchanged. It is held by the service's row of the index table, so it is freed by the next change, and no restored
 * state finds it.
 *
 * A list with `?filter` or `?node-meta` cannot use these values, and scans the instances.
 */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { collectRows } from '../engine/slices.ts'
import { fold, nameStem, serviceNamePrefix, tableIndexKey } from '../engine/tables.ts'
import { peekReadIndex } from '../read-indexes.ts'
import { serviceIndexKey } from './service-indexes.ts'

/** Finding a name and checking its version. */
const NAME_UNITS = 3

interface Version {
  name: string
  row: object | undefined
  index: Index
}

interface Entry<T> {
  value: T
  versions: Version[]
  endpoints: Index
  /** The read index of any service at which the indexes in `versions` were last found unchanged. */
  checkedAt?: Index | undefined
}

/** @param slice counts the rows of all services together */
type Compute<T> = (txn: ReadTxn, name: string, slice: SliceCounter) => Slices<T>

/** Its reads are not watched: the caller must watch the catalog's table indexes. */
export class PerService<T> {
  readonly #entries = new WeakMap<object, Map<string, Entry<T>>>()
  readonly #compute: Compute<T>
  readonly #proxiesOf: ((value: T) => readonly string[]) | undefined

  /**
   * @param compute may read the instances with that name in any letter case, their nodes and the checks of both
   * @param proxiesOf if set, `compute` may read the service's proxies too; returns their service names
   */
  constructor(compute: Compute<T>, proxiesOf?: (value: T) => readonly string[]) {
    this.#compute = compute
    this.#proxiesOf = proxiesOf
  }

  /** The value of each service that has instances, by lower-case name in ascending order. */
  *all(txn: ReadTxn): Slices<Map<string, T>> {
    const values = new Map<string, T>()
    const slice = new SliceCounter()
    const anyIndex = peekReadIndex(txn, 'any service', '')
    for (let name = nextName(txn); name !== undefined; name = nextName(txn, name)) {
      values.set(fold(name), this.#known(txn, name, name, anyIndex)?.value ?? (yield* this.of(txn, name, name, slice)))
      if (slice.full(NAME_UNITS)) yield
    }
    return values
  }

  /**
   * @param holder the service that holds the value: the service itself or, if it has no instances, one of its proxies
   */
  *of(txn: ReadTxn, name: string, holder: string, slice: SliceCounter): Slices<T> {
    const known = this.#known(txn, name, holder)
    if (known !== undefined) return known.value
    const row = indexRow(txn, holder)
    const endpoints = this.#endpointsIndex(txn, name)
    const value = yield* this.#compute(txn, name, slice)
    const proxies = (this.#proxiesOf?.(value) ?? []).map((proxy) => versionOf(txn, proxy))
    // A state that an early version wrote may lack the rows.
    if (row !== undefined && proxies.every((proxy) => proxy.row !== undefined) && !(yield* hasLongerNames(txn, name))) {
      const entry = { value, endpoints, versions: [versionOf(txn, name), ...proxies] }
      this.#entries.set(row, (this.#entries.get(row) ?? new Map()).set(fold(name), entry))
    }
    return value
  }

  #known(txn: ReadTxn, name: string, holder: string, anyIndex?: Index): Entry<T> | undefined {
    const row = indexRow(txn, holder)
    const known = row && this.#entries.get(row)?.get(fold(name))
    if (known === undefined || known.endpoints !== this.#endpointsIndex(txn, name)) return undefined
    const isChecked = anyIndex !== undefined && known.checkedAt === anyIndex
    for (const version of known.versions) {
      if (version.row !== row && version.row !== indexRow(txn, version.name)) return undefined
      if (!isChecked && peekReadIndex(txn, 'service', version.name) !== version.index) return undefined
    }
    known.checkedAt = anyIndex ?? known.checkedAt
    return known
  }

  #endpointsIndex(txn: ReadTxn, name: string): Index {
    return this.#proxiesOf === undefined ? 0 : peekReadIndex(txn, 'endpoints', name)
  }
}

/** The name of each service that has instances, by lower-case name in ascending order. */
export function* serviceNames(txn: ReadTxn, slice: SliceCounter): Slices<Map<string, string>> {
  const names = new Map<string, string>()
  for (let name = nextName(txn); name !== undefined; name = nextName(txn, name)) {
    names.set(fold(name), name)
    if (slice.full(NAME_UNITS)) yield
  }
  return names
}

function nextName(txn: ReadTxn, previous?: string): string | undefined {
  const after = previous === undefined ? undefined : serviceNamePrefix(previous)
  for (const row of txn.by('services-by-name', '', after)) return nameStem(row.Service.Service)
  return undefined
}

/** Instances whose name continues after a \0 are read with this service, but have indexes of their own. */
function* hasLongerNames(txn: ReadTxn, name: string): Slices<boolean> {
  const rows = txn.by('services-by-name', serviceNamePrefix(name))
  return (yield* collectRows(rows, ({ Service }) => Service.Service.includes('\0'))).length > 0
}

function indexRow(txn: ReadTxn, name: string): object | undefined {
  return txn.get('index', tableIndexKey(serviceIndexKey(name)))
}

function versionOf(txn: ReadTxn, name: string): Version {
  return { name, row: indexRow(txn, name), index: peekReadIndex(txn, 'service', name) }
}
