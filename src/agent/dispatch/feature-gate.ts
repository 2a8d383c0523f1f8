/**
 * Refuses a write that uses a feature of later Consul versions (model/features.ts) while a server would drop or ignore
 * it. Every Proconsul agent on the request's path checks before it forwards, because an older forwarder or leader would
 * silently strip the fields and report success. Servers also count the client agents that would configure a proxy
 * without it.
 */

import type { Authorizer } from '../../core/acl/authorizer.ts'
import {
  lacksFeature,
  lacksProxyFeature,
  type TaggedMember,
  unsupportedByProxiesMessage,
  unsupportedMessage,
} from '../../core/gossip/feature-support.ts'
import { LOG_TAG } from '../../core/gossip/log-format.ts'
import { isServer } from '../../core/gossip/pools.ts'
import { ConsulError } from '../../model/errors.ts'
import { FEATURES, type Feature, type FeatureInfo, type FeatureUse } from '../../model/features.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import type { PoolName } from '../network/gossip/pool.ts'

export interface FeatureGateDeps {
  datacenter: string
  pools: {
    lanMembers(): readonly TaggedMember[]
    readonly wan: { serf: { members(): readonly TaggedMember[] } } | undefined
    onMember(pool: PoolName, run: (event: unknown, member: TaggedMember) => void): void
  }
  resolveToken: ResolveToken
  /** Absent on a client agent, which has no catalog. */
  hasProxy?(node: string): boolean
}

export interface FeatureGate {
  /**
   * Checks a request on its way to the leader.
   * @returns undefined if it may proceed, and otherwise a promise that rejects with the reason
   */
  check(use: FeatureUse, request: ToDatacenter & Pick<QueryOptions, 'Token'>): Promise<never> | undefined
  /**
   * Checks a use in this datacenter that does not show in a request's arguments.
   * @param authorizer the caller's, which decides whether the server is named. Omit it for the agent's own log.
   * @returns the reason for a refusal, or undefined
   */
  refusal(use: FeatureUse, authorizer?: Authorizer): string | undefined
  /** A server without the feature that a request for this datacenter, by default the agent's own, may reach. */
  lacking(feature: Feature, datacenter?: string): TaggedMember | undefined
  /** Whether every server of this datacenter is a Proconsul with the feature, and so has our extensions for it. */
  onlyProconsul(feature: Feature): boolean
}

export function makeFeatureGate({ datacenter, pools, resolveToken, hasProxy }: FeatureGateDeps): FeatureGate {
  /** Cached until a server's membership changes, since the LAN may have thousands of members. */
  let lanServers: readonly TaggedMember[] | undefined
  const lanLacking = new Map<Feature, TaggedMember | null>()
  pools.onMember('lan', (_, { name, tags }) => {
    if (!isServer(tags) && !lanServers?.some((server) => server.name === name)) return
    lanServers = undefined
    lanLacking.clear()
  })

  function localServers(): readonly TaggedMember[] {
    lanServers ??= pools.lanMembers().filter(({ tags, status }) => status !== 'left' && isServer(tags))
    return lanServers
  }

  function localLacking(feature: Feature): TaggedMember | undefined {
    let server = lanLacking.get(feature)
    if (server === undefined) {
      server = localServers().find((member) => lacksFeature(member, feature)) ?? null
      lanLacking.set(feature, server)
    }
    return server ?? undefined
  }

  /** A client agent knows only its own servers. The one that it calls checks the other datacenters. */
  function lackingServer({ feature, federated }: FeatureUse, target: string): TaggedMember | undefined {
    const isLocal = target === datacenter
    const local = isLocal || federated || pools.wan === undefined ? localLacking(feature) : undefined
    if (local !== undefined || (isLocal && !federated)) return local
    const isAffected = ({ tags: { dc } }: TaggedMember) => dc !== datacenter && (federated || dc === target)
    return pools.wan?.serf.members().find((member) => isAffected(member) && lacksFeature(member, feature))
  }

  function lackingClient({ feature }: FeatureUse): TaggedMember | undefined {
    const { configuresProxies }: FeatureInfo = FEATURES[feature]
    if (hasProxy === undefined || !configuresProxies) return undefined
    return pools.lanMembers().find((member) => lacksProxyFeature(member, feature) && hasProxy(member.name))
  }

  function reason({ feature }: FeatureUse, server: TaggedMember, authorizer?: Authorizer): string {
    const isVisible =
      authorizer === undefined ||
      authorizer.allowed('node', 'read', server.name) ||
      authorizer.allowed('operator', 'read', '') ||
      authorizer.allowed('acl', 'write', '')
    const message = isServer(server.tags) ? unsupportedMessage : unsupportedByProxiesMessage
    return message(feature, isVisible ? server : undefined)
  }

  async function refuse(use: FeatureUse, server: TaggedMember, token: string): Promise<never> {
    const { authorizer } = await resolveToken(token)
    throw new ConsulError('refused', reason(use, server, authorizer))
  }

  return {
    check(use, { Datacenter, Token = '' }) {
      const server = lackingServer(use, Datacenter || datacenter) ?? lackingClient(use)
      return server === undefined ? undefined : refuse(use, server, Token)
    },
    refusal(use, authorizer) {
      const server = lackingServer(use, datacenter)
      return server === undefined ? undefined : reason(use, server, authorizer)
    },
    lacking: (feature, target) => lackingServer({ feature }, target || datacenter),
    onlyProconsul: (feature) =>
      localServers().every((server) => server.tags[LOG_TAG] !== undefined && !lacksFeature(server, feature)),
  }
}
