/**
 * The RPCs of nodes: a machine joins with a token, and later refreshes its CAs and keys with its credential. Anyone who
 * can reach the server port can call them, so nothing is written or queued before a secret has been checked.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { joinHostPort, splitHostPort } from '../../base/net/host-port.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { counted, isCounted, nameRefusal, type StoredJoinToken, tokenRefusal } from '../../core/enrollment/admission.ts'
import type { Address } from '../../host/host.ts'
import { type Grant, type JoinRequest, type NodeRecord, nodeNameProblem } from '../../model/cluster/enrollment.ts'
import { nodeTokenAccessor } from '../../model/cluster/enrollment-rows.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import type { Handlers } from '../dispatch/routing.ts'
import type { Grants } from './grants.ts'
import { repairGlobalTokens } from './repairs.ts'
import { hashOf, isCredential, isSameSecret } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { wanServers } from './servers.ts'
import { denied, homeOf, nameUse, safeVersionOf, standingOf, withNewestKey } from './standing.ts'

/** An address may fail this many joins at once, and then one more per interval. */
const FAILURES_BURST = 10
const FAILURE_INTERVAL_MS: Millis = 6_000
const ADDRESSES_MAX = 10_000
const ADDRESS_BYTES = 100

const remoteOf = ({ activity }: CallContext): Address => splitHostPort(activity?.from ?? 'unknown:0')

export class NodeHandlers {
  readonly #server: EnrolledServer
  readonly #grants: Grants
  /** By address, the time at which all its failures are forgotten. */
  readonly #forgivenAt = new BoundedCache<Instant>({ entriesMax: ADDRESSES_MAX })

  constructor(server: EnrolledServer, grants: Grants) {
    this.#server = server
    this.#grants = grants
  }

  readonly describe: Handlers['Enrollment.Describe'] = ({ Wanted }, context = {}) => {
    const { config, host, pools, enrollment } = this.#server
    const { Roots, FormerRoots } = enrollment.own.current.Trust
    const Domain = config.dns.domain.replace(/\.$/, '')
    const others = Wanted && Wanted !== config.datacenter ? wanServers(pools) : []
    const Referrals = others.flatMap(({ Datacenter, RPC }) => (Datacenter === Wanted ? RPC : []))
    const advertised = (address: string, gossipPort: number) => ({
      RPC: joinHostPort(address, config.ports.server),
      Gossip: joinHostPort(address, gossipPort),
    })
    return {
      Datacenter: config.datacenter,
      PrimaryDatacenter: config.primaryDatacenter,
      Domain,
      Roots: [...Roots, ...FormerRoots],
      Time: host.date(),
      Referrals,
      LAN: advertised(config.advertiseAddr, config.ports.serfLan),
      WAN: pools.wan === undefined ? null : advertised(config.advertiseAddrWan, config.ports.serfWan),
      From: remoteOf(context).host,
    }
  }

