/** What the RPC handlers of an enrolled server share. */
import type { Log } from '../../base/logging/log.ts'
import type { Host } from '../../host/host.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import type { Authorize } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import type { Enrollment } from './open.ts'
import type { Registry } from './registry.ts'

export interface EnrolledServer {
  config: Pick<RuntimeConfig, 'datacenter' | 'dns' | 'nodeName' | 'advertiseAddr'>
  host: Host
  signer: CertSigner
  enrollment: Enrollment
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pools
  registry: Registry
  authorize: Authorize
  /** Whether this server leads, and has applied all earlier entries. */
  isLeading(): boolean
  /** The Raft IDs of the voters. */
  voters(): string[]
  /** Whether this server gossips with a majority of the voters. */
  isConnected(): boolean
  log: Log
}
