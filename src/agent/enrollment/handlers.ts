/** Assembles the RPC handlers of an enrolled server. Those for join tokens and for the list of nodes are here. */

import type { Disposables } from '../../base/disposables.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import type { StoredJoinToken } from '../../core/enrollment/admission.ts'
import { isAlive, isMajority, tagOf } from '../../core/enrollment/versions.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import {
  type CreateJoinTokenRequest,
  ENROLLMENT_TAG,
  type EnrollmentMethods,
  type JoinToken,
  type NodeRole,
  nodeNameProblem,
} from '../../model/cluster/enrollment.ts'
import { refused } from '../../model/errors.ts'
import type { Handlers } from '../dispatch/routing.ts'
import { expiryOf } from './certificate.ts'
import { NodeHandlers } from './node-handlers.ts'
import { Registry } from './registry.ts'
import { Rotations } from './rotations.ts'
import { saveRecords } from './saved-records.ts'
import { fingerprintOf, formatJoinToken, hashOf, randomHex, SECRET_BYTES, TOKEN_ID_BYTES } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { addressesOf } from './servers.ts'

const TOKENS_MAX = 10_000
/** An expired token stays this long, so that a machine which uses it learns why it is refused. */
const EXPIRED_KEPT_MS: Millis = 3_600_000
const PRUNED_PER_CREATION = 16
const TTL_MS_MAX: Millis = 3_650 * 86_400_000

type EnrollmentHandlers = Pick<Handlers, keyof EnrollmentMethods>

type HandlersDeps = Pick<EnrolledServer, 'config' | 'host' | 'signer'> & { disposables: Disposables }

interface Components extends Pick<EnrolledServer, 'raft' | 'pools'> {
  acls: Pick<EnrolledServer, 'authorize'>
  dispatch: { isReady(): boolean }
  local: { leaderChanged(): void }
}

export interface ServerEnrollment {
  handlers: EnrollmentHandlers
  /** Registers this server in a new cluster. @returns the secret of the cluster's first management token */
  foundCluster(): Promise<string>
}

export function openServerEnrollment(
  { config, host, signer, disposables }: HandlersDeps,
  enrollment: EnrolledServer['enrollment'],
  { raft, pools, acls: { authorize }, dispatch, local }: Components,
): ServerEnrollment {
  const isLeading = () => dispatch.isReady()
  const voters = () =>
    raft.replica.status().configuration.servers.flatMap(({ id, suffrage }) => (suffrage === 'voter' ? id : []))
  const isConnected = () => isMajority(pools.lanServers(), voters(), isAlive)
  const registry = new Registry({ datacenter: config.datacenter, host, raft, pools, isLeading })
  const log = host.log.named('enrollment')
  const server = {
    config,
    host,
    signer,
    enrollment,
    raft,
    pools,
    registry,
    authorize,
    isLeading,
    voters,
    isConnected,
    log,
  }
  enrollment.attach({ pools, isConnected, onRegistered: local.leaderChanged })
  disposables.defer(raft.store.onReplace(enrollment.refreshSoon))
  disposables.defer(saveRecords(server))
  const nodes = new NodeHandlers(server)
  const rotations = new Rotations(server)
  const handlers: EnrollmentHandlers = {
    'Enrollment.Describe': nodes.describe,
    'Enrollment.Join': nodes.join,
    'Enrollment.Refresh': nodes.refresh,
    ...tokenHandlers(server),
    ...memberHandlers(server),
    async 'Operator.Rotate'(request, context = {}) {
      const authorizer = await authorize(request.Token)
      requirePermission(authorizer, 'operator', 'write', '')
      requirePermission(authorizer, 'keyring', 'write', '')
      return rotations.advance(request, context)
    },
  }
  async function foundCluster(): Promise<string> {
    const { Claim } = enrollment.own.current
    const { Node, Role, Credential, Voucher } = Claim
    const JoinedAt = Voucher?.JoinedAt ?? host.date()
    const From = config.advertiseAddr
    await registry.registerFounder(Claim, {
      Node,
      Role,
      CredentialHash: hashOf(Credential),
      JoinedAt,
      From,
      TokenID: '',
    })
    return enrollment.managementToken()
  }
  return { handlers, foundCluster }
}

/** A join creates ACL tokens, and a server also gets a vote in Raft. */
function requireControlOf(role: NodeRole | undefined, authorizer: Authorizer): void {
  requirePermission(authorizer, 'acl', 'write', '')
  if (role === 'server') requirePermission(authorizer, 'operator', 'write', '')
}

const withoutHashes = ({ SecretHash, Unfinished, ...token }: StoredJoinToken): JoinToken => token

function tokenRequestProblem({ Role, Node, TTLMillis, UsesMax }: CreateJoinTokenRequest): string | undefined {
  if (Role !== 'server' && Role !== 'client') return 'the role must be "server" or "client"'
  if (!(TTLMillis > 0 && TTLMillis <= TTL_MS_MAX)) return 'the TTL must be positive, and at most ten years'
  if (UsesMax < 1) return 'the number of uses must be at least 1'
  return Node === '' ? undefined : nodeNameProblem(Node)
}

