/**
 * Counts of rows that the engine keeps as rows come and go, for the usage of the cluster. Like a secondary index, they
 * follow every write, rollback and restore, and are in no snapshot file. Source: Consul's agent/consul/state/usage.go.
 */
import type { CountName, TableName, Tables } from './rows.ts'
import { fold, nameStem } from './tables.ts'

/** The service that Consul's servers register themselves under. */
const CONSUL = 'consul'
export const NATIVE = 'connect-native'

export class RowCounts {
  /** Without zeros, so that a kind that is gone leaves nothing behind. */
  readonly totals = new Map<CountName, number>()
  readonly #instancesByName = new Map<string, number>()

  replace<T extends TableName>(table: T, before: Tables[T] | undefined, after: Tables[T] | undefined): void {
    if (table !== 'nodes' && table !== 'services' && table !== 'config-entries') return
    if (after !== undefined) this.#count(table, after, 1)
    if (before !== undefined) this.#count(table, before, -1)
  }

  #count(table: TableName, row: Tables[TableName], change: 1 | -1): void {
    const { totals } = this
    if (table === 'nodes') add(totals, 'nodes', change)
    else if (table === 'config-entries') add(totals, `entries of ${(row as Tables['config-entries']).Kind}`, change)
    else {
      const { Kind, Service, Connect } = (row as Tables['services']).Service
      add(totals, 'instances', change)
      if (Kind !== '') add(totals, `instances of ${Kind}`, change)
      else if (Service !== CONSUL) add(totals, 'billable instances', change)
      if (Connect.Native) add(totals, `instances of ${NATIVE}`, change)
      add(this.#instancesByName, fold(nameStem(Service)), change)
      totals.set('service names', this.#instancesByName.size)
    }
  }
}

function add<K>(counts: Map<K, number>, key: K, change: number): void {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
