/**
 * Copies to a server's own folder the two facts that it needs when its replicated state cannot give them: who the
 * servers are, before it has applied its log, and which credentials were removed, after a restore has undone the
 * removal.
 */
import { messageOf } from '../../base/message-of.ts'
import type { NodeRecord } from '../../core/enrollment/admission.ts'
import type { RowsSnapshot } from '../../core/store/engine/rows.ts'
import type { Cancel } from '../../host/host.ts'
import { recordIn, scanRecords } from './registry.ts'
import type { EnrolledServer } from './server.ts'

/** Only removals since the oldest snapshot that may be restored matter. */
const REMOVED_MAX = 2_000

type Deps = Pick<EnrolledServer, 'host' | 'raft' | 'enrollment' | 'log'>

export function saveRecords({ host, raft: { store, replica }, enrollment: { own }, log }: Deps): Cancel {
  /** Whether the state has changed in ways that were not followed row by row. */
  let needsScan = true
  let queue = Promise.resolve()
  const stopped = { aborted: false }

  function warn(error: unknown): void {
    if (!stopped.aborted) log.warn("failed to save the servers' records", { error: messageOf(error) })
  }

  /** Changes that are committed during a scan are saved after its result, which would otherwise undo them. */
  function enqueue(step: () => void | Promise<void>): void {
    queue = queue.then(step).catch(warn)
  }

  async function scan(rows: RowsSnapshot): Promise<void> {
    const slices = scanRecords(rows, ({ Role, RemovedAt }) => Role === 'server' || RemovedAt !== undefined)
    save(await host.scheduler.run(slices, stopped, 'background').finally(() => rows.release()), [])
  }

  function save(records: readonly NodeRecord[], earlierServers: readonly NodeRecord[]): void {
    if (stopped.aborted) return
    const changed = new Set(records.map(({ Node }) => Node.toLowerCase()))
    const ServerRecords = [
      ...earlierServers.filter(({ Node }) => !changed.has(Node.toLowerCase())),
      ...records.filter(({ Role, RemovedAt }) => Role === 'server' && RemovedAt === undefined),
    ]
    const removed = records.filter(({ RemovedAt }) => RemovedAt !== undefined)
    const hashes = removed.sort((a, b) => a.RemovedAt! - b.RemovedAt!).map(({ CredentialHash }) => CredentialHash)
    saved = { ServerRecords, RemovedHashes: [...new Set([...saved.RemovedHashes, ...hashes])].slice(-REMOVED_MAX) }
    own.update(saved).catch(warn)
  }

  const { ServerRecords = [], RemovedHashes = [] } = own.current
  let saved = { ServerRecords, RemovedHashes }
  const stopCommits = store.onCommit(({ changes }) => {
    if (!replica.isCaughtUp()) return
    if (needsScan) {
      needsScan = false
      const { rows } = store.snapshot()
      return enqueue(() => scan(rows))
    }
    if (!changes.some(({ table }) => table === 'system-metadata')) return
    const records = changes.flatMap((change) => recordIn(change) ?? [])
    if (records.length > 0) enqueue(() => save(records, saved.ServerRecords))
  })
  const stopReplacements = store.onReplace(() => {
    needsScan = true
  })
  return () => {
    stopped.aborted = true
    stopCommits()
    stopReplacements()
  }
}
