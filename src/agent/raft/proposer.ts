/**
 * The one way from a command to the log, for RPCs and for the leader's own tasks. Its stages never wait. An RPC that
 * has to wait does so earlier, and is validated again (dispatch/writes/local-writes.ts).
 */
import { limitReporter } from '../../base/limits/limits.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { MemoryWatch } from '../telemetry/memory.ts'
import { CopyGuard } from './copy-guard.ts'
import { ExactlyOnce } from './exactly-once.ts'
import { limitGrowth } from './growth.ts'
import { trackPendingLocks } from './pending-locks.ts'
import { type PendingTokenChanges, type PendingWrites, trackPendingWrites } from './pending-writes.ts'
import type { WriteMemory } from './remembered-writes.ts'
import type { Replica } from './replica.ts'
import { throughStages } from './stages.ts'
import { addStamps } from './stamps.ts'

export interface ProposerDeps {
  host: Host
  config: Pick<RuntimeConfig, 'agentless' | 'dev' | 'historyEnabled' | 'datacenter' | 'primaryDatacenter'>
  store: Store
  replica: Pick<Replica, 'propose'>
  memory: MemoryWatch
  writeMemory: WriteMemory
}

export interface Proposer {
  propose: Replica['propose']
  exactlyOnce: Pick<ExactlyOnce, 'admit' | 'fence' | 'requireCurrent'>
  pendingWrites: Pick<PendingWrites, 'conflict'> & PendingTokenChanges
  /** Only in a secondary datacenter. */
  copyGuard: CopyGuard | undefined
}

export function makeProposer({ host, config, store, replica, memory, writeMemory }: ProposerDeps): Proposer {
  const { agentless, dev, historyEnabled, datacenter, primaryDatacenter } = config
  const copyGuard = datacenter === primaryDatacenter ? undefined : new CopyGuard(store, primaryDatacenter)
  const rows = trackPendingWrites(store, agentless.agentApi ? agentless.nodeName : undefined)
  const locks = trackPendingLocks(store)
  const exactlyOnce = new ExactlyOnce({ host, store, memory: writeMemory, propose: (fence) => propose(fence) })
  const propose: Replica['propose'] = throughStages(
    [
      ...(copyGuard ? [copyGuard.check] : []),
      // Before the next two, so that a copy that its sender has given up holds nothing for which others would wait.
      exactlyOnce.identify,
      // These two record the command until it is applied or has failed, for `conflict`.
      locks.track,
      rows.track,
      limitGrowth(store, memory, limitReporter(host)),
      // Last, since retention rules that were refused must not cause stamps on the commands behind them.
      addStamps({ host, store, dev, historyEnabled }),
    ],
    replica.propose,
  )
  const conflict: PendingWrites['conflict'] = (command) => rows.conflict(command) ?? locks.conflict(command)
  return { propose, exactlyOnce, copyGuard, pendingWrites: { conflict, tokenConflict: rows.tokenConflict } }
}
