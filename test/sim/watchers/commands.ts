/**
 * Random commands of every type. Besides the generators of the comparison with Consul, there are denser ones for the
 * rows that reads join: few names, so that instances are renamed, checks move, and gateways match.
 */

import { stopCommand } from '../../../src/core/methods/catalog/drain.ts'
import { storedDrains } from '../../../src/core/store/catalog/drain-records.ts'
import type { ReadTxn } from '../../../src/core/store/engine/rows.ts'
import { gatesCommand } from '../../../src/core/store/feature-gates.ts'
import { ROOTS_INDEX_KEY } from '../../../src/core/store/mesh/connect-ca.ts'
import { declareCommand, removeCommand } from '../../../src/core/store/sites/declarations.ts'
import { rowPrefix } from '../../../src/core/store/sites/failover.ts'
import { NO_PROXY, type NodeService } from '../../../src/model/catalog/catalog.ts'
import { BACKUP_RECORD_KEY } from '../../../src/model/cluster/backup.ts'
import { FAILOVER_TARGETS, GATEWAY_VIRTUAL_IPS, VIRTUAL_IPS } from '../../../src/model/cluster/system-metadata.ts'
import type { Command, CommandType } from '../../../src/model/command.ts'
import { completeEntry } from '../../../src/model/config-entries/config-entry.ts'
import { type KVHistoryCommand, NO_HISTORY_COMMAND, type RestoreOp } from '../../../src/model/kv/history.ts'
import { DEFAULT_RANGES, RANGES_KEY } from '../../../src/model/mesh/virtual-ranges.ts'
import { aclCommand } from '../../interop/log/acl.ts'
import { coordinates, deregister, register } from '../../interop/log/catalog.ts'
import { configEntry } from '../../interop/log/config-entries.ts'
import { type CommandGenerator, SECRETS } from '../../interop/log/fixture.ts'
import { keyCommand, query, reap, session, txn } from '../../interop/log/kv.ts'
import * as mesh from '../../interop/log/mesh.ts'
import { peerings, resources } from '../../interop/log/peering.ts'
import { aCheck, anEntry, aRegistration, aService } from '../../support/cluster.ts'

export type Maker = (gen: CommandGenerator, state: ReadTxn) => Command

export const KEYS = ['a', 'a/b', 'a/b/c', 'a/b/d', 'a/e', 'b/', 'b/é']
export const PREFIXES = ['', 'a', 'a/', 'a/b', 'a/b/', 'b/']
export const MESH_SERVICES = ['web', 'web', 'api', 'Web']

function instance(gen: CommandGenerator): NodeService {
  const proxy = {
    ...NO_PROXY,
    DestinationServiceName: gen.one(MESH_SERVICES),
    Mode: gen.mostly('', ['transparent'] as const, 0.5),
  }
  const fields = gen.one<Partial<NodeService>>([
    { Service: gen.one(MESH_SERVICES) },
    { Service: gen.one(MESH_SERVICES) },
    { Service: gen.one(MESH_SERVICES), Connect: { Native: true, SidecarService: null } },
    { Service: gen.one(['proxy', 'web-sidecar-proxy']), Kind: 'connect-proxy', Proxy: proxy },
    { Service: 'gw', Kind: 'terminating-gateway' },
    { Service: 'edge', Kind: 'ingress-gateway' },
    { Service: gen.one(['mesh', 'gw']), Kind: 'mesh-gateway' },
  ])
  return aService({ ID: gen.one(['a', 'b', 'c']), Port: gen.one([1, 2]), Tags: gen.some(['a', 'b']), ...fields })
}

function catalogChange(gen: CommandGenerator): Command {
  const where = { Node: gen.mostly('n1', ['n2', 'n2', 'N1', 'x'], 0.5), ...gen.newerFields({ PeerName: 'west' }, 0.15) }
  const node = aRegistration({ ...where, NodeMeta: { rack: gen.one(['a', 'b']) }, SkipNodeUpdate: gen.chance(0.7) })
  const [ServiceID, CheckID] = [gen.one(['a', 'b', 'c', '']), gen.one(['x', 'y'])]
  const Check = aCheck({ Node: where.Node, CheckID, ServiceID, Status: gen.one(['passing', 'critical']) })
  if (gen.chance(0.2)) return { type: 'Deregister', body: { ...where, ...gen.one([{ ServiceID }, { CheckID }, {}]) } }
  const part = gen.mostly({ Service: instance(gen) } as object, [{ Check }, { Check }, { SkipNodeUpdate: false }], 0.5)
  return { type: 'Register', body: { ...node, ...part } }
}

