/** What the leader's duties are assembled from. */
import type { Disposables } from '../../../base/disposables.ts'
import type { Host } from '../../../host/host.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { OnReload } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Dispatch } from '../../dispatch/dispatch.ts'
import type { WriteQueues } from '../../dispatch/writes/write-queue.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { RaftState } from '../../raft/open.ts'
import type { AutopilotDeps } from './autopilot.ts'
import type { Duty } from './leadership.ts'

export interface LeaderDeps {
  config: RuntimeConfig
  host: Host
  tokens: AgentTokens
  signer: CertSigner
  tls: Pick<AutopilotDeps, 'rejection'>
  reloads: { onReload: OnReload }
  disposables: Disposables
}

export interface LeadingServer {
  enrollment?: { foundCluster(): Promise<string> } | undefined
  raft: Pick<RaftState, 'id' | 'copies' | 'store' | 'replica' | 'identity'>
  pools: Pools
  forwarding: { pool: Pool }
  dispatch: Dispatch
  ownStats: AutopilotDeps['ownStats']
  writeQueues: WriteQueues
  internalToken: string
  /** The duties of other components. */
  duties: Duty[]
}
