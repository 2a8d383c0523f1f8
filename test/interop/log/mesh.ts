/** Generates random commands for intentions, the CA, system metadata, virtual IPs, federation states and autopilot. */

import { sourceOf } from '../../../src/core/store/mesh/service-intentions.ts'
import type { Command } from '../../../src/model/command.ts'
import type { CaRoot } from '../../../src/model/mesh/connect-ca.ts'
import { type Intention, NO_INTENTION } from '../../../src/model/mesh/intention.ts'
import { precedenceOf } from '../../../src/model/mesh/intention-rules.ts'
import { ZERO_TIME } from '../../../src/model/time.ts'
import { type CommandGenerator, INTENTIONS, SERVICES } from './fixture.ts'

function intention(gen: CommandGenerator): Intention {
  const at = gen.now()
  const names = [...SERVICES, '*']
  const [from, to] = [gen.int(names.length), gen.int(names.length)]
  const row: Intention = {
    ...NO_INTENTION,
    SourceName: names[from]!,
    DestinationName: names[to]!,
    // Each pair of names has its own ID.
    ID: INTENTIONS[from * names.length + to]!,
    Description: gen.mostly('', ['d']),
    SourceNS: 'default',
    DestinationNS: 'default',
    SourceType: 'consul',
    Action: gen.one(['allow', 'deny']),
    Meta: gen.map(() => ({ a: '1' }), 0.4),
    CreatedAt: at,
    UpdatedAt: at,
  }
  return { ...row, Precedence: precedenceOf(row) }
}

/** A legacy intention command, as Consul 1.8 writes it. */
export function intentionRow(gen: CommandGenerator): Command {
  const Op = gen.one(['create', 'create', 'update', 'delete'] as const)
  return { type: 'Intention', body: { Datacenter: 'dc1', Op, Intention: intention(gen) } }
}

/** An intention mutation by ID or by names, as leaders since 1.9 write it. */
export function intentionMutation(gen: CommandGenerator): Command {
  const row = intention(gen)
  const Op = gen.one(['create', 'update', 'upsert', 'upsert', 'delete', 'delete'] as const)
  const byId = Op === 'create' || Op === 'update' || (Op === 'delete' && gen.chance(0.5))
  const source = sourceOf({ ...row, ID: byId ? row.ID : '' })
  const Mutation = {
    ID: byId && Op !== 'create' ? row.ID : '',
    Destination: { Name: Op === 'create' || !byId ? row.DestinationName : '' },
    Source: { Name: byId ? '' : row.SourceName },
    Value: Op === 'delete' ? null : source,
  }
  return { type: 'Intention', body: { Datacenter: 'dc1', Op, Intention: null, Mutation } }
}

/** Completes the migration of intentions to config entries. */
export const MIGRATION: Command = {
  type: 'Intention',
  body: { Datacenter: 'dc1', Op: 'delete-all', Intention: null },
}

export function metadata(Key: string, Value: string, Op: 'upsert' | 'delete' = 'upsert'): Command {
  const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'SystemMetadata', body: { Datacenter: 'dc1', Op, Entry } }
}

export function randomMetadata(gen: CommandGenerator): Command {
  const Key = gen.one(['virtual-ips', 'virtual-ips-term-gateway', 'server-management-token', 'x'])
  return gen.chance(0.2) ? metadata(Key, '', 'delete') : metadata(Key, gen.mostly('true', ['', 'y'], 0.9))
}

export function manualVirtualIps(gen: CommandGenerator): Command {
  const Service = { ServiceName: { Name: gen.one(SERVICES) }, Peer: '' }
  const ManualIPs = gen.maybe(() => gen.some(['1.1.1.1', '2.2.2.2', '3.3.3.3']), 0.9)
  return { type: 'ManualVirtualIPs', body: { Service, IP: null, ManualIPs, CreateIndex: 0, ModifyIndex: 0 } }
}

export function federation(gen: CommandGenerator): Command {
  const Datacenter = gen.one(['dc1', 'dc2', 'DC2'])
  const State = {
    Datacenter,
    MeshGateways: gen.maybe(() => []),
    UpdatedAt: gen.now(),
    PrimaryModifyIndex: gen.mostly(0, [5]),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  return { type: 'FederationState', body: { Datacenter: 'dc1', Op: gen.one(['upsert', 'upsert', 'delete']), State } }
}

export function autopilot(gen: CommandGenerator): Command {
  const Config = {
    CleanupDeadServers: gen.chance(0.5),
    LastContactThreshold: 200e6,
    MaxTrailingLogs: 250 + gen.int(2),
    MinQuorum: 0,
    ServerStabilizationTime: 10e9,
    RedundancyZoneTag: '',
    DisableUpgradeMigration: false,
    UpgradeVersionTag: '',
    CreateIndex: 0,
    ModifyIndex: gen.casIndex('autopilot'),
  }
  gen.write('autopilot')
  return { type: 'Autopilot', body: { Datacenter: 'dc1', Config, CAS: gen.chance(0.4) } }
}

/** Sets the cluster ID, which discovery chains require. */
export const CLUSTER: Command = {
  type: 'ConnectCA',
  body: {
    Datacenter: 'dc1',
    Op: 'set-config',
    Index: 0,
    Roots: null,
    ProviderState: null,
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

function root(gen: CommandGenerator, ID: string, Active: boolean): CaRoot {
  return {
    ID,
    Name: 'Consul CA Root Cert',
    SerialNumber: 7n,
    SigningKeyID: 'aa:bb',
    ExternalTrustDomain: 'x',
    NotBefore: gen.now(),
    NotAfter: gen.now(),
    RootCert: 'pem',
    IntermediateCerts: gen.maybe(() => ['pem'], 0.3),
    SigningCert: '',
    SigningKey: '',
    Active,
    RotatedOutAt: Active ? ZERO_TIME : gen.now(),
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

export function caCommand(gen: CommandGenerator): Command {
  if (gen.chance(0.15)) return { type: 'ConnectCALeaf', body: { Datacenter: 'dc1', Op: 'increment-index' } }
  // Skip set-roots-config on Consul 1.8, which expects an index one higher after it.
  const Op = gen.level === '1.8.7' ? gen.one(CA_OPS.slice(0, 5)) : gen.one(CA_OPS)
  const setsRoots = Op === 'set-roots' || Op === 'set-roots-config'
  const names = gen.some(['r1', 'r2', 'r3'], 0.6)
  const active = gen.int(names.length + 1)
  const Config = {
    // The cluster ID may be omitted once it is set.
    ClusterID: gen.migrated ? gen.mostly('', ['c1']) : 'c0',
    Provider: 'consul',
    Config: { LeafCertTTL: '72h' },
    State: gen.maybe(() => ({ a: 'b' }), 0.3),
    ForceWithoutCrossSigning: false,
    CreateIndex: 0,
    ModifyIndex: gen.casIndex('ca-config'),
  }
  const ProviderState = {
    ID: gen.one(['p1', 'p2']),
    PrivateKey: 'k',
    RootCert: 'pem',
    IntermediateCert: gen.mostly('', ['pem']),
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  const Index = gen.casIndex('ca-roots')
  if (setsRoots) gen.write('ca-roots')
  if (Op === 'set-config') gen.write('ca-config')
  return {
    type: 'ConnectCA',
    body: {
      Datacenter: 'dc1',
      Op,
      Index,
      Roots: setsRoots ? names.map((name, n) => root(gen, name, n === active)) : null,
      Config: Op === 'set-config' || Op === 'set-roots-config' ? Config : null,
      ProviderState: Op.endsWith('provider-state') ? ProviderState : null,
    },
  }
}
