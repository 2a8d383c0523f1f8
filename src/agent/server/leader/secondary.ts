/**
 * What only a secondary's server loads: the duties that copy ACLs, config entries and declarations from the primary, and
 * the resolvers that ask it for tokens.
 */
import { stop } from '../../../base/disposables.ts'
import { olderServer } from '../../../core/gossip/older-server.ts'
import { aclReplicationDuty } from './acl-replication.ts'
import { type DeclarationsDeps, declarationsDuty } from './declarations.ts'
import type { LeaderDeps, LeadingServer } from './leading-server.ts'
import { replicationDuty } from './replication.ts'
import type { ReplicationProgress } from './replication-progress.ts'

export { secondaryResolvers } from '../../acl/secondary-resolvers.ts'

export function openSecondary(
  { config, host, tokens, disposables }: LeaderDeps,
  { raft: { store, replica, copies }, pools }: LeadingServer,
  caller: DeclarationsDeps['caller'],
  progress: ReplicationProgress,
) {
  const serverLog = host.log.named('server')
  const token = () => tokens.get('replication')
  const log = serverLog.named('replication')
  const common = { config, host, store, caller, progress, propose: replica.propose, token, log }
  const entries = replicationDuty({ ...common, olderServer: () => olderServer(pools.lanServers()), copies })
  const acls = aclReplicationDuty({ ...common, replica, tokens, copies, log: serverLog.named('acl') })
  const declarations = declarationsDuty({ ...common, wanMembers: () => pools.wan?.serf.members() ?? [] })
  for (const duty of [entries, acls, declarations]) disposables.adopt(duty, stop)
  pools.onMember('wan', declarations.recheck)
  tokens.onChange((kind) => {
    if (kind !== 'replication') return
    entries.restart()
    declarations.restart()
  })
  return { entries, acls, declarations }
}
