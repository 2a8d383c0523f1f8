/** Announces a server's cluster ID and data ID in its LAN tags. */
import { recordedIdentity } from '../../../core/store/identity.ts'
import type { Store } from '../../../core/store/store.ts'
import { CLUSTER_TAG, DATA_TAG } from '../../../model/cluster/identity.ts'
import type { Pools } from './pools.ts'

interface IdentitySource {
  store: Pick<Store, 'read' | 'onChange' | 'onReplace'>
  identity: { readonly clusterId: string; onKept(): void }
}

export function identityTags({ store, identity: { clusterId } }: IdentitySource): Record<string, string> {
  const { DataID } = store.read(recordedIdentity)
  return { ...(clusterId && { [CLUSTER_TAG]: clusterId }), ...(DataID && { [DATA_TAG]: DataID }) }
}

export function announceIdentity(source: IdentitySource, pools: Pick<Pools, 'setTags'>): void {
  const announce = () => pools.setTags(identityTags(source))
  source.identity.onKept = announce
  source.store.onReplace(announce)
  source.store.onChange(['system-metadata'], ({ changes }) => changes[0]?.table === 'system-metadata' && announce())
  announce()
}
