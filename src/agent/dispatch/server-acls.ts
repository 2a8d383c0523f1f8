/** Assembles a server's token resolution, and the feed that reports ACL changes to agents that cache tokens. */

import type { Disposables } from '../../base/disposables.ts'
import { stop } from '../../base/disposables.ts'
import { uuid } from '../../base/random.ts'
import type { ChangeFeed } from '../acl/change-feed.ts'
import { makeChangeFeed } from '../acl/change-feed.ts'
import type { WatchChanges } from '../acl/remote-resolver.ts'
import type { Authorize, ResolveToken } from '../acl/resolved-token.ts'
import { authorizeWith } from '../acl/resolved-token.ts'
import type { ResolverDeps, ServerResolverDeps } from '../acl/resolver.ts'
import { serverResolver } from '../acl/resolver.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import { leaderCatchUp } from './reads/leader-catch-up.ts'
import { watchAclChanges } from './servers/acl-watcher.ts'
import type { Forwarding } from './servers/forwarding.ts'

export interface ServerAcls {
  resolveToken: ResolveToken
  authorize: Authorize
  feed: ChangeFeed
  /** The secret that this server uses for its internal requests. No other server knows it. */
  internalToken: string
}

export function openServerAcls(
  {
    config,
    host,
    tokens,
    disposables,
  }: Pick<ResolverDeps, 'config' | 'host' | 'tokens'> & { disposables: Disposables },
  {
    raft: { store, replica },
    pools,
    forwarding,
  }: { raft: Pick<RaftState, 'store' | 'replica'>; pools: Pools; forwarding: Forwarding },
  secondaryResolvers: ServerResolverDeps['secondaryResolvers'],
): ServerAcls {
  const { primaryDatacenter: datacenter } = config
  const { pool, router, callRemote } = forwarding
  const log = host.log.named('server').named('acl')
  const serverSecret = uuid(host.random)
  log.secrets.hide(serverSecret)
  const feed = disposables.adopt(makeChangeFeed(host, store), stop)
  const watchChanges: WatchChanges = (onChanges) =>
    disposables.defer(
      watchAclChanges({ datacenter, area: 'wan', host, pool, pools, router, log }, (changes) => {
        onChanges(changes)
        // This datacenter's client agents cache the primary's tokens too.
        feed.relay(changes)
      }),
    )
  const caller: ResolverDeps['caller'] = {
    call: (method, args, context) => callRemote(datacenter, method, args, context),
  }
  const { isCaughtUp } = replica
  const resolveToken = serverResolver({
    serverSecret,
    isCaughtUp,
    secondaryResolvers,
    catchUp: leaderCatchUp({ host, store, replica, pool }),
    config,
    host,
    tokens,
    caller,
    store,
    watchChanges,
    log,
  })
  return { resolveToken, authorize: authorizeWith(resolveToken), feed, internalToken: serverSecret }
}
