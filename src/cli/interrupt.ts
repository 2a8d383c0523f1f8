/** Lets a command clean up when it is interrupted by a signal. */

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** Runs `work` with a signal that aborts on SIGINT or SIGTERM, and waits for it to finish. */
export async function interruptible<T>(
  work: (signal: AbortSignal) => Promise<T>,
  extraSignals: readonly NodeJS.Signals[] = [],
): Promise<T> {
  const stop = new AbortController()
  const abort = () => stop.abort()
  const names = [...STOP_SIGNALS, ...extraSignals]
  for (const name of names) process.on(name, abort)
  try {
    return await work(stop.signal)
  } finally {
    for (const name of names) process.off(name, abort)
  }
}

/** Resolves when the signal aborts. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}