function drainChange(gen: CommandGenerator, state: ReadTxn): Command {
  const stored = [...storedDrains(state)]
  if (stored.length > 0 && gen.chance(0.4)) return stopCommand(state, 'dc1', [gen.one(stored)])
  const instance = { ServiceName: gen.one(MESH_SERVICES), ServiceID: gen.one(['a', 'b', 'c']) }
  const target = { Node: gen.one(['n1', 'n2']), ...gen.mostly(instance, [{ ServiceName: '', ServiceID: '' }]) }
  const ID = `00000000-0000-4000-8000-${String(state.tableIndex('system-metadata')).padStart(12, '0')}`
  const drain = { ...target, ID, Reason: 'test', Author: gen.one(['a', 'b']), AccessorID: '', StartedAt: 1, EndsAt: 0 }
  return { type: 'Txn', body: { Ops: null, Drains: { Start: [drain], Force: gen.chance(0.7), Stop: [] } } }
}

function meshEntry(gen: CommandGenerator): Command {
  const [Name, other, any] = [gen.one(MESH_SERVICES), gen.one(MESH_SERVICES), gen.mostly('*', MESH_SERVICES, 0.5)]
  const Protocol = gen.one(['tcp', 'http', 'http'])
  const Destination = gen.maybe(() => ({ Addresses: ['example.com'], Port: 443 }))
  const entries: Parameters<typeof completeEntry>[0][] = [
    { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: Protocol } },
    { Kind: 'service-defaults', Name, Protocol, Destination },
    { Kind: 'service-resolver', Name, Redirect: { Service: other } },
    { Kind: 'terminating-gateway', Name: 'gw', Services: [{ Name: any }] },
    { Kind: 'ingress-gateway', Name: 'edge', Listeners: [{ Port: 1, Protocol, Services: [{ Name: any }] }] },
    { Kind: 'exported-services', Name: 'default', Services: [{ Name: any, Consumers: [{ Peer: 'west' }] }] },
  ]
  const Sources = [{ Name: other, Action: gen.one(['allow', 'deny']) }]
  if (gen.migrated) entries.push({ Kind: 'service-intentions', Name: any, Sources })
  const Op = gen.mostly('upsert', ['delete'] as const)
  return { type: 'ConfigEntry', body: { Op, Entry: completeEntry(gen.one(entries)) } }
}

function treeChange(gen: CommandGenerator): Command {
  const Op = gen.mostly('set', ['delete', 'delete-tree'] as const, 0.65)
  const DirEnt = anEntry({ Key: gen.one(Op === 'delete-tree' ? PREFIXES : KEYS), Value: Uint8Array.of(gen.int(4)) })
  return { type: 'KVS', body: { Op, DirEnt } }
}

function historyCommand(gen: CommandGenerator): Command {
  const rule = (Prefix: string) => ({
    Prefix,
    Versions: gen.one([0, 0, 1, 3]),
    AgeMs: gen.one([0, 10_000]),
    Bytes: gen.one([500, 1 << 20]),
  })
  const fields = gen.one<Partial<KVHistoryCommand>>([
    { Op: 'rules', Rules: gen.some(['', 'a/'], 0.8).map(rule) },
    { Op: 'purge', Key: gen.one(KEYS), Recurse: gen.chance(0.5) },
    { Op: 'compact' },
  ])
  return { type: 'KVHistory', body: { ...NO_HISTORY_COMMAND, ...fields } }
}

function keyRestore(gen: CommandGenerator, state: ReadTxn): Command {
  const ops = gen.some(KEYS).map((Key): RestoreOp => {
    const { ModifyIndex = 0 } = [...state.prefix('kvs', '')].find((entry) => entry.Key === Key) ?? {}
    return { Verb: gen.one(['cas', 'delete-cas']), DirEnt: anEntry({ Key, ModifyIndex }) }
  })
  const Runs = [{ bytes: new Uint8Array(), ops: () => ops }]
  return { type: 'KVRestore', body: { Prefix: '', Count: ops.length, Runs } }
}

function legacyAcl(gen: CommandGenerator): Command {
  const ACL = { ID: gen.one(SECRETS), Name: 'old', Type: 'client', Rules: '', CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'ACL', body: { Op: gen.one(['set', 'delete'] as const), ACL } }
}

function intention(gen: CommandGenerator): Command {
  if (gen.migrated) return mesh.intentionMutation(gen)
  return gen.chance(0.1) ? mesh.MIGRATION : mesh.intentionRow(gen)
}

function federationState(gen: CommandGenerator, state: ReadTxn): Command {
  const command = mesh.federation(gen)
  const [Node] = state.prefix('nodes', '')
  if (command.type === 'FederationState' && command.body.State && Node !== undefined) {
    command.body.State.MeshGateways = [{ Node, Service: instance(gen), Checks: [] }]
  }
  return command
}

/** Passes the check-and-set of the roots. */
function caChange(gen: CommandGenerator, state: ReadTxn): Command {
  const command = mesh.caCommand(gen)
  if (command.type === 'ConnectCA') command.body.Index = state.tableIndex(ROOTS_INDEX_KEY)
  return command
}