  readonly refresh: Handlers['Enrollment.Refresh'] = (request, context = {}) => {
    const { config, raft, acls } = this.#server
    const remote = remoteOf(context)
    const standing = standingOf(this.#server, request, remote.host)
    if (standing === undefined && !raft.replica.isCaughtUp()) throw new ConsulError('no-leader')
    if (standing === undefined) throw denied('the cluster does not know this node: join it again')
    const { membership: Membership } = standing
    if (Membership === 'removed') return { Membership, Grant: null, LacksAgentToken: false, LacksNewestKey: false }
    const { record } = standing
    this.#grants.requireCurrentKey(request, record, remote)
    const isInState =
      Membership === 'registered' && raft.replica.isCaughtUp() && homeOf(this.#server, request) === config.datacenter
    return {
      Membership,
      Grant: this.#grants.grant(request, record, remote),
      LacksAgentToken: isInState && acls.token(nodeTokenAccessor('agent', record.Node)) === undefined,
      LacksNewestKey: isInState && withNewestKey(record, request) !== record,
    }
  }

  readonly join: Handlers['Enrollment.Join'] = async (request, context = {}) => {
    const { raft, isLeading, log } = this.#server
    const { leader, leading } = raft.replica.role()
    if (leader === null || (leading && !isLeading())) throw new ConsulError('no-leader')
    if (!leading) return { Leader: leader.address, Grant: null }
    const remote = remoteOf(context)
    const isKeyChange = request.TokenID === '' && standingOf(this.#server, request, '')?.membership === 'registered'
    if (isKeyChange) return { Leader: '', Grant: await this.#admit(request, remote, context) }
    this.#refuseIfBlocked(remote.host)
    // Only valid names and IDs reach the logs.
    const node = nodeNameProblem(request.Node) === undefined ? request.Node : ''
    const tokenId = this.#server.registry.token(request.TokenID)?.ID ?? ''
    const fields = { node, role: request.Role === 'server' ? 'server' : 'client', join_id: tokenId }
    const audited = this.#grants.audit('Enrollment.Join', remote, fields)
    try {
      const Grant = await this.#admit(request, remote, context)
      log.info('admitted a node', { ...fields, from: remote.host })
      audited?.(200)
      return { Leader: '', Grant }
    } catch (error) {
      const isDenied = error instanceof ConsulError && error.code === 'permission-denied'
      if (isDenied) {
        this.#countFailure(remote.host)
        log.warn('refused a join', { ...fields, from: remote.host, error: error.message })
      }
      audited?.(isDenied ? 403 : 500)
      throw error
    }
  }

  /** The record is written last, so a join that has one is complete, and one that fails earlier can be repeated. */
  async #admit(request: JoinRequest, remote: Address, context: CallContext): Promise<Grant> {
    const { config, registry, acls } = this.#server
    const problem =
      nodeNameProblem(request.Node) ?? (isCredential(request.Credential) ? undefined : 'the credential is malformed')
    if (problem !== undefined) throw denied(problem)
    if (this.#verifiedStanding(request, remote) === undefined) this.#authenticatedToken(request)
    const isLocal = homeOf(this.#server, request) === config.datacenter
    return registry.change(context, async () => {
      const standing = this.#verifiedStanding(request, remote)
      const before = standing?.record ?? (await this.#useToken(request, remote.host))
      // Only a node's own datacenter changes its key, so that two never decide differently.
      const record = isLocal ? withNewestKey(before, request) : before
      const isNew = standing?.membership !== 'registered'
      if (isNew && isLocal) await acls.createNodeTokens(request)
      if (isNew || record !== before) await registry.putNode(record)
      if (!isLocal) await repairGlobalTokens(this.#server)
      return this.#grants.grant(request, record, remote)
    })
  }

  #verifiedStanding(request: JoinRequest, remote: Address) {
    const standing = standingOf(this.#server, request, remote.host)
    if (standing?.membership === 'removed') throw denied('this node has been removed from the cluster')
    if (standing !== undefined) this.#grants.requireCurrentKey(request, standing.record, remote)
    return standing
  }

  #authenticatedToken({ TokenID, TokenSecret }: JoinRequest): StoredJoinToken {
    const token = this.#server.registry.token(TokenID)
    if (token !== undefined && isSameSecret(token.SecretHash, hashOf(TokenSecret))) return token
    throw denied('the join token is wrong, has been revoked, or has expired')
  }

  /** @returns the new node's record */
  async #useToken(request: JoinRequest, From: string): Promise<NodeRecord> {
    const { config, host, pools, registry } = this.#server
    const { Node, Role, Addresses = null } = request
    const token = this.#authenticatedToken(request)
    const home = homeOf(this.#server, request)
    const isLocal = home === config.datacenter
    const join = { Node, Role, CredentialHash: hashOf(request.Credential), ...(!isLocal && { Datacenter: home }) }
    const refusal =
      tokenRefusal(token, join, host.date()) ?? nameRefusal(token, Node, nameUse(this.#server, Node, home))
    if (refusal !== undefined) throw denied(refusal)
    if (!isCounted(token, join)) await registry.putToken(counted(token, join, (name) => registry.node(name, home)))
    const JoinedAt = Math.max(host.date(), (registry.node(Node, home)?.JoinedAt ?? 0) + 1)
    const { ID: TokenID, ExpireAfterMillis } = token
    const record = {
      ...join,
      JoinedAt,
      From,
      TokenID,
      ...safeVersionOf(this.#server, Role),
      ...(ExpireAfterMillis && { ExpireAfterMillis }),
    }
    if (isLocal) return record
    const exists = registry.servers(home).length > 0 || wanServers(pools).some((each) => each.Datacenter === home)
    return { ...record, Addresses, IsFounder: !exists }
  }

  #refuseIfBlocked(address: string): void {
    const allowedAt = (this.#forgivenAt.get(address) ?? 0) - (FAILURES_BURST - 1) * FAILURE_INTERVAL_MS
    const waitMs = allowedAt - this.#server.host.now()
    if (waitMs > 0) throw refused(`too many failed joins from ${address}: try again in ${Math.ceil(waitMs / 1000)} s`)
  }

  #countFailure(address: string): void {
    const from = Math.max(this.#forgivenAt.get(address) ?? 0, this.#server.host.now())
    this.#forgivenAt.set(address, from + FAILURE_INTERVAL_MS, ADDRESS_BYTES)
  }
}
