/**
 * The mesh's root certificates, for a server that gives client agents their certificates: they are signed below these, and
 * the server lets in whoever shows one. Source: Consul's agent/consul/server.go (connectCARootsMonitor).
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { rootsAndConfig } from '../../core/store/mesh/connect-ca.ts'
import type { Store } from '../../core/store/store.ts'
import type { AgentTls } from './tls.ts'

export interface MeshRootsParts {
  store: Pick<Store, 'read' | 'onCommit'>
  /** Calls whenever the whole state is another one. */
  replica: { onReplaced(run: () => void): void }
  tls: Pick<AgentTls, 'adopt'>
  log: Log
}

/** From now on, and whatever they become. */
export function trustMesh({ store, replica, tls, log }: MeshRootsParts): { stop(): void } {
  let known = ''

  function take(): void {
    const roots = store.read((txn) => rootsAndConfig(txn).roots.map(({ RootCert }) => RootCert))
    const now = roots.join('')
    if (now === known) return
    known = now
    tls.adopt({ roots }).catch((error: unknown) => {
      log.error('client agents are not let in by their new certificates', { error: messageOf(error) })
    })
  }

  take()
  replica.onReplaced(take)
  const unlisten = store.onCommit(({ changes }) => {
    if (changes.some(({ table }) => table === 'ca-roots')) take()
  })
  return { stop: unlisten }
}
