/** Decides what a caller's credential, voucher and node keys show, and whether a name is in use. It writes nothing. */
import { membershipOf, type NameUse, nameRefusal } from '../../core/enrollment/admission.ts'
import { isRemoved, UNCONFIRMED, wasRemoved } from '../../core/enrollment/ledger.ts'
import { isAlive, versionOf } from '../../core/enrollment/versions.ts'
import { checkKey, nodeKey } from '../../core/store/engine/tables.ts'
import { SERF_HEALTH } from '../../model/catalog/health.ts'
import type { NodeRecord, NodeRequest, NodeRole } from '../../model/cluster/enrollment.ts'
import { callerError, type ErrorKind } from '../../model/errors.ts'
import { hashOf, isSameSecret, NODE_KEYS_MAX, tokenVoucher, vouchedAt } from './secrets.ts'
import type { EnrolledServer } from './server.ts'

export const denied = (reason: string, kind?: ErrorKind) =>
  callerError('permission-denied', `Permission denied: ${reason}`, kind)

/** `record` is the node's record, or the one that its registration will write. */
export type Standing = { membership: 'removed' } | { membership: 'registered' | 'unregistered'; record: NodeRecord }

export const homeOf = ({ config }: EnrolledServer, { Home }: NodeRequest): string => Home || config.datacenter

/** @returns undefined if nothing shows that the caller has ever joined. @throws ConsulError if it may not return */
export function standingOf(server: EnrolledServer, request: NodeRequest, From: string): Standing | undefined {
  const { config, raft, registry, enrollment, clientKeys } = server
  const { Trust, CAKeys, VoucherScope } = enrollment.own.current
  const { Node, Role } = request
  const credentialHash = hashOf(request.Credential)
  if (wasRemoved(enrollment.own.ledger, credentialHash)) return { membership: 'removed' }
  // A restarted server has not applied its log yet, and the quorum for that may depend on another server's grant.
  const hasOnlyLedger = homeOf(server, request) !== config.datacenter || !raft.replica.isCaughtUp()
  if (hasOnlyLedger && Role !== 'server') return undefined
  const record = registry.node(Node, homeOf(server, request))
  const JoinedAt = hasOnlyLedger ? undefined : vouchedAt(CAKeys, request, VoucherScope)
  const membership = membershipOf(record, { role: Role, credentialHash, vouchedAt: JoinedAt })
  if (membership === 'removed') return { membership }
  if (membership === 'registered') {
    const isStored = hasOnlyLedger || registry.storedNode(Node)?.CredentialHash === credentialHash
    return { membership: isStored ? 'registered' : 'unregistered', record: clientKeys.newest(record!) }
  }
  const fresh = { Node, Role, CredentialHash: credentialHash, From, TokenID: '' }
  if (JoinedAt === undefined) return hasOnlyLedger ? undefined : returnAfterExpiry(server, request, fresh)
  // The old CA's key can sign any voucher, and must not obtain the new one.
  const isCaEnding = Trust.Step.startsWith('ca-') || Trust.Version < (enrollment.own.ledger.SafeVersion ?? 0)
  if (Role === 'server' && isCaEnding)
    throw denied('a server without a record cannot register during a rotation of the CA')
  return {
    membership: 'unregistered',
    record: clientKeys.newest({ ...fresh, JoinedAt, ...safeVersionOf(server, Role) }),
  }
}

/** A short-lived client agent returns without using up its join token. */
function returnAfterExpiry(
  server: EnrolledServer,
  request: NodeRequest,
  fresh: Omit<NodeRecord, 'JoinedAt'>,
): Standing | undefined {
  const { JoinedAt = 0, Signature = '' } = request.Voucher ?? {}
  const token = server.registry.token(Signature.split('.')[0]!)
  if (!token?.ExpireAfterMillis || token.Role !== request.Role) return undefined
  if (!isSameSecret(tokenVoucher(token, request, JoinedAt).Signature, Signature)) return undefined
  if (server.host.date() >= Date.parse(token.ExpiresAt))
    throw denied(`the record of this node has expired, and so has its join token, at ${token.ExpiresAt}`)
  // Gossip may have let the machine itself back in already, so a member with its name need not be another owner.
  const use = nameUse(server, request.Node)
  const holder = server.registry.node(request.Node)
  const isTaken =
    use.isServer || hasUnenrolledOwner(server, request.Node) || (holder !== undefined && !isRemoved(holder))
  if (isTaken && nameRefusal({ ...token, Node: '' }, request.Node, use) !== undefined)
    throw denied('the record of this node has expired, and another machine has taken its name')
  const record = { ...fresh, JoinedAt, TokenID: token.ID, ExpireAfterMillis: token.ExpireAfterMillis }
  return { membership: 'unregistered', record }
}

