/** Commands by chance for configuration entries of every kind, as a leader writes them: sound by themselves, linked at random. */
import type { Command } from '../../../src/model/command.ts'
import {
  CONFIG_KINDS,
  type ConfigEntry,
  type ConfigKind,
  completeEntry,
  ENTRY_FIELDS,
  type EntryOf,
  FIRST_KINDS,
} from '../../../src/model/config-entries/config-entry.ts'
import { withHash } from '../../../src/model/config-entries/content-hash.ts'
import { entryFault, normalizedEntry } from '../../../src/model/config-entries/rules.ts'
import { type DeepPartial, type Field, withDefaults } from '../../../src/model/fields.ts'
import { GATEWAYS, SERVICES, type World } from './fixture.ts'

const PROTOCOLS = ['http', 'http', 'tcp', 'grpc', '']
const PROVIDERS = ['okta', 'own']
const SUBSETS = ['v1', 'v2']
const CERTIFICATES = ['cert', 'cert2']
const ROUTES = ['r1', 'r2']

type Part<K extends ConfigKind> = DeepPartial<Omit<EntryOf<K>, 'Kind'>>

const subset = (world: World) => world.mostly('', SUBSETS, 0.7)

function failover(world: World): DeepPartial<NonNullable<EntryOf<'service-resolver'>['Failover']>[string]> {
  if (world.chance(0.5)) return { Service: world.one(SERVICES), ServiceSubset: subset(world) }
  if (world.chance(0.5)) return { Datacenters: ['dc2'] }
  return { Targets: [{ Service: world.one(SERVICES) }, { Datacenter: 'dc2' }] }
}

function jwt(world: World) {
  return world.maybe(() => ({ Providers: [{ Name: world.one(PROVIDERS) }] }), 0.15)
}

/** What a peer of ours sees. */
const consumers = (world: World) => world.maybe(() => [{ Peer: 'east' }], 0.8) ?? [{ Partition: 'default' }]

