/**
 * Frees unused virtual IPs while this server leads. An address must be unused in two successive scans, so a service
 * keeps it if its gateway's entry or its sidecar is deleted and soon written again.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import {
  reassignCommands,
  releaseCommand,
  type ServicesByPeer,
  unusedVirtualIps,
} from '../../../core/leader/unused-virtual-ips.ts'
import type { Change, Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

export const SCAN_INTERVAL_MS: Millis = 20_000
/** Addresses per command: about 2 ms of applying. */
const BATCH = 64

export interface UnusedVirtualIpsDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  store: Store
  propose: Replica['propose']
  log: Log
}

export function unusedVirtualIpsDuty({ host, store, propose, log }: UnusedVirtualIpsDeps): Duty {
  let subscriptions: Cancel[] = []
  let cancelTimer: Cancel | undefined
  let isScanning = false
  let needsScan = false
  /** What the last scan found unused. */
  let candidates: ServicesByPeer = new Map()
  const isLeading = () => subscriptions.length > 0

  function requestScan(): void {
    needsScan = true
    if (!isLeading() || isScanning || cancelTimer !== undefined || store.count('service-virtual-ips') === 0) return
    cancelTimer = host.wake(host.now() + SCAN_INTERVAL_MS, () => void run())
  }

  async function run(): Promise<void> {
    cancelTimer = undefined
    isScanning = true
    needsScan = false
    try {
      await scan()
    } catch (error) {
      if (isLeading()) log.warn('failed to free unused virtual IPs, will retry', { error: messageOf(error) })
      needsScan = true
    }
    isScanning = false
    if (needsScan) requestScan()
  }

  async function scan(): Promise<void> {
    const earlier = candidates
    const { rows } = store.snapshot()
    candidates = await host.scheduler.run(unusedVirtualIps(rows), undefined, 'background').finally(() => rows.release())
    for (const [peer, names] of candidates) {
      const due = [...names].filter((name) => earlier.get(peer)?.has(name))
      if (due.length < names.size) needsScan = true
      for (let at = 0; at < due.length && isLeading(); at += BATCH) await release(peer, due.slice(at, at + BATCH))
      for (const name of due) names.delete(name)
    }
  }

  async function release(peer: string, names: string[]): Promise<void> {
    const command = store.read((txn) => releaseCommand(txn, peer, names))
    if (command === undefined) return
    const { result } = await propose(command)
    if (result.kind === 'failed') throw new Error(result.message)
    if (result.kind === 'txn' && result.response.Errors) throw new Error(result.response.Errors[0]?.What)
    if (peer !== '') return
    for (const reassign of store.read((txn) => reassignCommands(txn, names))) await propose(reassign)
  }

  function onCommit({ changes }: { changes: readonly Change[] }): void {
    if (cancelTimer === undefined && changes.some(mayEndUse)) requestScan()
  }

  return {
    start() {
      if (!isLeading())
        subscriptions = [
          store.onChange(['services', 'config-entries', 'service-virtual-ips'], onCommit),
          store.onReplace(requestScan),
        ]
      candidates = new Map()
      requestScan()
    },
    stop() {
      for (const cancel of subscriptions.splice(0)) cancel()
      cancelTimer?.()
      cancelTimer = undefined
    },
  }
}

function mayEndUse({ table, before }: Change): boolean {
  return before !== undefined && (table === 'services' || table === 'config-entries' || table === 'service-virtual-ips')
}
