/** A gate on an idle agent. */
import { silentLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { NODE_LOOP, withScheduler } from '../../../host/scheduler.ts'
import type { Caller } from '../../../model/rpc.ts'
import { UNRESTRICTED } from '../../acl/resolved-token.ts'
import { type Gate, type GateDeps, makeGate } from './gate.ts'

export function idleGate(caller: Caller, now: () => number, steps: Pick<GateDeps, 'limiter' | 'meter'> = {}): Gate {
  const host = { ...withScheduler({ ...NODE_LOOP, now }), wake: () => () => {}, metrics: NO_METRICS, log: silentLog }
  return makeGate(caller, { host, resolveToken: () => UNRESTRICTED, ...steps })
}
