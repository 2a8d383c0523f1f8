/** What the RPC handlers of an enrolled server share. */
import type { Log } from '../../base/logging/log.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import type { Host } from '../../host/host.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import type { EnrollmentMethods, NodeRole } from '../../model/cluster/enrollment.ts'
import type { Authorize } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Handlers } from '../dispatch/routing.ts'
import type { Forwarding } from '../dispatch/servers/forwarding.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { AgentTls } from '../network/tls/tls.ts'
import type { RaftState } from '../raft/open.ts'
import type { OwnedAcls } from './acls.ts'
import type { ClientKeys } from './client-keys.ts'
import type { Enrollment } from './open.ts'
import type { Registry } from './registry.ts'

export interface EnrolledServer {
  config: RuntimeConfig
  host: Host
  signer: CertSigner
  enrollment: Enrollment
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pools
  tls: Pick<AgentTls, 'secureBootstrap'>
  callRemote: Forwarding['callRemote']
  /** Aborted at shutdown. */
  signal: AbortSignal
  registry: Registry
  clientKeys: ClientKeys
  acls: OwnedAcls
  authorize: Authorize
  /** Whether this server leads, and has applied all earlier entries. */
  isLeading(): boolean
  /** The Raft IDs of the voters. */
  voters(): string[]
  /** Whether this server gossips with a majority of the voters. */
  isConnected(): boolean
  log: Log
}

export type EnrollmentHandlers = Pick<Handlers, keyof EnrollmentMethods>

/** A join creates ACL tokens, and a server also gets a vote in Raft. */
export function requireControlOf(role: NodeRole | undefined, authorizer: Authorizer): void {
  requirePermission(authorizer, 'acl', 'write', '')
  if (role === 'server') requirePermission(authorizer, 'operator', 'write', '')
}
