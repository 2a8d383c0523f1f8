/**
 * Builds the report behind `/v1/operator/federation` on the leader. It contacts the other datacenters as requests do,
 * since gossip takes minutes to notice a failure, and says nothing about RPC ports or leaders. It is loaded on first use.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { withoutFormerNames } from '../../../core/gossip/former-names.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { FederationReport, RemoteDatacenter, ReplicationFailure } from '../../../model/cluster/federation.ts'
import { FEATURE_TAG, PREVIOUS_LEVEL, PRIMARY_TAG } from '../../../model/features.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { examineReplicationToken, type ReplicationTokenDeps } from './replication-token.ts'

/** Allows for a TLS handshake between continents. With a ping or a token lookup, a report takes at most 5 s. */
const CONTACT_MS: Millis = 3_000
const PING_MS: Millis = 1_000
const DATACENTERS_MAX = 64
const SERVERS_MAX = 16
/** From this level on, a server that has a `primary_datacenter` announces it in the WAN pool too. */
const WAN_PRIMARY_LEVEL = 14

export interface FederationDeps extends ReplicationTokenDeps {
  config: RuntimeConfig
  pools: Pick<Pools, 'wan' | 'lanServers'>
  failures(): ReplicationFailure[]
}

/** Concurrent calls share one examination. */
export function federationExaminer(deps: FederationDeps): () => Promise<FederationReport> {
  let running: Promise<FederationReport> | undefined
  return () => {
    running ??= examine(deps).finally(() => {
      running = undefined
    })
    return running
  }
}

async function examine(deps: FederationDeps): Promise<FederationReport> {
  const { datacenter, primaryDatacenter, configuredPrimary, acl } = deps.config
  const hasToken = acl.enabled && datacenter !== primaryDatacenter
  const isSuspect = hasToken && (deps.failures().length > 0 || deps.tokens.get('replication') === '')
  const [Datacenters, Token] = await Promise.all([
    Promise.all(otherDatacenters(deps).map(([name, servers]) => examineDatacenter(deps, name, servers))),
    isSuspect ? examineReplicationToken(deps) : undefined,
  ])
  return {
    Datacenter: datacenter,
    Primary: primaryDatacenter,
    IsStandalone: !acl.enabled && !configuredPrimary,
    Dissenters: dissenters(deps),
    Datacenters,
    ...(hasToken && { ReplicatesTokens: acl.tokenReplication }),
    // A failure that began meanwhile would be reported without the token that may be its cause.
    Failures: hasToken && !isSuspect ? [] : deps.failures(),
    ...(Token && { Token }),
  }
}

const isAlive = ({ status }: SerfMember) => status === 'alive'

/** @param level from which servers announce it in that pool. @returns undefined if the server does not tell */
function primaryOf({ tags }: SerfMember, level: number): string | undefined {
  return tags[PRIMARY_TAG] ?? (Number(tags[FEATURE_TAG]) >= level ? tags.dc : undefined)
}

function dissenters({ config, pools }: FederationDeps): FederationReport['Dissenters'] {
  return pools.lanServers().flatMap((server) => {
    const Primary = primaryOf(server, PREVIOUS_LEVEL) ?? config.primaryDatacenter
    return isAlive(server) && Primary !== config.primaryDatacenter ? { Node: server.name, Primary } : []
  })
}

function otherDatacenters({ config, pools }: FederationDeps): [string, SerfMember[]][] {
  const servers = withoutFormerNames(pools.wan?.serf.roster.servers() ?? [])
  const byName = Map.groupBy(servers, ({ tags }) => tags.dc ?? '')
  byName.delete(config.datacenter)
  return [...byName]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .filter(([name], at) => at < DATACENTERS_MAX || name === config.primaryDatacenter)
}

async function examineDatacenter(deps: FederationDeps, Name: string, all: SerfMember[]): Promise<RemoteDatacenter> {
  const servers = all.filter(({ status }) => status !== 'left' && status !== 'leaving')
  const alive = servers.filter(isAlive).slice(0, SERVERS_MAX)
  const Servers = servers.map(({ name }) => name).sort()
  const known = { Name, Error: '', Servers: Servers.slice(0, SERVERS_MAX), Primary: '', IsStandalone: false }
  if (servers.length === 0) return { ...known, State: 'left' }
  if (alive.length === 0) return { ...known, State: 'down', Error: 'gossip has marked all its servers as failed' }
  const { source, responds, error } = await contact(deps, Name)
  if (source !== undefined) {
    const hasAcls = alive.some(({ tags }) => tags.acls !== '0')
    // While its servers disagree, it reports that itself.
    const [announced = '', ...others] = new Set(alive.flatMap((server) => primaryOf(server, WAN_PRIMARY_LEVEL) ?? []))
    const Primary = hasAcls ? source || Name : others.length === 0 ? announced : ''
    const IsStandalone = !hasAcls && alive.every(({ tags }) => tags[PRIMARY_TAG] === undefined)
    return { ...known, State: 'reachable', Primary, IsStandalone }
  }
  if (responds) return { ...known, State: 'leaderless' }
  const pings = alive.map(({ name, addr, port }) => deps.pools.wan!.ping({ name, host: addr, port }, PING_MS))
  return { ...known, State: (await Promise.all(pings)).includes(true) ? 'blocked' : 'down', Error: error }
}

interface Contact {
  /** Set if its leader has responded: the datacenter from which that replicates ACLs, or "". */
  source?: string
  /** Whether any of its servers has responded. */
  responds: boolean
  error: string
}

/** Neither call needs a token, and Consul has both. Only a leader responds to the first, also without ACLs. */
async function contact({ host, caller }: FederationDeps, Datacenter: string): Promise<Contact> {
  const found: Contact = { responds: false, error: `no response within ${CONTACT_MS / 1000}s` }
  const signal = new Cancellation()
  const ofLeader = caller.call('ACL.ReplicationStatus', { Datacenter }, { signal }).then(({ SourceDatacenter }) => {
    found.source = SourceDatacenter
  })
  const ofAny = caller.call('Status.Leader', { Datacenter }, { signal }).then(
    () => {
      found.responds = true
    },
    (error: unknown) => {
      found.error = causeOf(error)
    },
  )
  await settledWithin(
    host,
    CONTACT_MS,
    ofLeader.catch(() => ofAny),
  )
  const result = { ...found }
  signal.abort()
  return result
}

/** "No path to datacenter" does not say whether a connection was refused or a certificate was. */
function causeOf(error: unknown): string {
  return messageOf(error instanceof Error && error.cause !== undefined ? error.cause : error)
}
