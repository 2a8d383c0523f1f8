/** Commands by chance that leaders write of themselves or for the mesh: intentions, authority, metadata, addresses, federation. */

import { sourceOf } from '../../../src/core/store/mesh/service-intentions.ts'
import type { Command } from '../../../src/model/command.ts'
import type { CaRoot } from '../../../src/model/connect-ca.ts'
import { type Intention, NO_INTENTION } from '../../../src/model/intention.ts'
import { precedenceOf } from '../../../src/model/intention-rules.ts'
import { ZERO_TIME } from '../../../src/model/time.ts'
import { INTENTIONS, SERVICES, type World } from './fixture.ts'

function intention(world: World): Intention {
  const at = world.now()
  const names = [...SERVICES, '*']
  const [from, to] = [world.int(names.length), world.int(names.length)]
  const row: Intention = {
    ...NO_INTENTION,
    SourceName: names[from]!,
    DestinationName: names[to]!,
    // No two ever have an ID in common.
    ID: INTENTIONS[from * names.length + to]!,
    Description: world.mostly('', ['d']),
    SourceNS: 'default',
    DestinationNS: 'default',
    SourceType: 'consul',
    Action: world.one(['allow', 'deny']),
    Meta: world.map(() => ({ a: '1' }), 0.4),
    CreatedAt: at,
    UpdatedAt: at,
  }
  return { ...row, Precedence: precedenceOf(row) }
}

/** As leaders of 1.8 write them. */
export function intentionRow(world: World): Command {
  const Op = world.one(['create', 'create', 'update', 'delete'] as const)
  return { type: 'Intention', body: { Datacenter: 'dc1', Op, Intention: intention(world) } }
}

/** As leaders since 1.9 write them: with an ID, or by both names. */
export function intentionMutation(world: World): Command {
  const row = intention(world)
  const Op = world.one(['create', 'update', 'upsert', 'upsert', 'delete', 'delete'] as const)
  const byId = Op === 'create' || Op === 'update' || (Op === 'delete' && world.chance(0.5))
  const source = sourceOf({ ...row, ID: byId ? row.ID : '' })
  const Mutation = {
    ID: byId && Op !== 'create' ? row.ID : '',
    Destination: { Name: Op === 'create' || !byId ? row.DestinationName : '' },
    Source: { Name: byId ? '' : row.SourceName },
    Value: Op === 'delete' ? null : source,
  }
  return { type: 'Intention', body: { Datacenter: 'dc1', Op, Intention: null, Mutation } }
}

/** All intentions are in entries from here on. */
export const MIGRATION: Command = {
  type: 'Intention',
  body: { Datacenter: 'dc1', Op: 'delete-all', Intention: null },
}

export function metadata(Key: string, Value: string, Op: 'upsert' | 'delete' = 'upsert'): Command {
  const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'SystemMetadata', body: { Datacenter: 'dc1', Op, Entry } }
}

export function randomMetadata(world: World): Command {
  const Key = world.one(['virtual-ips', 'virtual-ips-term-gateway', 'server-management-token', 'x'])
  return world.chance(0.2) ? metadata(Key, '', 'delete') : metadata(Key, world.mostly('true', ['', 'y'], 0.9))
}

export function manualAddresses(world: World): Command {
  const Service = { ServiceName: { Name: world.one(SERVICES) }, Peer: '' }
  const ManualIPs = world.maybe(() => world.some(['1.1.1.1', '2.2.2.2', '3.3.3.3']), 0.9)
  return { type: 'ManualVirtualIPs', body: { Service, IP: null, ManualIPs, CreateIndex: 0, ModifyIndex: 0 } }
}