const MAKERS: { [K in ConfigKind]: (world: World) => Part<K> } = {
  'service-defaults': (world) => ({
    Name: world.one(SERVICES),
    Protocol: world.one(PROTOCOLS),
    ExternalSNI: world.mostly('', ['x.example'], 0.9),
    MutualTLSMode: world.mostly('', ['strict', 'permissive']),
    Destination: world.maybe(() => ({ Addresses: ['a.example'], Port: 443 }), 0.15),
    MeshGateway: { Mode: world.mostly('', ['local']) },
    UpstreamConfig: world.maybe(
      () => ({ Overrides: [{ Name: world.one(SERVICES), Protocol: 'tcp' }], Defaults: { ConnectTimeoutMs: 5 } }),
      0.15,
    ),
  }),
  'proxy-defaults': (world) => ({
    Name: 'global',
    // Servers of 1.8 judge a protocol as soon as it is proposed; their leaders do so before.
    Config: world.maybe(
      () =>
        world.chance(world.level === '1.8.7' ? 0 : 0.7) ? { protocol: world.one(['http', 'tcp', 'grpc']) } : { n: 1 },
      0.8,
    ),
    MutualTLSMode: world.mostly('', ['permissive']),
    AccessLogs: { Enabled: world.chance(0.2) },
  }),
  'service-router': (world) => ({
    Name: world.one(SERVICES),
    Routes: world.maybe(() =>
      Array.from({ length: world.int(3) }, () => ({
        Match: world.maybe(() => ({ HTTP: { PathPrefix: world.one(['/a', '/b']) } }), 0.7),
        Destination: world.maybe(
          () => ({ Service: world.mostly('', SERVICES, 0.2), ServiceSubset: subset(world) }),
          0.8,
        ),
      })),
    ),
  }),
  'service-splitter': (world) => {
    const half = world.chance(0.5)
    const split = (Weight: number) => ({
      Weight,
      Service: world.mostly('', SERVICES, 0.3),
      ServiceSubset: subset(world),
    })
    return { Name: world.one(SERVICES), Splits: half ? [split(50.5), split(49.5)] : [split(100)] }
  },
  'service-resolver': (world) => ({
    Name: world.one(SERVICES),
    DefaultSubset: subset(world),
    Subsets: world.maybe(
      () => Object.fromEntries(world.some(SUBSETS, 0.7).map((name) => [name, { Filter: `Service.Meta.v == ${name}` }])),
      0.6,
    ),
    Redirect: world.maybe(
      () => ({
        Service: world.mostly('', SERVICES, 0.2),
        ServiceSubset: subset(world),
        Datacenter: world.mostly('', ['dc2'], 0.8),
        Peer: world.mostly('', ['east'], 0.95),
      }),
      0.25,
    ),
    Failover: world.maybe(() => ({ [world.one(['*', ...SUBSETS])]: failover(world) }), 0.25),
    ConnectTimeout: world.mostly(0, [5e9]),
    LoadBalancer: world.maybe(() => ({ Policy: 'random' }), 0.1),
  }),
  'ingress-gateway': (world) => ({
    Name: world.one(GATEWAYS),
    Listeners: Array.from({ length: world.int(3) }, (_, n) => {
      const Protocol = world.one(['tcp', 'http', 'http'])
      const many = world.some([...SERVICES, '*'], 0.3)
      const names = Protocol === 'tcp' || many.length === 0 ? [world.one(SERVICES)] : many
      const Services = names.map((Name) => ({
        Name,
        Hosts: Protocol === 'http' && Name !== '*' ? world.maybe(() => [`${Name}.example`], 0.4) : null,
      }))
      return { Port: 8080 + n + world.int(2) * 10, Protocol, Services }
    }),
  }),
  'terminating-gateway': (world) => ({
    Name: world.one(GATEWAYS),
    Services: world.maybe(
      () =>
        world.some([...SERVICES, '*', 'far'], 0.4).map((Name) => ({
          Name,
          ...(world.chance(0.2) && { CAFile: 'ca.pem', SNI: 'x.example' }),
        })),
      0.9,
    ),
  }),
  'service-intentions': (world) => ({
    Name: world.one([...SERVICES, '*']),
    Sources: world.some([...SERVICES, '*'], 0.5).map((Name) => ({
      Name,
      Type: 'consul' as const,
      Description: world.mostly('', ['d']),
      Peer: world.mostly('', ['east'], 0.95),
      ...(world.chance(0.2)
        ? { Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/a' }, JWT: jwt(world) }] }
        : { Action: world.one(['allow', 'deny']) }),
    })),
    JWT: jwt(world),
    Meta: world.maybe(() => ({ a: 'b' }), 0.1),
  }),
  mesh: (world) => ({
    AllowEnablingPermissiveMutualTLS: world.chance(0.5),
    TransparentProxy: { MeshDestinationsOnly: world.chance(0.3) },
    Peering: world.maybe(() => ({ PeerThroughMeshGateways: world.chance(0.5) }), 0.3),
  }),
  'exported-services': (world) => ({
    Name: 'default',
    Services: world.some([...SERVICES, '*'], 0.3).map((Name) => ({ Name, Consumers: consumers(world) })),
  }),
  'api-gateway': (world) => ({
    Name: world.one(GATEWAYS),
    Listeners: [
      {
        Name: 'l1',
        Port: 8443,
        Protocol: world.one(['http', 'tcp']),
        TLS: { Certificates: world.maybe(() => [{ Kind: 'inline-certificate', Name: world.one(CERTIFICATES) }], 0.3) },
      },
    ],
  }),
  'bound-api-gateway': (world) => ({
    Name: world.one(GATEWAYS),
    Listeners: [
      {
        Name: 'l1',
        Routes: world.maybe(() => [{ Kind: world.one(['http-route', 'tcp-route']), Name: world.one(ROUTES) }]),
        Certificates: world.maybe(() => [{ Kind: 'inline-certificate', Name: world.one(CERTIFICATES) }], 0.3),
      },
    ],
    Services: world.maybe(
      () =>
        Object.fromEntries(
          world.some(SERVICES).map((name) => [name, [{ Kind: 'http-route', Name: world.one(ROUTES) }]]),
        ),
      0.5,
    ),
  }),
  'http-route': (world) => ({
    Name: world.one(ROUTES),
    Parents: world.maybe(() => [{ Kind: 'api-gateway', Name: world.one(GATEWAYS), SectionName: 'l1' }], 0.8),
    Rules: [{ Services: world.some(SERVICES, 0.4).map((Name) => ({ Name, Weight: 1 + world.int(2) })) }],
    Hostnames: world.maybe(() => ['a.example'], 0.3),
  }),
  'tcp-route': (world) => ({
    Name: world.one(ROUTES),
    Parents: world.maybe(() => [{ Kind: 'api-gateway', Name: world.one(GATEWAYS) }], 0.8),
    Services: world.maybe(() => [{ Name: world.one(SERVICES) }], 0.8),
  }),
  'inline-certificate': (world) => ({ Name: world.one(CERTIFICATES), Certificate: 'c', PrivateKey: 'k' }),
  'jwt-provider': (world) => ({
    Name: world.one(PROVIDERS),
    JSONWebKeySet: { Local: { JWKS: 'eyJrZXlzIjogW119' } },
    Issuer: world.mostly('', ['i']),
  }),
}

/** Of kinds that lead to others, more. */
const KINDS: readonly ConfigKind[] = [
  ...CONFIG_KINDS,
  ...(['service-defaults', 'service-router', 'service-splitter', 'service-resolver', 'proxy-defaults'] as const),
  ...(['terminating-gateway', 'ingress-gateway', 'service-intentions'] as const),
]

/** Only Consul's own controllers write these, and the status of others. */
const CONTROLLED: readonly ConfigKind[] = ['bound-api-gateway']
const WITH_STATUS: readonly ConfigKind[] = ['api-gateway', 'http-route', 'tcp-route', ...CONTROLLED]

function soundEntry(world: World): ConfigEntry {
  const isNew = world.level !== '1.8.7'
  for (;;) {
    const Kind = world.one(KINDS)
    const part = { Kind, ...MAKERS[Kind](world) } as Parameters<typeof completeEntry>[0]
    if (!isNew && !FIRST_KINDS.includes(Kind)) continue
    const whole = completeEntry(part)
    const entry = normalizedEntry(isNew ? whole : (withoutLater(ENTRY_FIELDS[Kind], whole) as ConfigEntry))
    if (CONTROLLED.includes(Kind) || entryFault(entry) === undefined) return entry
  }
}

/** As a server of 1.8 would have read it. */
function withoutLater(field: Field, value: unknown): unknown {
  if (value === null || value === undefined) return value
  switch (field.kind) {
    case 'struct': {
      const fields = Object.entries(field.fields).filter(([, { wireOmitEmpty }]) => wireOmitEmpty !== true)
      const given = value as Record<string, unknown>
      const part = Object.fromEntries(fields.map(([name, each]) => [name, withoutLater(each, given[name])]))
      return withDefaults(field, part)
    }
    case 'list':
      return (value as unknown[]).map((each) => withoutLater(field.of, each))
    case 'map':
      return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, withoutLater(field.of, each)]))
    case 'pointer':
      return withoutLater(field.of, value)
    default:
      return value
  }
}

