/**
 * Reconciles gossip members with the catalog, on the leader. Live members are registered with a passing serfHealth
 * check, failed ones get a critical check, and those that left or were reaped are deregistered. Servers are also
 * registered as instances of the `consul` service. Nothing is proposed if the catalog is up to date.
 *
 * nodes.ts decides when. Raft membership is in autopilot.ts. Source: Consul's agent/consul/leader.go, `reconcileMember`.
 */

import { pushAll } from '../../base/data/lists.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { NO_SERVICE, type Node, type NodeService, type RegisterRequest } from '../../model/catalog/catalog.ts'
import { type HealthCheck, NO_CHECK, SERF_HEALTH } from '../../model/catalog/health.ts'
import { originOf } from '../../model/catalog/origin.ts'
import type { Command, Result } from '../../model/command.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import { deepEqual, matchesRegistration } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, nodeKey, serviceKey } from '../store/engine/tables.ts'

const CONSUL_SERVICE = 'consul'
const SERF_HEALTH_NAME = 'Serf Health Status'
const ALIVE_OUTPUT = 'Agent alive and reachable'
const FAILED_OUTPUT = 'Agent not live or unreachable'
const REPLACED_OUTPUT = 'Agent replaced by another of its name'
const RENAMED_OUTPUT = 'Agent renamed'
const UNSEEN_OUTPUT = 'Agent registered, but not yet seen in gossip'
const SEGMENT_META = 'consul-network-segment'

export interface GossipMember {
  name: string
  /** IP address as text. */
  addr: string
  /** 'reap' means that gossip has removed it, long after it failed or left. */
  status: 'none' | 'alive' | 'leaving' | 'left' | 'failed' | 'reap'
  tags: Readonly<Record<string, string>>
  protocolMin: number
  protocolMax: number
  protocolCur: number
}

type NodeIdentity = Pick<GossipMember, 'name' | 'addr' | 'tags'>

/** The server doing the reconciliation. */
export interface ReconcileSelf {
  nodeName: string
  datacenter: string
}

export interface Reconciliation {
  /** The command to propose, if any. */
  command: Command | undefined
  /** The log record, with Consul's message. */
  level: 'info' | 'warn'
  message: string
  fields: { member: string; reason?: string }
}

/**
 * Reconciles one catalog node. Member names are case-sensitive in gossip but not in the catalog, so several members can
 * map to one node. One of them determines the node's state: a live member is preferred, and then the one whose name
 * matches the node's exactly.
 * @param members all members with this name, ignoring letter case, whether alive or not
 * @param joined the name of a member that has just joined. If that member has the node's ID, the node's agent has
 *   restarted with its name in another letter case, and takes precedence even while the old name is listed as alive.
 */
export function reconcileNode(
  txn: ReadTxn,
  name: string,
  members: readonly GossipMember[],
  self: ReconcileSelf,
  joined?: string,
): Reconciliation | undefined {
  const node = txn.get('nodes', nodeKey(name))
  const preferences: ((member: GossipMember) => boolean)[] = [
    (member) => belongsInCatalog(member, self),
    (member) => member.status === 'alive',
    (member) => member.name === joined && member.tags.id === node?.ID,
    (member) => member.name === node?.Node,
  ]
  const [owner] = preferences.reduce((rest, prefer) => (rest.some(prefer) ? rest.filter(prefer) : rest), members)
  return owner === undefined ? reapMember(txn, name, self) : reconcileMember(txn, owner, self)
}

function belongsInCatalog(member: GossipMember, self: ReconcileSelf): boolean {
  return member.tags.dc === self.datacenter && (member.tags.role === 'node' || serverTags(member)?.segment === '')
}

/** @returns undefined if there is nothing to do or log */
export function reconcileMember(txn: ReadTxn, member: GossipMember, self: ReconcileSelf): Reconciliation | undefined {
  if (!belongsInCatalog(member, self)) return logOnly('warn', 'skipping reconcile of node', member.name)
  switch (member.status) {
    case 'alive':
      return alive(txn, member, serverTags(member), self)
    case 'failed':
      return failed(txn, member, self)
    case 'left':
      return deregister(txn, member.name, 'left', self)
    case 'reap':
      return deregister(txn, member.name, 'reaped', self)
    case 'none':
    case 'leaving':
      return undefined
  }
}

const UNITS_PER_NODE = 2

/**
 * Returns the nodes that have a serfHealth check but are no longer gossip members. Externally registered nodes have no
 * such check.
 * @param isKnown whether a member in any state has the name, ignoring case
 */
