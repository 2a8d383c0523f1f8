/**
 * Maintains a pool's snapshot file, `serf/local.snapshot` or `serf/remote.snapshot`: appends lines in batches and
 * compacts the file when it grows too long. The format is in core/gossip/snapshot.ts. A disk error is logged and never
 * stops the pool.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type Clocks, type PreviousNode, type SerfMember, SnapshotLog } from '../../../core/gossip/serf.ts'
import { DiskHung } from '../../../host/disk/hang-watch.ts'
import type { Cancel, Disk, Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { MemberEvent, PoolName } from './pool.ts'

const FILES: Record<PoolName, string> = { lan: 'serf/local.snapshot', wan: 'serf/remote.snapshot' }
/** Flush interval, as in Serf. */
const FLUSH_MS: Millis = 500
/** Delay before rewriting the file after a failure. */
const RECOVER_MS: Millis = 30_000
/** The cluster should learn of a leave even if the disk hangs. */
const LEAVE_MS: Millis = 2_000

export interface SerfSnapshot {
  /** The state loaded at startup. */
  readonly clocks: Clocks
  readonly previous: readonly PreviousNode[]
  /** Like `previous`, but also after a leave. */
  readonly lastMembers: readonly PreviousNode[]
  onMember(event: MemberEvent, member: SerfMember): void
  forgetPrevious(isGone: (name: string) => boolean): void
  /** Records the pool's current Lamport clocks. Called frequently. */
  onClocks(now: Clocks): void
  /** Resolves once the leave is on disk, or after `LEAVE_MS`. Nothing is recorded afterwards. */
  leave(): Promise<void>
  stop(): Promise<void>
}

export interface SerfSnapshotDeps {
  pool: PoolName
  disk: Disk
  host: Pick<Host, 'now' | 'wake' | 'metrics'>
  rejoinAfterLeave: boolean
  log: Log
}

export async function previousLanMembers(
  disk: Pick<Disk, 'readFile'>,
  rejoinAfterLeave: boolean,
): Promise<PreviousNode[]> {
  const state = new SnapshotLog(rejoinAfterLeave)
  state.replay(Buffer.from((await disk.readFile(FILES.lan)) ?? []).toString())
  return state.alive
}

export async function openSerfSnapshot(deps: SerfSnapshotDeps): Promise<SerfSnapshot> {
  const { disk, host, log } = deps
  const name = FILES[deps.pool]
  const state = new SnapshotLog(deps.rejoinAfterLeave)
  const found = Buffer.from((await disk.readFile(name)) ?? []).toString()
  for (const { level, message } of state.replay(found)) log[level](message)
  const { clocks, alive: previous, lastMembers } = state

  const labels = { network: deps.pool }
  const appended = host.metrics.sample('serf.snapshot.appendLine', labels)
  const compacted = host.metrics.sample('serf.snapshot.compact', labels)
  let pending = ''
  let length = found.length
  /** Whether the file must be rewritten, e.g. because it is too long or ends in a partial line. */
  let needsRewrite = found !== '' && !found.endsWith('\n')
  let timer: Cancel | undefined
  let writing: Promise<void> = Promise.resolve()
  let stopped = false

  function append(lines: string): void {
    if (lines === '' || stopped) return
    pending += lines
    timer ??= host.wake(host.now() + FLUSH_MS, () => {
      timer = undefined
      flush()
    })
  }

  function flush(): void {
    if (pending === '' && !needsRewrite) return
    const lines = pending
    pending = ''
    length += lines.length
    if (length > state.bytesMax) needsRewrite = true
    const content = needsRewrite ? state.serialize() : undefined
    if (content !== undefined) length = content.length
    needsRewrite = false
    writing = writing
      .then(async () => {
        const startedAt = host.now()
        if (content === undefined) await disk.appendFile(name, Buffer.from(lines))
        else await disk.writeFile(name, Buffer.from(content))
        ;(content === undefined ? appended : compacted).add(host.now() - startedAt)
      })
      .catch((error: unknown) => {
        if (!(error instanceof DiskHung)) log.error('serf: Failed to update snapshot', { error: messageOf(error) })
        needsRewrite = true
        if (!stopped) timer ??= host.wake(host.now() + RECOVER_MS, retry)
      })
  }

  function retry(): void {
    timer = undefined
    log.info('serf: Attempting compaction to recover from error...')
    flush()
  }

  return {
    clocks,
    previous,
    lastMembers,
    onMember(event, member) {
      // An agent that restarts during an outage of the servers must still know where they were.
      const isFailedClient = event === 'failed' && member.tags.role !== 'consul'
      if (event === 'join') append(state.joined(member.name, joinHostPort(member.addr, member.port)))
      else if (event === 'leave' || event === 'reap' || isFailedClient) append(state.removed(member.name))
    },
    forgetPrevious(isGone) {
      for (const { name } of previous) if (isGone(name)) append(state.removed(name))
    },
    onClocks(now) {
      append(state.advanceClocks(now))
    },
    async leave() {
      if (state.leave() !== '') {
        // Rewrite the file, which fsyncs unlike an append: a node that left must not rejoin on restart.
        needsRewrite = true
        flush()
      }
      await settledWithin(host, LEAVE_MS, writing)
    },
    async stop() {
      stopped = true
      timer?.()
      flush()
      await writing
    },
  }
}
