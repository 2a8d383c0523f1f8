/**
 * Makes a server trust the mesh CA's roots, which sign the certificates that it issues to client agents. Source:
 * Consul's agent/consul/server.go (connectCARootsMonitor).
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { rootsAndConfig } from '../../../core/store/mesh/connect-ca.ts'
import type { Store } from '../../../core/store/store.ts'
import type { AgentTls } from './tls.ts'

export interface MeshRootsDeps {
  store: Pick<Store, 'read' | 'onChange' | 'onReplace'>
  tls: Pick<AgentTls, 'updateAutoTls'>
  carryOver?: CarryOver
  log: Log
}

/** Applies the current roots and every later change. */
export function trustMesh({ store, tls, carryOver, log }: MeshRootsDeps): { stop(): void } {
  let applied: string[] = []
  const stored = () => store.read((txn) => rootsAndConfig(txn).roots.map(({ RootCert }) => RootCert))
  const update = () => apply(stored())

  function apply(roots: string[]): void {
    if (roots.join('') === applied.join('')) return
    applied = roots
    tls.updateAutoTls({ roots }).catch((error: unknown) => {
      log.error(
        'failed to add the mesh CA roots to the TLS configuration: client agents with new certificates will be rejected',
        { error: messageOf(error) },
      )
    })
  }

  // After a restart, client agents are already waiting at the port, and the log has not been applied yet.
  apply(carryOver?.keep('mesh-roots', () => applied) ?? stored())
  store.onReplace(update)
  const unsubscribe = store.onChange(['ca-roots'], update)
  return { stop: unsubscribe }
}
