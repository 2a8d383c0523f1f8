/** What the source and the copier of a replicated prefix need of their server. */
import type { Log } from '../../../base/logging/log.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { RaftState } from '../../raft/open.ts'

export interface ReplicationDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'nodeName'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'scheduler' | 'metrics'>
  raft: Pick<RaftState, 'store' | 'replica' | 'copies' | 'copyGuard'>
  /** A `primaryCaller`. */
  caller: Pick<Caller, 'call'>
  log: Log
}

/** A leadership, or its part between two restores. */
export interface Tenure {
  /** The index of the last write to any key before it. */
  kvIndex: Index
  /** The last restore under this server's leadership, after which keys were written before the next tenure. */
  restore: { at: Index; kvIndex: Index } | undefined
}
