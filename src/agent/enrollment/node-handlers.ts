/**
 * The RPCs of nodes: a machine joins with a token, and later refreshes its CAs and keys with its credential. Anyone who
 * can reach the server port can call them, so nothing is written or queued before a secret has been checked.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import type { Instant, Millis, WallMs } from '../../base/text/units.ts'
import {
  counted,
  isCounted,
  membershipOf,
  type NameUse,
  nameRefusal,
  type StoredJoinToken,
  tokenRefusal,
} from '../../core/enrollment/admission.ts'
import { isAlive } from '../../core/enrollment/versions.ts'
import { nodeKey } from '../../core/store/engine/tables.ts'
import type { Address } from '../../host/host.ts'
import {
  type Grant,
  type JoinRequest,
  type NodeClaim,
  nodeNameProblem,
  type RefreshResponse,
} from '../../model/cluster/enrollment.ts'
import { ConsulError, callerError, refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import type { Handlers } from '../dispatch/routing.ts'
import { hashOf, isCredential, isSameSecret, makeVoucher, vouchedAt } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { addressesOf } from './servers.ts'

/** An address may fail this many joins at once, and then one more per interval. */
const FAILURES_BURST = 10
const FAILURE_INTERVAL_MS: Millis = 6_000
const ADDRESSES_MAX = 10_000
const ADDRESS_BYTES = 100

const denied = (reason: string) => callerError('permission-denied', `Permission denied: ${reason}`)

export class NodeHandlers {
  readonly #server: EnrolledServer
  /** By address, the time at which all its failures are forgotten. */
  readonly #forgivenAt = new BoundedCache<Instant>({ entriesMax: ADDRESSES_MAX })

  constructor(server: EnrolledServer) {
    this.#server = server
  }

  readonly describe: Handlers['Enrollment.Describe'] = () => {
    const { config, host, enrollment } = this.#server
    const { Roots, FormerRoots } = enrollment.own.current.Trust
    const Domain = config.dns.domain.replace(/\.$/, '')
    return { Datacenter: config.datacenter, Domain, Roots: [...Roots, ...FormerRoots], Time: host.date() }
  }