function tokenHandlers({ host, pools, enrollment, registry, authorize, log }: EnrolledServer) {
  async function makeRoom(): Promise<void> {
    const all = registry.tokens()
    const isFull = all.length >= TOKENS_MAX
    const isUseless = ({ ExpiresAt, Uses, UsesMax }: JoinToken) =>
      Date.parse(ExpiresAt) < host.date() - (isFull ? 0 : EXPIRED_KEPT_MS) || (isFull && Uses >= UsesMax)
    const useless = all.filter(isUseless).slice(0, PRUNED_PER_CREATION)
    if (isFull && useless.length === 0) throw refused(`there are ${TOKENS_MAX} valid join tokens: revoke some`)
    await Promise.all(useless.map(({ ID }) => registry.deleteToken(ID)))
  }

  return {
    async 'Operator.JoinTokenCreate'(request, context = {}) {
      const { Role, Node, TTLMillis, UsesMax } = request
      const authorizer = await authorize(request.Token)
      requireControlOf(Role, authorizer)
      const problem = tokenRequestProblem(request)
      if (problem !== undefined) throw refused(`invalid join token: ${problem}`)
      const [ID, secret] = [randomHex(host.random, TOKEN_ID_BYTES), randomHex(host.random, SECRET_BYTES)]
      const ExpiresAt = new Date(host.date() + TTLMillis).toISOString()
      const token = { ID, Role, Node, ExpiresAt, Uses: 0, UsesMax, CreatedBy: authorizer.accessor ?? '' }
      await registry.change(context, async () => {
        await makeRoom()
        await registry.putToken({ ...token, SecretHash: hashOf(secret), Unfinished: [] })
      })
      log.info('created a join token', { join_id: ID, role: Role, expiration: ExpiresAt, accessor: token.CreatedBy })
      const caFingerprint = fingerprintOf(enrollment.own.current.Trust.Roots[0]!)
      const Servers = addressesOf(pools.lanServers().filter(isAlive)).map(({ RPC }) => RPC)
      return { ...token, Token: formatJoinToken({ role: Role, caFingerprint, id: ID, secret }), Servers }
    },

    async 'Operator.JoinTokenList'({ Token }) {
      requirePermission(await authorize(Token), 'acl', 'read', '')
      const tokens = registry.tokens().map(withoutHashes)
      return { Tokens: tokens.sort((a, b) => (a.ExpiresAt < b.ExpiresAt ? -1 : 1)) }
    },

    async 'Operator.JoinTokenRevoke'({ Token, Name }, context = {}) {
      const authorizer = await authorize(Token)
      requirePermission(authorizer, 'acl', 'write', '')
      return registry.change(context, async () => {
        if (registry.token(Name) === undefined) return { Found: false }
        await registry.deleteToken(Name)
        log.info('revoked a join token', { join_id: Name, accessor: authorizer.accessor ?? '' })
        return { Found: true }
      })
    },
  } satisfies Partial<EnrollmentHandlers>
}

function memberHandlers({ host, pools, enrollment, registry, authorize, log }: EnrolledServer) {
  return {
    async 'Operator.EnrolledNodes'({ Token }) {
      requirePermission(await authorize(Token), 'operator', 'read', '')
      const { Trust } = enrollment.own.current
      const Nodes = registry.nodes().flatMap(({ Node, Role, JoinedAt, From, TokenID, RemovedAt }) => {
        const member = pools.lan.serf.member(Node)
        if (RemovedAt !== undefined && member?.status !== 'alive') return []
        const IsCurrent = member?.tags[ENROLLMENT_TAG] === tagOf(Trust)
        const Status = RemovedAt === undefined ? (member?.status ?? '') : 'removed'
        return { Node, Role, JoinedAt: new Date(JoinedAt).toISOString(), From, TokenID, Status, IsCurrent }
      })
      return { Step: Trust.Step, CAExpiresAt: new Date(expiryOf(Trust.Roots[0]!)).toISOString(), Nodes }
    },

    async 'Operator.RemoveNode'({ Token, Name }, context = {}) {
      const authorizer = await authorize(Token)
      requirePermission(authorizer, 'acl', 'write', '')
      return registry.change(context, async () => {
        const record = registry.node(Name)
        requireControlOf(record?.Role, authorizer)
        const member = record && pools.lan.serf.member(record.Node)
        if (record?.Role === 'server' && member !== undefined && isAlive(member)) {
          throw refused(
            `the server ${record.Node} is running: run consul leave on it, or stop it and wait until it has failed`,
          )
        }
        if (record !== undefined) await registry.putNode({ ...record, RemovedAt: record.RemovedAt ?? host.date() })
        await registry.deleteAclTokens(Name)
        if (record === undefined) return { Role: '' as const }
        // The leader takes a member that has left out of the catalog and out of Raft. A running one would refute this.
        if (member?.status === 'failed') await pools.self.forceLeave(member.name, false, undefined)
        log.info('removed a node', { node: record.Node, role: record.Role, accessor: authorizer.accessor ?? '' })
        return { Role: record.Role }
      })
    },
  } satisfies Partial<EnrollmentHandlers>
}
