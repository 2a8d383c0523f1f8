/**
 * Who a program is within the mesh: a service's certificate and the roots that others are believed by, both from the agent,
 * both followed for as long as the program runs.
 */
import type { SecureContext } from 'node:tls'
import { ApiError, type Consul, follow, type ReadOptions, type Reply } from '../api/index.ts'
import type { Millis } from '../base/units.ts'
import { type Credentials, meshContext } from '../host/tls/contexts.ts'

const PAUSE_MS: Millis = 250
const PAUSE_MS_MAX: Millis = 30_000
/** For the first certificate. */
const FIRST_MS_MAX: Millis = 30_000

export interface Identity {
  /** What counts now. */
  credentials(): Credentials
  /** The same, ready for connections: to make it costs more than a connection. */
  context(): SecureContext
  /** Called at each change. @returns a function that unsubscribes */
  onChange(run: (credentials: Credentials) => void): () => void
}

/**
 * Resolves once there is a certificate, for which a cluster that starts needs a moment. Rejects when the agent refuses one, or
 * cannot give one in time; later failures go to `failed`, and what was there holds until it is renewed.
 */
export async function takeIdentity(
  consul: Consul,
  service: string,
  signal: AbortSignal,
  failed: (error: unknown) => void,
): Promise<Identity> {
  const listeners = new Set<(credentials: Credentials) => void>()
  const first = () => Promise.all([consul.connect.leaf(service, { signal }), consul.connect.agentRoots({ signal })])
  const [leaf, roots] = await patiently(first, signal)
  const known = {
    ca: roots.value.Roots.map(({ RootCert }) => RootCert),
    cert: leaf.value.CertPEM,
    key: leaf.value.PrivateKeyPEM,
  }
  let context: SecureContext | undefined
  const tell = () => {
    context = undefined
    for (const listener of listeners) listener({ ...known })
  }
  keepFollowing(
    (options) => consul.connect.leaf(service, options),
    signal,
    failed,
    ({ CertPEM, PrivateKeyPEM }) => {
      if (CertPEM === known.cert) return
      Object.assign(known, { cert: CertPEM, key: PrivateKeyPEM })
      tell()
    },
  )
  keepFollowing(consul.connect.agentRoots, signal, failed, ({ Roots }) => {
    known.ca = Roots.map(({ RootCert }) => RootCert)
    tell()
  })
  return {
    credentials: () => ({ ...known }),
    context: () => (context ??= meshContext(known)),
    onChange(run) {
      listeners.add(run)
      return () => void listeners.delete(run)
    },
  }
}

async function patiently<T>(run: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const until = Date.now() + FIRST_MS_MAX
  for (;;) {
    try {
      return await run()
    } catch (error) {
      const isRefusal = error instanceof ApiError && error.status < 500
      if (isRefusal || signal.aborted || Date.now() > until) throw error
      await pause(PAUSE_MS, signal)
    }
  }
}

/** Reads on after failures, with a pause that grows. */
export function keepFollowing<T>(
  read: (options: ReadOptions) => Promise<Reply<T>>,
  signal: AbortSignal,
  failed: (error: unknown) => void,
  tell: (value: T) => void,
): void {
  void (async () => {
    for (let pauseMs = PAUSE_MS; !signal.aborted; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      try {
        for await (const { value } of follow(read, { signal })) {
          pauseMs = PAUSE_MS
          tell(value)
        }
      } catch (error) {
        if (signal.aborted) return
        failed(error)
        await pause(pauseMs, signal)
      }
    }
  })()
}

function pause(ms: Millis, signal: AbortSignal): Promise<void> {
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