export function* unknownMembers(txn: ReadTxn, isKnown: (name: string) => boolean): Slices<string[]> {
  const slice = new SliceCounter()
  const names: string[] = []
  for (const { Node } of txn.prefix('nodes', '')) {
    const check = isKnown(Node) ? undefined : txn.get('checks', checkKey(Node, SERF_HEALTH))
    if (check !== undefined) names.push(check.Node)
    if (slice.full(UNITS_PER_NODE)) yield
  }
  return names
}

/** What the time that gossip has not known a node calls for. */
export type Verdict = 'wait' | 'failed' | 'reap'

/**
 * Whether a registration has the form of an agent's sync of one of its services or checks. Every agent, also Consul's,
 * sends its node ID and built-in metadata with it, and yet asks to leave the node alone. A script may do the same, so
 * only the sender (model/catalog/sender.ts) shows that a node has an agent.
 */
export function isAgentSync({ ID, NodeMeta, SkipNodeUpdate, PeerName }: RegisterRequest): boolean {
  return Boolean(SkipNodeUpdate && ID) && !PeerName && NodeMeta?.[SEGMENT_META] !== undefined
}

/** Whether no leader has seen the agent of this node in gossip, or found it failed. */
export function isUnseen(txn: ReadTxn, name: string): boolean {
  const check = txn.get('checks', checkKey(name, SERF_HEALTH))
  return check === undefined || check.Output === UNSEEN_OUTPUT
}

export function isSeenAlive(txn: ReadTxn, name: string): boolean {
  const check = txn.get('checks', checkKey(name, SERF_HEALTH))
  return check?.Status === 'passing' && check.Output !== UNSEEN_OUTPUT
}

export function hasSerfHealth(txn: ReadTxn, name: string): boolean {
  return txn.get('checks', checkKey(name, SERF_HEALTH)) !== undefined
}

/**
 * Whether a registration is the leader's, and writes nothing but the serfHealth check of an existing node. That of an
 * RPC has all its checks in `Checks`.
 */
export function onlySetsSerfHealth(txn: ReadTxn, body: RegisterRequest): boolean {
  const { Node, Service, Check, Checks } = body
  if (!body.SkipNodeUpdate || body.PeerName || Checks?.length || Check?.CheckID !== SERF_HEALTH) return false
  if (txn.get('nodes', nodeKey(Node)) === undefined) return false
  if (!Service) return true
  const stored = txn.get('services', serviceKey(Node, Service.ID))
  return stored !== undefined && matchesRegistration(stored.Service, Service)
}

/**
 * Reconciles an agent's node that gossip does not know. One without a serfHealth check gets it, so that every later
 * leader knows that the node has an agent.
 * @param isPeer whether a node ID is in the Raft configuration
 */
export function reconcileUnknown(
  txn: ReadTxn,
  name: string,
  verdict: Verdict,
  isPeer: (id: string) => boolean,
  self: ReconcileSelf,
): Reconciliation | undefined {
  const node = txn.get('nodes', nodeKey(name))
  if (node === undefined) return undefined
  // Clients find the servers by this service, so those that a restore has replaced go at once.
  const isFormerServer = txn.get('services', serviceKey(name, CONSUL_SERVICE)) !== undefined && !isPeer(node.ID)
  if (verdict === 'reap' || isFormerServer) return reapMember(txn, name, self)
  const identity = { name: node.Node, addr: node.Address, tags: { id: node.ID } }
  if (verdict === 'failed') return failed(txn, identity, self)
  if (hasSerfHealth(txn, name)) return undefined
  const Check = serfCheck(node.Node, 'passing', UNSEEN_OUTPUT)
  return {
    ...logOnly('info', 'agent has synced before joining, waiting for its gossip', node.Node),
    command: { type: 'Register', body: { ...registration(identity, self), Check, SkipNodeUpdate: true } },
  }
}

/** @param name a node that is no longer a gossip member */
export function reapMember(txn: ReadTxn, name: string, self: ReconcileSelf): Reconciliation | undefined {
  return deregister(txn, name, 'reaped', self)
}

