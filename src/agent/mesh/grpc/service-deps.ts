/** What the public services of a server depend on, and the checks that they share. */
import type { Log } from '../../../base/logging/log.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import { ANONYMOUS_TOKEN_ID, isAuthenticated } from '../../../model/acl/acl.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { ServerCall } from '../../../serve/grpc/call.ts'
import { statusOf } from '../../../serve/grpc/status.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import type { ResolvedToken, ResolveToken } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Admit } from '../../dispatch/gate/request-limits.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { Replica } from '../../raft/replica.ts'

/** How often a call looks whether this server has caught up. */
export const POLL_MS: Millis = 20

const ANONYMOUS = new GrpcError(
  GRPC.unauthenticated,
  'An ACL token must be provided (via the `x-consul-token` metadata field) to call this endpoint',
)
const BEHIND = new GrpcError(GRPC.unavailable, 'this server has not caught up with the leader')

export interface ServiceDeps {
  config: Pick<RuntimeConfig, 'acl' | 'connect' | 'datacenter' | 'rpcHoldTimeout'>
  host: Pick<Host, 'now' | 'wake' | 'random'>
  store: Store
  replica: Pick<Replica, 'isCaughtUp' | 'stalled' | 'status'>
  pools: Pick<Pools, 'lan' | 'onMember'>
  /** Forwards writes to the leader, or to another datacenter. It applies no rate limit; `admit` does. */
  dispatch: Caller
  admit: Admit
  resolveToken: ResolveToken
  signer: CertSigner
  log: Log
}

/**
 * Admits a read of this server's state. A server that is still replaying its log would report tokens and services as
 * unknown, which makes clients give up.
 * @throws if the rate limit is exceeded or the server is behind
 */
export async function admitRead({ admit, replica, host, config }: ServiceDeps, call: ServerCall): Promise<void> {
  admit(call.path, 'read')
  if (replica.stalled() !== undefined) throw BEHIND
  const polling = { intervalMs: POLL_MS, timeoutMs: config.rpcHoldTimeout }
  if (!(await pollUntil(host, () => replica.isCaughtUp(), polling))) throw BEHIND
}

/** Requires a valid token, with any permissions or none. */
export async function authenticate({ config, resolveToken }: ServiceDeps, call: ServerCall): Promise<ResolvedToken> {
  if (config.acl.enabled && !isAuthenticated(call.token)) throw ANONYMOUS
  const resolved = await resolveToken(call.token)
  if (resolved.authorizer.accessor === ANONYMOUS_TOKEN_ID) throw ANONYMOUS
  return resolved
}

/** Like `authenticate`, and ends the call when its token is deleted or expires. */
export async function stayAuthenticated(deps: ServiceDeps, call: ServerCall): Promise<Cancel> {
  let unwatch = () => {}
  let stopped = false
  async function check(): Promise<void> {
    const resolved = await authenticate(deps, call)
    if (!stopped) unwatch = resolved.onRevoke(() => void check().catch((error) => call.end(statusOf(error))))
  }
  await check()
  return () => {
    stopped = true
    unwatch()
  }
}
