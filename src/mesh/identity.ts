/**
 * A program's mesh identity: its service's leaf certificate and the CA roots. Both come from the agent and are watched
 * for as long as the program runs.
 */
import type { SecureContext } from 'node:tls'
import { ApiError, type Consul, follow, type ReadOptions, type Reply } from '../api/index.ts'
import { pause } from '../api/transport/retry.ts'
import type { Millis } from '../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../base/time/backoff.ts'
import { type Credentials, meshContext } from '../host/tls/contexts.ts'

const BACKOFF: BackoffPolicy = { firstMs: 250, maxMs: 30_000 }
/** Timeout for getting the first certificate. */
const STARTUP_TIMEOUT_MS: Millis = 30_000
/** The maximum is lower, since the program is waiting to start. */
const STARTUP_BACKOFF: BackoffPolicy = { ...BACKOFF, maxMs: 4000 }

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
  for (let failures = 1; ; failures++) {
    try {
      return await run()
    } catch (error) {
      const isClientError = error instanceof ApiError && error.status < 500
      if (isClientError || signal.aborted || Date.now() > deadline) throw error
      await pause(backoffMs(STARTUP_BACKOFF, failures), signal)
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
    for (let failures = 0; !signal.aborted;) {
      try {
        for await (const { value } of follow(read, { signal })) {
          failures = 0
          onValue(value)
        }
      } catch (error) {
        if (signal.aborted) return
        onError(error)
        await pause(backoffMs(BACKOFF, ++failures), signal)
      }
    }
  })()
}