function alive(
  txn: ReadTxn,
  member: GossipMember,
  server: ServerTags | undefined,
  self: ReconcileSelf,
): Reconciliation | undefined {
  const node = txn.get('nodes', nodeKey(member.name))
  const service = server === undefined ? null : consulService(member, server)
  const current = node?.Node === member.name && node.Address === member.addr && !hasDifferentId(node, member)
  if (current && hasService(txn, member, service) && isSeenAlive(txn, member.name)) return undefined
  const check = serfCheck(member.name, 'passing', ALIVE_OUTPUT)
  const joined = logOnly('info', 'member joined, marking health alive', member.name)
  if (node === undefined || current) {
    // Do not overwrite the node: its agent registers it with addresses and metadata, and may do so after this read.
    const body = { ...registration(member, self), Service: service, Check: check, SkipNodeUpdate: true }
    return { ...joined, command: { type: 'Register', body } }
  }
  const isReplaced = isOtherMachine(txn, node, member)
  const Ops = isReplaced ? replaceNodeOps(node, member) : updateNodeOps(node, member)
  if (service !== null) Ops.push({ ...NO_TXN_OP, Service: { Verb: 'set', Node: member.name, Service: service } })
  const body = { Datacenter: self.datacenter, Token: '', Ops: [...Ops, setCheck(check)] }
  return { ...joined, command: { type: 'Txn', body, ...(isReplaced && { origin: originOf('node-reaped') }) } }
}

/** An agent that has only lost its data directory restarts at its address, while its instances keep running. */
function isOtherMachine(txn: ReadTxn, node: Node, member: GossipMember): boolean {
  return hasDifferentId(node, member) && (node.Address !== member.addr || serfStatus(txn, member) === 'critical')
}

/** The instances of the name's former owner would otherwise pass again until the new agent's first sync. */
function replaceNodeOps(node: Node, member: GossipMember): TxnOp[] {
  return [writeNode('delete-cas', node), writeNode('set', updatedNode(node, member))]
}

function updatedNode(node: Node, member: GossipMember): Node {
  return { ...movedTo(node, member.addr), Node: member.name, ID: member.tags.id || node.ID }
}

/**
 * Whether the member has a different ID than the catalog node of the same name. This happens if the agent restarted
 * without its data directory before gossip saw it fail. The agent cannot register until the node's ID is updated.
 */
function hasDifferentId(node: Node, member: GossipMember): boolean {
  const id = member.tags.id ?? ''
  return id !== '' && node.ID !== '' && id !== node.ID
}

/**
 * Returns the operations that update a node's address, ID and spelling. They fail together if the node was modified
 * since it was read.
 */
function updateNodeOps(node: Node, member: GossipMember): TxnOp[] {
  const updated = updatedNode(node, member)
  // The catalog lets a new node ID take over a name only while the old node's serfHealth check is critical.
  const ops = hasDifferentId(node, member) ? [setCheck(serfCheck(member.name, 'critical', REPLACED_OUTPUT))] : []
  if (node.Node === member.name) ops.push(writeNode('cas', updated))
  else pushAll(ops, renameCaseOps(updated))
  return ops
}

/** DNS prefers the tagged addresses, so those that repeat the old address must not wait for the agent's next sync. */
function movedTo(node: Node, Address: string): Node {
  if (!node.TaggedAddresses) return { ...node, Address }
  const changesFamily = Address.includes(':') !== node.Address.includes(':')
  const tagged = Object.entries(node.TaggedAddresses).flatMap(([tag, value]): [string, string][] => {
    if (value !== node.Address) return [[tag, value]]
    return changesFamily && tag.includes('_ipv') ? [] : [[tag, Address]]
  })
  return { ...node, Address, TaggedAddresses: Object.fromEntries(tagged) }
}

/**
 * Changes the letter case of a node's name. The state store of every version ignores a write that changes nothing else,
 * so the node first gets an empty address and its serfHealth check a different output. Both are overwritten in the same
 * transaction. Services, checks and sessions stay.
 */
function renameCaseOps(node: Node): TxnOp[] {
  return [
    writeNode('cas', { ...node, Address: '' }),
    writeNode('set', node),
    setCheck(serfCheck(node.Node, 'passing', RENAMED_OUTPUT)),
  ]
}

function writeNode(Verb: 'cas' | 'set' | 'delete-cas', Node: Node): TxnOp {
  return { ...NO_TXN_OP, Node: { Verb, Node } }
}

function setCheck(check: HealthCheck): TxnOp {
  return { ...NO_TXN_OP, Check: { Verb: 'set', Check: check } }
}

/** Whether a command lost a CAS race, so that the member must be reconciled again. */
export function lostCasRace(result: Result): boolean {
  return result.kind === 'txn' && result.response.Errors !== null
}

function failed(txn: ReadTxn, member: NodeIdentity, self: ReconcileSelf): Reconciliation | undefined {
  const node = txn.get('nodes', nodeKey(member.name))
  if (node === undefined) {
    return logOnly('info', 'ignoring failed event for member because it does not exist in the catalog', member.name)
  }
  if (node.Address === member.addr && serfStatus(txn, member) === 'critical') return undefined
  const body: RegisterRequest = {
    ...registration(member, self),
    Check: serfCheck(member.name, 'critical', FAILED_OUTPUT),
    SkipNodeUpdate: true,
  }
  return {
    ...logOnly('info', 'member failed, marking health critical', member.name),
    command: { type: 'Register', body },
  }
}

