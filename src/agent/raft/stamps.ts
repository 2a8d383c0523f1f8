/** Adds the time and the author to the commands that the KV history or the history of the catalog records. */

import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { FAILOVER_STATE_PREFIX } from '../../model/cluster/system-metadata.ts'
import type { Command, CommandType, Stamp } from '../../model/command.ts'
import type { Stage } from './stages.ts'

/** A registration can end a session, which releases or deletes its keys. */
const STAMPED: ReadonlySet<CommandType> = new Set(['KVS', 'Txn', 'Session', 'Register', 'Deregister'])

export interface StampsDeps {
  host: Pick<Host, 'date'>
  store: Pick<Store, 'history'>
  /** In dev mode the first stamp turns retention on. A command of its own would shift the indexes from Consul's. */
  dev: boolean
  /** Whether the history of the catalog is on. */
  historyEnabled?: boolean
}

function changesCatalog({ type, body }: Command): boolean {
  if (type === 'SystemMetadata') return body.Entry?.Key.startsWith(FAILOVER_STATE_PREFIX) === true
  if (type !== 'Txn') return type === 'Register' || type === 'Deregister'
  return body.Drains !== undefined || (body.Ops ?? []).some(({ Node, Service, Check }) => Node || Service || Check)
}

export function addStamps({ host, store, dev, historyEnabled }: StampsDeps): Stage {
  /** Proposals of rules that are not applied yet. The commands behind them need stamps already. */
  let pendingRules = 0
  return (write, next) => {
    const { command, accessor } = write
    const { isOn, retention, loadedIndex } = store.history
    const startsDev = dev && retention === undefined
    if (command.type === 'KVHistory' && command.body.Op === 'rules') {
      pendingRules += 1
      return next(write).finally(() => {
        pendingRules -= 1
      })
    }
    const isForKeys = (isOn || startsDev || pendingRules > 0) && STAMPED.has(command.type)
    if (!isForKeys && !(historyEnabled && changesCatalog(command))) return next(write)
    const stamp: Stamp = command.stamp ?? { time: Math.floor(host.date()), accessor }
    if (command.identity !== undefined) stamp.identity = command.identity
    if (historyEnabled && command.origin !== undefined) stamp.origin = command.origin
    write.command = { ...command, stamp: startsDev ? { ...stamp, devRetention: loadedIndex } : stamp }
    return next(write)
  }
}
