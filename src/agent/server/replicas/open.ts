/** Assembles the comparison of replicas: a duty of the leader, and RPC handlers. Nothing runs until it is due. */
import { type Disposables, stop } from '../../../base/disposables.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import type { Host } from '../../../host/host.ts'
import type { ReplicaMethods } from '../../../model/cluster/replicas.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { ServerFeature } from '../../dispatch/server-feature.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { ReplicaComparer } from './comparer.ts'
import { ReplicaSteps, type StepsDeps } from './steps.ts'

interface ComparingServer extends Pick<StepsDeps, 'raft' | 'snapshots'> {
  pools: Pick<Pools, 'lanServers'>
  forwarding: { calls: StepsDeps['pool'] }
  acls: { authorize: Authorize }
  dispatch: Pick<Caller, 'call'>
}

type Replicas = ServerFeature<keyof ReplicaMethods>

export function openReplicas(
  { config, host, disposables }: { config: { datacenter: string }; host: Host; disposables: Disposables },
  { raft, snapshots, pools, forwarding, acls, dispatch }: ComparingServer,
): Replicas {
  const { datacenter } = config
  const log = host.log.named('server').named('replicas')
  const steps = disposables.adopt(new ReplicaSteps({ datacenter, host, raft, snapshots, pool: forwarding.calls }), stop)
  const members = pools.lanServers
  const comparer = disposables.adopt(new ReplicaComparer({ datacenter, host, raft, steps, members, log }), stop)
  const handlers: Replicas['handlers'] = {
    async 'Operator.Replicas'({ Token }) {
      requirePermission(await acls.authorize(Token), 'operator', 'read', '')
      return comparer.latest()
    },
    async 'Operator.CompareReplicas'({ Token }) {
      requirePermission(await acls.authorize(Token), 'operator', 'write', '')
      return comparer.compare()
    },
    async 'Operator.RebuildReplica'(request) {
      const { Server, From, Token = '' } = request
      const authorizer = await acls.authorize(Token)
      requirePermission(authorizer, 'operator', 'write', '')
      // The server downloads a snapshot with this token.
      requirePermission(authorizer, 'acl', 'write', '')
      const result = await comparer.rebuild(Server, From, Token)
      return typeof result === 'string'
        ? dispatch.call('Operator.RebuildReplica', { ...request, From: result })
        : result
    },
    'Operator.ReplicaStep': (request) => steps.handle(request),
  }
  return { duty: comparer, handlers }
}
