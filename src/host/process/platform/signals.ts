/**
 * Signals to this process, by their POSIX names. Windows has console events instead, which are named as Go names them:
 * Ctrl-C and Ctrl-Break are SIGINT, and closing the console is SIGTERM. Node.js calls the latter SIGHUP, which would
 * reload an agent that is about to be killed.
 */
import { isWindows } from './os.ts'

const ON_WINDOWS: Partial<Record<NodeJS.Signals, readonly NodeJS.Signals[]>> = {
  SIGINT: ['SIGINT', 'SIGBREAK'],
  SIGTERM: ['SIGTERM', 'SIGHUP'],
}

export const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const

/**
 * Signals that end a Node.js process, but have no effect on a Go program that does not ask for them. SIGPWR exists only
 * on Linux.
 */
export const UNUSED_SIGNALS: readonly NodeJS.Signals[] = [
  ...(['SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGXCPU', 'SIGIO', 'SIGPWR'] as const),
  // A listener would replace the handler of a profiler that is already running. A later one restores the listener.
  ...(process.execArgv.some((flag) => /^--(cpu-)?prof$/.test(flag)) ? [] : (['SIGPROF'] as const)),
]

/** For the rest of the process's life. Other listeners still get the signals, and children start with the defaults. */
export function ignoreSignals(signals: readonly NodeJS.Signals[]): void {
  onSignals(signals, () => {})
}

/** The events of `process` that stand for a signal; none if the system lacks it. */
export function eventsOf(signal: NodeJS.Signals, windows = isWindows): readonly NodeJS.Signals[] {
  return windows ? (ON_WINDOWS[signal] ?? []) : [signal]
}

/** @returns a function that removes the handler */
export function onSignals<S extends NodeJS.Signals>(signals: readonly S[], handler: (signal: S) => void): () => void {
  const listeners = signals.flatMap((signal) =>
    eventsOf(signal).map((event) => [event, () => handler(signal)] as const),
  )
  for (const [event, listener] of listeners) process.on(event, listener)
  return () => {
    for (const [event, listener] of listeners) process.off(event, listener)
  }
}
