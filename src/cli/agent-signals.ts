/** The signals that stop or reload an agent. cli/agent/lifecycle.ts acts on them. */
import { onSignals } from '../host/process/platform/signals.ts'

/**
 * Stops the agent without leaving, and has the others wait for its return; the systemd unit sends it for a restart.
 * Unlike the usual candidates, it also ends Consul, and dumps no core. Only Linux has it, and its
 * kernel never sends it.
 */
export const RESTART_SIGNAL = 'SIGSTKFLT'

export const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', RESTART_SIGNAL] as const
export type Signal = (typeof SIGNALS)[number]

/** The record is global, because a command that runs from a checkout's changed sources has its own copy of this module. */
const RECORD = Symbol.for('proconsul.held-signals')

/**
 * Holds the signals that reach a restarted agent before its lifecycle can handle them. To their sender it is still the
 * running agent, which leaves or reloads.
 */
export function holdSignals(): void {
  const held = new Set<Signal>()
  const stopHolding = onSignals(SIGNALS, (signal) => held.add(signal))
  Reflect.set(globalThis, RECORD, () => {
    stopHolding()
    return [...held]
  })
}

/** Call once, after another handler has been registered. @returns the signals that have arrived, in order */
export function releaseSignals(): Signal[] {
  return Reflect.get(globalThis, RECORD)?.() ?? []
}
