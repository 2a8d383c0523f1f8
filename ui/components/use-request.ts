/** A read through the API client, for results that `useLive` cannot give: exact 64-bit numbers, pages, whole trees. */
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { ApiError } from '../../src/api/index.ts'
import { isForbidden, reasonOf } from '../agent.ts'
import { type Live, useConnected } from '../live.ts'
import { usePreference } from '../session.ts'

export interface Requested<T> extends Omit<Live<T>, 'refresh'> {
  forbidden: boolean
  again(): void
}

/**
 * The result belongs to one ID and token. While it is read again, the previous one stays.
 * @param id names the result; undefined reads nothing
 * @param triggers a change of one repeats the read, after the one in flight has ended
 */
export function useRequest<T>(
  id: string | undefined,
  read: (signal: AbortSignal) => Promise<T>,
  triggers: readonly unknown[] = [],
): Requested<T> {
  const [, rerender] = useState({})
  const token = usePreference('token')
  const request = useMemo(() => new Repeated<T>(read, () => rerender({})), [id, token])
  request.read = read
  useLayoutEffect(() => () => request.abort.abort(), [request])
  const again = () => void (id !== undefined && request.run())
  useLayoutEffect(again, [request, ...triggers])
  const { value, error } = request
  useRetry(error, again)
  const failure = error === undefined ? undefined : reasonOf(error)
  return { value, missing: false, failure, forbidden: isForbidden(error), again }
}

const POLL_MS = 2000
/** A poll waits this many times as long as its last read took. */
const POLL_RATIO = 10

/** Like `useRequest`, for what no live read can signal. It is repeated while the tab is shown, and a slow one seldom. */
export function usePolled<T>(id: string | undefined, read: (signal: AbortSignal) => Promise<T>): Requested<T> {
  const timer = useRef<number>(undefined)
  const isDue = useRef(false)
  const again = useRef(() => {})
  const request = useRequest(id, async (signal) => {
    const startMs = performance.now()
    // After an error, `useRequest` decides whether to repeat it.
    const value = await read(signal)
    if (signal.aborted) return value
    const poll = () => {
      isDue.current = document.hidden
      if (!document.hidden && !signal.aborted) again.current()
    }
    clearTimeout(timer.current)
    timer.current = setTimeout(poll, Math.max(POLL_MS, POLL_RATIO * (performance.now() - startMs)))
    return value
  })
  again.current = request.again
  useEffect(() => {
    const onShown = () => isDue.current && !document.hidden && again.current()
    document.addEventListener('visibilitychange', onShown)
    return () => document.removeEventListener('visibilitychange', onShown)
  }, [])
  return request
}

const RETRY_MS = 2000

/** Repeats a read that failed for lack of a connection or a leader. */
export function useRetry(error: unknown, again: () => void): void {
  const connected = useConnected()
  useEffect(() => {
    const isTransient =
      error instanceof ApiError ? error.status >= 500 || error.status === 429 : error instanceof TypeError
    if (!connected || !isTransient) return
    const timer = setTimeout(again, RETRY_MS)
    return () => clearTimeout(timer)
  }, [error, connected])
}

class Repeated<T> {
  value: T | undefined
  error: unknown
  read: (signal: AbortSignal) => Promise<T>
  readonly abort = new AbortController()
  readonly #notify: () => void
  #isRunning = false
  #isDue = false

  constructor(read: (signal: AbortSignal) => Promise<T>, notify: () => void) {
    this.read = read
    this.#notify = notify
  }

  async run(): Promise<void> {
    this.#isDue = true
    if (this.#isRunning) return
    this.#isRunning = true
    while (this.#isDue && !this.abort.signal.aborted) {
      this.#isDue = false
      try {
        this.value = await this.read(this.abort.signal)
        this.error = undefined
      } catch (error) {
        this.error = error
        if (isForbidden(error)) this.value = undefined
      }
      this.#notify()
    }
    this.#isRunning = false
  }
}
