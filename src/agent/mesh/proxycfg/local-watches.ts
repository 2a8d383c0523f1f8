/** Watches on what the agent itself holds: its registrations and its leaf certificates. */
import { POLICIES } from '../../../core/live/policies.ts'
import type { ProxyQueries } from '../../../core/xds/reader.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { IssuedCert } from '../../../model/mesh/connect-ca.ts'
import type { Backend, Self } from '../../../serve/backend.ts'
import type { Source } from './graph.ts'
import type { ProxyWatches } from './rpc-watch.ts'

const WAIT_MS = 600_000

/** A source of a view of the local state, which is read again after every change of that. */
export function localSource<T>(self: Pick<Self, 'nextChange'>, key: string, read: () => T): Source<T> {
  return {
    key,
    start(publish) {
      const stopped = new AbortController()
      const follow = (): void => {
        if (stopped.signal.aborted) return
        publish(read())
        void self.nextChange(WAIT_MS, stopped.signal).then(follow)
      }
      follow()
      return () => stopped.abort()
    },
  }
}

/**
 * Follows a service's certificate through its renewals. Publishes null while the servers refuse to sign the first one.
 * @returns a function that stops the watch
 */
export function watchLeaf(
  { backend, watches }: { backend: Pick<Backend, 'leaf'>; watches: ProxyWatches },
  { service, meshGateway, dnsNames = [] }: ProxyQueries['leaf']['args'],
  token: string,
  publish: (leaf: IssuedCert | null) => void,
): () => void {
  const names = dnsNames.map((value) => ({ type: 'dns' as const, value }))
  let index = 0
  const request = { service, meshGateway: meshGateway === true, names, token, waitMs: WAIT_MS }
  const describe = () => `leaf certificate of ${meshGateway ? 'the mesh gateway' : service}`
  return watches.start(describe, POLICIES.proxyUnindexed, {
    read: (_, signal) => backend.leaf({ ...request, index }, { signal }),
    onReply({ issued }) {
      index = issued.ModifyIndex
      publish(issued)
    },
    onError(error) {
      if (index === 0 && isRefusedForService(error)) publish(null)
    },
  })
}

/** Unlike an outage of the CA, which must not take services from a gateway. */
function isRefusedForService(error: unknown): boolean {
  return error instanceof ConsulError && (error.code === 'permission-denied' || error.kind === 'invalid-identity')
}