export function configEntry(world: World): Command {
  const isNew = world.level !== '1.8.7'
  let made = soundEntry(world)
  // Leaders since 1.9 write these once they have moved all intentions into such entries.
  while (made.Kind === 'service-intentions' && !world.migrated) made = soundEntry(world)
  const ModifyIndex = world.seen(made.Kind, made.Name)
  if (world.chance(0.25)) {
    const Op = isNew && world.chance(0.3) ? 'delete-cas' : 'delete'
    return { type: 'ConfigEntry', body: { Datacenter: 'dc1', Op, Entry: { ...made, ModifyIndex } } }
  }
  world.write(made.Kind, made.Name)
  if (isNew && WITH_STATUS.includes(made.Kind as ConfigKind) && world.chance(0.5)) {
    const Conditions = [
      { Type: 'Accepted', Status: 'True', Reason: '', Message: '', Resource: null, LastTransitionTime: world.now() },
    ]
    const Entry = { ...made, ModifyIndex, ...('Status' in made && { Status: { Conditions } }) } as ConfigEntry
    return { type: 'ConfigEntry', body: { Datacenter: 'dc1', Op: 'upsert-with-status-cas', Entry: withHash(Entry) } }
  }
  const Op = world.mostly('upsert', ['upsert-cas'] as const)
  const Entry = { ...made, ModifyIndex }
  return { type: 'ConfigEntry', body: { Datacenter: 'dc1', Op, Entry: isNew ? withHash(Entry) : Entry } }
}
