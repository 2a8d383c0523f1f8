/** Serves `Operator.Federation` on the leader, and loads the examination with its first use. */
import { requirePermission } from '../../../core/methods/errors.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { Handlers } from '../../dispatch/routing.ts'
import type { ServerAcls } from '../../dispatch/server-acls.ts'
import type { FederationDeps } from './federation.ts'

interface FederatedServer extends Pick<FederationDeps, 'pools'> {
  acls: Pick<ServerAcls, 'authorize' | 'resolveToken'>
  dispatch: FederationDeps['caller']
  leader: { replicationFailures: FederationDeps['failures'] }
}

export function federationHandler(
  { config, host, tokens }: Pick<FederationDeps, 'config' | 'host' | 'tokens'>,
  { pools, acls: { authorize, resolveToken }, dispatch: caller, leader }: FederatedServer,
): Pick<Handlers, 'Operator.Federation'> {
  const deps = { config, host, tokens, pools, resolveToken, caller, failures: leader.replicationFailures }
  const load = lazyModule(async () => (await import('./federation.ts')).federationExaminer(deps))
  return {
    async 'Operator.Federation'({ Token }) {
      requirePermission(await authorize(Token), 'operator', 'read', '')
      const examine = await load()
      return { Report: JSON.stringify(await examine()) }
    },
  }
}