export function federation(world: World): Command {
  const Datacenter = world.one(['dc1', 'dc2', 'DC2'])
  const State = {
    Datacenter,
    MeshGateways: world.maybe(() => []),
    UpdatedAt: world.now(),
    PrimaryModifyIndex: world.mostly(0, [5]),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  return { type: 'FederationState', body: { Datacenter: 'dc1', Op: world.one(['upsert', 'upsert', 'delete']), State } }
}

export function autopilot(world: World): Command {
  const Config = {
    CleanupDeadServers: world.chance(0.5),
    LastContactThreshold: 200e6,
    MaxTrailingLogs: 250 + world.int(2),
    MinQuorum: 0,
    ServerStabilizationTime: 10e9,
    RedundancyZoneTag: '',
    DisableUpgradeMigration: false,
    UpgradeVersionTag: '',
    CreateIndex: 0,
    ModifyIndex: world.seen('autopilot'),
  }
  world.write('autopilot')
  return { type: 'Autopilot', body: { Datacenter: 'dc1', Config, CAS: world.chance(0.4) } }
}

/** Without a name for itself, a cluster has no discovery chains. */
export const CLUSTER: Command = {
  type: 'ConnectCA',
  body: {
    ...{ Datacenter: 'dc1', Op: 'set-config', Index: 0, Roots: null, ProviderState: null },
    Config: {
      ClusterID: 'c0',
      Provider: 'consul',
      Config: null,
      State: null,
      ForceWithoutCrossSigning: false,
      CreateIndex: 0,
      ModifyIndex: 0,
    },
  },
}

function root(world: World, ID: string, Active: boolean): CaRoot {
  return {
    ID,
    Name: 'Consul CA Root Cert',
    SerialNumber: 7n,
    SigningKeyID: 'aa:bb',
    ExternalTrustDomain: 'x',
    NotBefore: world.now(),
    NotAfter: world.now(),
    RootCert: 'pem',
    IntermediateCerts: world.maybe(() => ['pem'], 0.3),
    SigningCert: '',
    SigningKey: '',
    Active,
    RotatedOutAt: Active ? ZERO_TIME : world.now(),
    PrivateKeyType: 'ec',
    PrivateKeyBits: 256,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

const CA_OPS = [
  ...(['set-roots', 'set-config', 'set-provider-state', 'delete-provider-state', 'increment-provider-serial'] as const),
  ...(['set-roots', 'set-roots-config'] as const),
]

export function authority(world: World): Command {
  if (world.chance(0.15)) return { type: 'ConnectCALeaf', body: { Datacenter: 'dc1', Op: 'increment-index' } }
  // Servers of 1.8 count one more where both are written.
  const Op = world.level === '1.8.7' ? world.one(CA_OPS.slice(0, 5)) : world.one(CA_OPS)
  const setsRoots = Op === 'set-roots' || Op === 'set-roots-config'
  const names = world.some(['r1', 'r2', 'r3'], 0.6)
  const active = world.int(names.length + 1)
  const Config = {
    // It may be left out once it is known.
    ClusterID: world.migrated ? world.mostly('', ['c1']) : 'c0',
    Provider: 'consul',
    Config: { LeafCertTTL: '72h' },
    State: world.maybe(() => ({ a: 'b' }), 0.3),
    ForceWithoutCrossSigning: false,
    CreateIndex: 0,
    ModifyIndex: world.seen('ca-config'),
  }
  const ProviderState = {
    ID: world.one(['p1', 'p2']),
    PrivateKey: 'k',
    RootCert: 'pem',
    IntermediateCert: world.mostly('', ['pem']),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  const Index = world.seen('ca-roots')
  if (setsRoots) world.write('ca-roots')
  if (Op === 'set-config') world.write('ca-config')
  return {
    type: 'ConnectCA',
    body: {
      Datacenter: 'dc1',
      Op,
      Index,
      Roots: setsRoots ? names.map((name, n) => root(world, name, n === active)) : null,
      Config: Op === 'set-config' || Op === 'set-roots-config' ? Config : null,
      ProviderState: Op.endsWith('provider-state') ? ProviderState : null,
    },
  }
}
