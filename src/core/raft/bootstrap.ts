/** Begins the log of a new cluster. */
import { assert } from '../../base/assert.ts'
import { validateConfiguration } from './configuration.ts'
import type { Configuration, SnapshotMeta } from './messages.ts'
import type { RaftState } from './state.ts'

export function bootstrap(raft: RaftState, configuration: Configuration): void {
  const error =
    raft.log.lastIndex > 0 || raft.term > 0
      ? 'bootstrap only works on new clusters'
      : validateConfiguration(configuration)
  if (error !== undefined) {
    raft.emitLog('error', 'failed to bootstrap', { error })
    return
  }
  raft.term = 1
  raft.saveHardState()
  raft.configurations.append(raft.append('configuration', raft.codec.encode(configuration), null), configuration)
  raft.resetElectionTimer()
}

/** Leaves the core as a restart with only that snapshot would. */
export function bootstrapFrom(raft: RaftState, meta: SnapshotMeta): void {
  const { log, writes, configurations } = raft
  assert(log.lastIndex === 0, 'bootstrap only works on new clusters')
  raft.term = Math.max(raft.term, meta.term)
  raft.saveHardState()
  writes.replaced(log.firstIndex, meta.index)
  log.reset(meta.index, meta.term)
  configurations.reset(meta.configuration, meta.configurationIndex, Number.POSITIVE_INFINITY)
  raft.snapshot = meta
  raft.commitIndex = meta.index
  raft.clusterCommitIndex = meta.index
  raft.appliedIndex = meta.index
  raft.resetElectionTimer()
}