function deregister(
  txn: ReadTxn,
  name: string,
  reason: 'left' | 'reaped',
  self: ReconcileSelf,
): Reconciliation | undefined {
  if (name === self.nodeName) {
    return logOnly('warn', 'deregistering self should be done by follower', name)
  }
  if (txn.get('nodes', nodeKey(name)) === undefined) return undefined
  const body = { Datacenter: self.datacenter, Node: name, ServiceID: '', CheckID: '', Token: '' }
  const fields = { member: name, reason }
  // Gossip also lists a failed member as left once autopilot or an operator has removed it.
  const hasFailed = txn.get('checks', checkKey(name, SERF_HEALTH))?.Status === 'critical'
  const command: Command = { type: 'Deregister', body, origin: originOf(hasFailed ? 'node-reaped' : `node-${reason}`) }
  return { command, level: 'info', message: 'deregistering member', fields }
}

function logOnly(level: 'info' | 'warn', message: string, member: string): Reconciliation {
  return { command: undefined, level, message, fields: { member } }
}

function registration(member: NodeIdentity, self: ReconcileSelf): RegisterRequest {
  return {
    Datacenter: self.datacenter,
    ID: member.tags.id ?? '',
    Node: member.name,
    Address: member.addr,
    TaggedAddresses: null,
    NodeMeta: null,
    Service: null,
    Check: null,
    Checks: null,
    SkipNodeUpdate: false,
    Token: '',
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

function serfStatus(txn: ReadTxn, member: NodeIdentity): string | undefined {
  return txn.get('checks', checkKey(member.name, SERF_HEALTH))?.Status
}

/**
 * Whether the server's `consul` service is registered and up to date. Compares only the metadata, so a server that
 * returns with another version or protocol is registered again.
 */
function hasService(txn: ReadTxn, member: GossipMember, service: NodeService | null): boolean {
  if (service === null) return true
  const row = txn.get('services', serviceKey(member.name, service.ID))
  return row !== undefined && deepEqual(row.Service.Meta, service.Meta)
}

function serfCheck(node: string, status: string, output: string): HealthCheck {
  return { ...NO_CHECK, Node: node, CheckID: SERF_HEALTH, Name: SERF_HEALTH_NAME, Status: status, Output: output }
}

function consulService(member: GossipMember, server: ServerTags): NodeService {
  return {
    ...NO_SERVICE,
    ID: CONSUL_SERVICE,
    Service: CONSUL_SERVICE,
    Meta: {
      non_voter: String(member.tags.non_voter === 'true'),
      read_replica: String(member.tags.read_replica === '1'),
      raft_version: String(server.raftVersion),
      serf_protocol_current: String(member.protocolCur),
      serf_protocol_min: String(member.protocolMin),
      serf_protocol_max: String(member.protocolMax),
      version: server.build,
      ...server.grpc,
    },
    Port: server.port,
    Weights: { Passing: 1, Warning: 1 },
  }
}

interface ServerTags {
  port: number
  raftVersion: number
  build: string
  segment: string
  /** The gRPC ports that are enabled. Dataplanes discover servers by these. */
  grpc: Record<string, string>
}

const INTEGER = /^[+-]?\d+$/
const BUILD = /(?<!\d)\d+\.\d+\.\d+/
const GRPC_TAGS = ['grpc_port', 'grpc_tls_port'] as const

/** Parses a server's tags. Returns undefined for other members and for invalid tags. */
function serverTags(member: GossipMember): ServerTags | undefined {
  const { tags } = member
  const build = BUILD.exec(tags.build ?? '')?.[0]
  if (tags.role !== 'consul' || build === undefined) return undefined
  const numbers = [tags.port ?? '', tags.vsn ?? '', tags.raft_vsn ?? '0', tags.expect ?? '0', tags.wan_join_port ?? '0']
  if (!numbers.every((text) => INTEGER.test(text))) return undefined
  const grpc = Object.fromEntries(GRPC_TAGS.flatMap((tag) => (Number(tags[tag]) > 0 ? [[tag, tags[tag]!]] : [])))
  return {
    port: Number(tags.port),
    raftVersion: Number(tags.raft_vsn ?? '0'),
    build,
    segment: tags.segment ?? '',
    grpc,
  }
}
