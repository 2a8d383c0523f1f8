/** The host of a served snapshot: its wall clock stands still, and it can listen, but not dial, write or run anything. */
import type { Log } from '../../base/logging/log.ts'
import type { WallMs } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import { nodeHost } from '../../host/node.ts'
import { notInSnapshot } from './refusals.ts'

/** It names what it keeps, so that it gains no effect that is added to the real host. */
export function frozenHost(log: Log, date: WallMs): Host {
  const { now, random, wake, soon, scheduler, http, udp, messages, metrics } = nodeHost(log)
  return {
    now,
    random,
    wake,
    soon,
    scheduler,
    http,
    udp,
    messages,
    metrics,
    log,
    date: () => date,
    listen: notInSnapshot,
    dial: notInSnapshot,
    disk: notInSnapshot,
    probe: notInSnapshot,
    run: notInSnapshot,
    hostname: notInSnapshot,
    machineId: notInSnapshot,
    interfaces: notInSnapshot,
  }
}