const featureGate: Maker = (gen) =>
  gatesCommand({ 'api-gateway-upstream-routing': { Enabled: gen.chance(0.5), Source: 'operator' } })

function systemMetadata(gen: CommandGenerator): Command {
  if (gen.chance(0.1))
    return mesh.metadata(RANGES_KEY, JSON.stringify({ ...DEFAULT_RANGES, v6: `fd00:${gen.index % 10}::/64` }))
  return gen.chance(0.5) ? mesh.randomMetadata(gen) : mesh.metadata(BACKUP_RECORD_KEY, String(gen.index))
}

/** What an operator and a leader write for the failover of `web`, in any order. */
function failover(gen: CommandGenerator): Command {
  const declared = { Service: 'web', Datacenters: ['dc3', 'dc2'], Nearest: false, Tags: gen.some(['a']) }
  if (gen.chance(0.25)) return declareCommand('dc1', 'failover', 'web', { ...declared, ID: 'id', Secret: 'secret' })
  if (gen.chance(0.1)) return removeCommand('dc1', 'failover', 'web')
  const Node = gen.one(['n1', 'n2'])
  const remote = {
    Node: { Node },
    Service: aService({ Service: 'web', Tags: gen.some(['a']) }),
    Checks: [aCheck({ Node, Status: gen.one(['passing', 'warning']) })],
  }
  const [Key, value] = gen.chance(0.4)
    ? [FAILOVER_TARGETS, gen.some(['dc2', 'dc3'], 0.7)]
    : [rowPrefix('web', gen.one(['dc2', 'dc3'])) + Node, remote]
  const Entry = { Key, Value: JSON.stringify(value), CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'SystemMetadata', body: { Op: gen.chance(0.25) ? 'delete' : 'upsert', Entry } }
}

/** A generator of each command type. A new type does not compile without one. */
const MAKERS: Record<CommandType, Maker> = {
  Register: register,
  Deregister: deregister,
  KVS: keyCommand,
  Session: session,
  Tombstone: reap,
  CoordinateBatchUpdate: coordinates,
  PreparedQuery: query,
  Txn: txn,
  Autopilot: mesh.autopilot,
  Intention: intention,
  ConnectCA: mesh.caCommand,
  ConnectCALeaf: mesh.caCommand,
  ConfigEntry: configEntry,
  FederationState: federationState,
  SystemMetadata: systemMetadata,
  ACL: legacyAcl,
  ACLBootstrap: aclCommand,
  ACLTokenSet: aclCommand,
  ACLTokenDelete: aclCommand,
  ACLPolicySet: aclCommand,
  ACLPolicyDelete: aclCommand,
  ACLRoleSet: aclCommand,
  ACLRoleDelete: aclCommand,
  ACLBindingRuleSet: aclCommand,
  ACLBindingRuleDelete: aclCommand,
  ACLAuthMethodSet: aclCommand,
  ACLAuthMethodDelete: aclCommand,
  PeeringWrite: peerings,
  PeeringDelete: peerings,
  PeeringTerminateByID: peerings,
  PeeringTrustBundleWrite: peerings,
  PeeringTrustBundleDelete: peerings,
  PeeringSecretsWrite: peerings,
  Resource: resources,
  ManualVirtualIPs: mesh.manualVirtualIps,
  KVHistory: historyCommand,
  KVRestore: keyRestore,
}

export const COMMAND_TYPES = Object.keys(MAKERS) as CommandType[]

/** Each run draws from one mixture, because commands on the same subject interact. */
export const MIXTURES: readonly (readonly Maker[])[] = [
  Object.values(MAKERS),
  [catalogChange, catalogChange, catalogChange, meshEntry, drainChange],
  [treeChange, treeChange, treeChange, treeChange, keyCommand, historyCommand, keyRestore, reap],
  [aclCommand, aclCommand, aclCommand, aclCommand, aclCommand, legacyAcl],
  [catalogChange, catalogChange, meshEntry, meshEntry, peerings, intention, mesh.manualVirtualIps, mesh.caCommand],
  [configEntry, configEntry, configEntry, intention, caChange, featureGate],
  [register, register, deregister, txn, catalogChange, session, query, coordinates, keyCommand],
  [register, deregister, configEntry, configEntry, meshEntry, intention, peerings, federationState, systemMetadata],
  [catalogChange, failover, failover],
]

/** The first commands of a leader, as far as they affect later ones. */
export function initialCommands(gen: CommandGenerator): Command[] {
  if (!gen.migrated) return []
  const virtualIps = [VIRTUAL_IPS, GATEWAY_VIRTUAL_IPS].map((key) => mesh.metadata(key, 'true'))
  return [mesh.CLUSTER, mesh.MIGRATION, ...virtualIps]
}
