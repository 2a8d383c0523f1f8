/**
 * The decision for the mesh connections that no intention matches. An agent without `default_intention_policy` follows
 * a `deny` of its servers. It never follows an `allow`, so a gossip tag cannot open the mesh.
 */
import type { DefaultPolicy } from '../../core/acl/permissions.ts'
import { isServer } from '../../core/gossip/pools.ts'
import { DENIES_TAG } from '../../model/features.ts'
import type { AclConfig } from '../config/blocks/acl.ts'
import type { Pools } from '../network/gossip/pools.ts'

export interface DefaultIntention {
  /** The `default_intention_policy` in effect, if any. */
  policy(): DefaultPolicy | undefined
  /** Reports whether such connections are allowed, at once and after each change. @returns a function that stops it */
  watch(publish: (allows: boolean) => void): () => void
}

export function followDefaultIntention(
  acl: Pick<AclConfig, 'intentionPolicy' | 'defaultPolicy'>,
  pools: Pick<Pools, 'lanServers' | 'onMember'>,
): DefaultIntention {
  let serversDeny = false
  const watchers = new Set<() => void>()

  function policy(): DefaultPolicy | undefined {
    const alive = pools.lanServers().filter(({ status }) => status === 'alive')
    // An outage of the servers changes nothing.
    if (alive.length > 0) serversDeny = alive.some(({ tags }) => DENIES_TAG in tags)
    return acl.intentionPolicy ?? (serversDeny ? 'deny' : undefined)
  }
  // As in Consul, Envoy enforces the default policy of ACLs even while they are disabled.
  const allows = () => (policy() ?? acl.defaultPolicy) === 'allow'

  pools.onMember('lan', (_event, { tags }) => {
    if (!isServer(tags)) return
    policy()
    for (const check of watchers) check()
  })
  return {
    policy,
    watch(publish) {
      let published: boolean | undefined
      function check(): void {
        if (allows() === published) return
        published = allows()
        publish(published)
      }
      watchers.add(check)
      check()
      return () => void watchers.delete(check)
    },
  }
}
