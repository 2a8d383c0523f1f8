/**
 * A program's mesh identity: its service's leaf certificate and the CA roots. Both come from the agent and are watched
 * for as long as the program runs.
 */
import type { SecureContext } from 'node:tls'
import { ApiError, type Consul, follow, type ReadOptions, type Reply } from '../api/index.ts'
import type { Millis } from '../base/units.ts'
import { type Credentials, meshContext } from '../host/tls/contexts.ts'

const BACKOFF_MS: Millis = 250
const BACKOFF_MS_MAX: Millis = 30_000
/** Timeout for getting the first certificate. */
const STARTUP_TIMEOUT_MS: Millis = 30_000
/** Lower than `BACKOFF_MS_MAX`, since the program is waiting to start. */
const STARTUP_BACKOFF_MS_MAX: Millis = 4000

export interface Identity {
  /** The current credentials. */
  credentials(): Credentials
  /** A TLS context for the current credentials. Cached, since creating one costs more than a connection. */
  context(): SecureContext
  /** Calls `run` on each change. @returns a function that unsubscribes */
  onChange(run: (credentials: Credentials) => void): () => void
}

/**
 * Resolves once there is a certificate, which takes a moment in a new cluster. Rejects if the agent denies the request
 * or it times out. Later failures go to `onError`, and the current credentials stay in use.
 */
export async function watchIdentity(
  consul: Consul,
  service: string,
  signal: AbortSignal,
  onError: (error: unknown) => void,
): Promise<Identity> {
  const listeners = new Set<(credentials: Credentials) => void>()
  const fetchInitial = () =>
    Promise.all([consul.connect.leaf(service, { signal }), consul.connect.agentRoots({ signal })])
  const [leaf, roots] = await withRetry(fetchInitial, signal)
  const current = {
    ca: roots.value.Roots.map(({ RootCert }) => RootCert),
    cert: leaf.value.CertPEM,
    key: leaf.value.PrivateKeyPEM,
  }
  let context: SecureContext | undefined
  const notify = () => {
    context = undefined
    for (const listener of listeners) listener({ ...current })
  }
  watchWithBackoff(
    (options) => consul.connect.leaf(service, options),
    signal,
    onError,
    ({ CertPEM, PrivateKeyPEM }) => {
      if (CertPEM === current.cert) return
      Object.assign(current, { cert: CertPEM, key: PrivateKeyPEM })
      notify()
    },
  )
  watchWithBackoff(consul.connect.agentRoots, signal, onError, ({ Roots }) => {
    current.ca = Roots.map(({ RootCert }) => RootCert)
    notify()
  })
  return {
    credentials: () => ({ ...current }),
    context: () => (context ??= meshContext(current)),
    onChange(run) {
      listeners.add(run)
      return () => void listeners.delete(run)
    },
  }
}

async function withRetry<T>(run: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const deadline = Date.now() + STARTUP_TIMEOUT_MS
  for (let backoffMs = BACKOFF_MS; ; backoffMs = Math.min(2 * backoffMs, STARTUP_BACKOFF_MS_MAX)) {
    try {
      return await run()
    } catch (error) {
      const isClientError = error instanceof ApiError && error.status < 500
      if (isClientError || signal.aborted || Date.now() > deadline) throw error
      await sleep(backoffMs, signal)
    }
  }
}

/** Watches with blocking queries, and retries failures with exponential backoff. */
export function watchWithBackoff<T>(
  read: (options: ReadOptions) => Promise<Reply<T>>,
  signal: AbortSignal,
  onError: (error: unknown) => void,
  onValue: (value: T) => void,
): void {
  void (async () => {
    for (let backoffMs = BACKOFF_MS; !signal.aborted; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
      try {
        for await (const { value } of follow(read, { signal })) {
          backoffMs = BACKOFF_MS
          onValue(value)
        }
      } catch (error) {
        if (signal.aborted) return
        onError(error)
        await sleep(backoffMs, signal)
      }
    }
  })()
}

function sleep(ms: Millis, signal: AbortSignal): Promise<void> {
  return new Promise((done) => {
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      done()
    }
    const timer = setTimeout(end, ms)
    signal.addEventListener('abort', end)
  })
}