  readonly refresh: Handlers['Enrollment.Refresh'] = (claim) => {
    const { raft, registry } = this.#server
    if (!raft.replica.isCaughtUp()) return this.#refreshBeforeQuorum(claim)
    const Membership = this.#membershipOf(claim)
    if (Membership === undefined) throw denied('the cluster does not know this node: join it again')
    if (Membership === 'removed') return { Membership, Grant: null, LacksAgentToken: false }
    const isRegistered = Membership === 'registered'
    const joinedAt = isRegistered ? registry.node(claim.Node)!.JoinedAt : claim.Voucher!.JoinedAt
    const LacksAgentToken = isRegistered && !registry.hasAclToken('agent', claim.Node)
    return { Membership, Grant: this.#grant(claim, joinedAt), LacksAgentToken }
  }

  /** A restarted server has not applied its log yet, and the quorum for that may depend on the caller's grant. */
  #refreshBeforeQuorum(claim: NodeClaim): RefreshResponse {
    const { ServerRecords = [], RemovedHashes = [] } = this.#server.enrollment.own.current
    const hash = hashOf(claim.Credential)
    if (RemovedHashes.includes(hash)) return { Membership: 'removed', Grant: null, LacksAgentToken: false }
    const record = ServerRecords.find(({ Node, CredentialHash }) => Node === claim.Node && CredentialHash === hash)
    if (record === undefined || claim.Role !== 'server') throw new ConsulError('no-leader')
    return { Membership: 'registered', Grant: this.#grant(claim, record.JoinedAt), LacksAgentToken: false }
  }

  readonly join: Handlers['Enrollment.Join'] = async (request, context = {}) => {
    const { raft, isLeading, log } = this.#server
    const { leader, leading } = raft.replica.role()
    if (leader === null || (leading && !isLeading())) throw new ConsulError('no-leader')
    if (!leading) return { Leader: leader.address, Grant: null }
    const remote = splitHostPort(context.activity?.from ?? 'unknown:0')
    this.#refuseIfBlocked(remote.host)
    // Only valid names and IDs reach the logs.
    const node = nodeNameProblem(request.Node) === undefined ? request.Node : ''
    const tokenId = this.#server.registry.token(request.TokenID)?.ID ?? ''
    const fields = { node, role: request.Role === 'server' ? 'server' : 'client', join_id: tokenId }
    const audited = this.#audit(remote, fields)
    try {
      const Grant = this.#grant(request, await this.#admit(request, remote.host, context))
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

  /**
   * The record is written last, so a join that has one is complete, and one that fails earlier can be repeated.
   * @returns the time of the join
   */
  async #admit(request: JoinRequest, From: string, context: CallContext): Promise<WallMs> {
    const { host, registry } = this.#server
    const { Node, Role, Credential, TokenID } = request
    const problem = nodeNameProblem(Node) ?? (isCredential(Credential) ? undefined : 'the credential is malformed')
    if (problem !== undefined) throw denied(problem)
    if (this.#membershipOf(request) === undefined) this.#authenticatedToken(request)
    return registry.change(context, async () => {
      const [membership, before] = [this.#membershipOf(request), registry.node(Node)]
      if (membership === 'registered') return before!.JoinedAt
      if (membership === 'removed') throw denied('this node has been removed from the cluster')
      if (membership === undefined) await this.#useToken(request)
      const JoinedAt =
        membership === undefined ? Math.max(host.date(), (before?.JoinedAt ?? 0) + 1) : request.Voucher!.JoinedAt
      await registry.createAclTokens(request)
      const usedToken = membership === undefined ? TokenID : ''
      await registry.putNode({ Node, Role, CredentialHash: hashOf(Credential), JoinedAt, From, TokenID: usedToken })
      return JoinedAt
    })
  }

  #authenticatedToken({ TokenID, TokenSecret }: JoinRequest): StoredJoinToken {
    const token = this.#server.registry.token(TokenID)
    if (token !== undefined && isSameSecret(token.SecretHash, hashOf(TokenSecret))) return token
    throw denied('the join token is wrong, has been revoked, or has expired')
  }

  async #useToken(request: JoinRequest): Promise<void> {
    const { host, registry } = this.#server
    const token = this.#authenticatedToken(request)
    const join = { Node: request.Node, Role: request.Role, CredentialHash: hashOf(request.Credential) }
    const refusal = tokenRefusal(token, join, host.date()) ?? nameRefusal(token, join.Node, this.#useOf(join.Node))
    if (refusal !== undefined) throw denied(refusal)
    if (!isCounted(token, join)) await registry.putToken(counted(token, join, (name) => registry.node(name)))
  }

  #useOf(name: string): NameUse {
    const { raft, pools, registry } = this.#server
    const inCatalog = raft.store.read((txn) => txn.get('nodes', nodeKey(name)))
    // Gossip is case-sensitive, while the catalog and DNS are not.
    const record = registry.node(name)
    const members = [name, inCatalog?.Node, record?.Node].flatMap((each) => pools.lan.serf.member(each ?? '') ?? [])
    const present = members.filter(({ status }) => status !== 'left')
    const enrolled = record?.RemovedAt === undefined ? record : undefined
    return {
      isRunning: members.some(isAlive),
      isKnown: present.length > 0 || inCatalog !== undefined || enrolled !== undefined,
      isServer: present.some(({ tags }) => tags.role === 'consul') || enrolled?.Role === 'server',
    }
  }

  #membershipOf(claim: NodeClaim) {
    const { registry, enrollment } = this.#server
    const { CAKeys, RemovedHashes = [] } = enrollment.own.current
    const credentialHash = hashOf(claim.Credential)
    if (RemovedHashes.includes(credentialHash)) return 'removed'
    return membershipOf(registry.node(claim.Node), {
      role: claim.Role,
      credentialHash,
      vouchedAt: vouchedAt(CAKeys, claim),
    })
  }

  #grant(claim: NodeClaim, joinedAt: WallMs): Grant {
    const { enrollment, pools, isConnected } = this.#server
    const { Trust, CAKeys } = enrollment.own.current
    const isServer = claim.Role === 'server'
    return {
      Trust,
      CAKeys: isServer ? CAKeys : [],
      LANKeys: pools.lan.keyTexts(),
      WANKeys: isServer ? (pools.wan?.keyTexts() ?? []) : [],
      Voucher: makeVoucher(CAKeys[0]!, claim, joinedAt),
      Servers: addressesOf(pools.lanServers()),
      IsConnected: isConnected(),
    }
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

  #audit(remote: Address, fields: Record<string, string>) {
    const url = `/Enrollment.Join?${new URLSearchParams(fields)}`
    return this.#server.enrollment.audit?.({ method: 'RPC', url, remote, header: () => undefined })
  }
}