/** Whether the name belongs to an agent that was set up by hand, or to a node without an agent. */
function hasUnenrolledOwner({ raft, pools }: EnrolledServer, name: string): boolean {
  return raft.store.read((txn) => {
    const node = txn.get('nodes', nodeKey(name))
    if (node === undefined) return false
    const member = pools.lan.serf.member(node.Node)
    if (member !== undefined && member.status !== 'left') return versionOf(member) === undefined
    return txn.get('checks', checkKey(name, SERF_HEALTH)) === undefined
  })
}

/** A node sends its earlier keys too, so it also matches a record from before a restore or a lost reply. */
export function hasCurrentKey({ enrollment }: EnrolledServer, request: NodeRequest, record: NodeRecord): boolean {
  const { Role, KeyHash, SafeVersion = 0 } = record
  // The primary may not have known of this server when it shut out the unconfirmed ones.
  if (Role === 'server' && SafeVersion < (enrollment.own.ledger.SafeVersion ?? 0)) return false
  const keys = (request.Keys ?? []).slice(0, NODE_KEYS_MAX)
  if (!KeyHash || keys.some((key) => hashOf(key) === KeyHash)) return true
  // A server that has recovered its cluster from an older backup has no secret to keep from itself.
  const { Claim, Keys = [] } = enrollment.own.current
  const isSelf = isSameSecret(request.Credential, Claim.Credential) && isSameSecret(keys[0] ?? '', Keys[0] ?? '')
  return isSelf && KeyHash !== UNCONFIRMED
}

/** For the record of a node that is admitted or confirmed now. */
export function safeVersionOf({ enrollment }: EnrolledServer, role: NodeRole): Pick<NodeRecord, 'SafeVersion'> {
  const { SafeVersion } = enrollment.own.ledger
  return role === 'server' && SafeVersion ? { SafeVersion } : {}
}

/** @returns the record itself if it has the caller's newest key */
export function withNewestKey(record: NodeRecord, { Keys }: NodeRequest): NodeRecord {
  const KeyHash = Keys?.[0] && hashOf(Keys[0])
  if (!KeyHash || KeyHash === record.KeyHash) return record
  return { ...record, KeyHash, KeyChanges: (record.KeyChanges ?? 0) + 1 }
}

export function nameUse(server: EnrolledServer, name: string, datacenter = server.config.datacenter): NameUse {
  const { config, host, raft, pools, registry } = server
  const record = registry.node(name, datacenter)
  const enrolled = record?.RemovedAt === undefined ? record : undefined
  if (datacenter !== config.datacenter) {
    const { status = 'left' } = pools.wan?.serf.member(`${record?.Node ?? name}.${datacenter}`) ?? {}
    // The WAN takes minutes to notice that a server was stopped to adopt enrollment.
    const isRunning = enrolled !== undefined && status === 'alive'
    return { isRunning, isKnown: enrolled !== undefined || status !== 'left', isServer: true }
  }
  const inCatalog = raft.store.read((txn) => txn.get('nodes', nodeKey(name)))
  // Gossip is case-sensitive, while the catalog and DNS are not.
  const members = [name, inCatalog?.Node, record?.Node].flatMap((each) => pools.lan.serf.member(each ?? '') ?? [])
  const present = members.filter(({ status }) => status !== 'left')
  // A member that left before the join is the name's former owner.
  const joinedAt = host.now() - (host.date() - (record?.JoinedAt ?? 0))
  const hasLeft = present.length === 0 && members.some(({ goneSince = joinedAt }) => goneSince > joinedAt)
  return {
    isRunning: members.some(isAlive),
    isKnown: present.length > 0 || inCatalog !== undefined || enrolled !== undefined,
    isServer: present.some(({ tags }) => tags.role === 'consul') || enrolled?.Role === 'server',
    releasedTo: hasLeft && enrolled?.ExpireAfterMillis ? enrolled.TokenID : undefined,
  }
}
