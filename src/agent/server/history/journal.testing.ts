/** A journal on a disk in memory that can fail or hang, with a clock that is moved by hand. */
import { makeLog } from '../../../base/logging/log.ts'
import type { Retention } from '../../../core/history/timeline.ts'
import { manualClock } from '../../../host/clock.testing.ts'
import { memoryDisk } from '../../../host/disk/memory.ts'
import { Scheduler } from '../../../host/scheduler.ts'
import { endOf, NO_EVENT, type StoredEvent } from '../../../model/catalog/history.ts'
import { Journal } from './journal.ts'
import { type Scan, type Scanned, scan } from './scan.ts'

export const DAY_MS = 86_400_000

export function journalRig(retention: Partial<Retention> = {}) {
  const { clocks, advance } = manualClock()
  const date = () => clocks.date() + 100 * DAY_MS
  const host = { ...clocks, date, scheduler: new Scheduler({ now: clocks.now, soon: queueMicrotask }) }
  const files = memoryDisk()
  const logged: string[] = []
  const log = makeLog(
    '',
    ({ message }) => logged.push(message),
    () => 'info',
  )
  const counts = { reads: 0, writes: 0 }
  const disk = {
    ...files,
    readFile(name: string) {
      counts.reads += 1
      return files.readFile(name)
    },
    async writeFile(name: string, bytes: Uint8Array): Promise<void> {
      counts.writes += 1
      await rig.beforeWrite()
      await files.writeFile(name, bytes)
    },
  }
  const rig = {
    host,
    advance,
    files,
    log,
    logged,
    counts,
    index: 0,
    mark: 'mark',
    journal: undefined as unknown as Journal,
    beforeWrite: async () => {},
    /** @param applied the index of the snapshot that the server starts from */
    async start(applied = 0, lastLogIndex?: number): Promise<void> {
      lastLogIndex ??= rig.index
      const limits = { retentionMs: 7 * DAY_MS, maxBytes: 256 << 20, ...retention }
      rig.journal = new Journal({ host, disk, log, retention: limits, applied, lastLogIndex, mark: () => rig.mark })
      await rig.journal.loaded
    },
    /** Records one commit. */
    add(...events: Partial<StoredEvent>[]): void {
      const Index = ++rig.index
      const common = { ...NO_EVENT, Index, Time: date(), Type: 'instance-registered', Node: 'n1' } as const
      rig.journal.record(
        Index,
        events.map((event, Position) => ({ ...common, Position, ...event })),
      )
    },
    scan: (query: Partial<Scan> = {}): Promise<Scanned> => scan(host, rig.journal, { limit: 1_000_000, ...query }),
    all: async (): Promise<StoredEvent[]> => (await rig.scan({ after: endOf(0) })).events,
  }
  return rig
}

export const instance = (ServiceName: string, ServiceID = ServiceName) => ({ ServiceName, ServiceID })

export function health(name: string, Status: string, Previous = Status === 'passing' ? 'critical' : 'passing') {
  return { Type: 'health', ...instance(name), CheckID: name, Status, Previous } as const
}
