/** Commands by chance about peerings, and about resources. */
import type { Command } from '../../../src/model/command.ts'
import { DELETING, type Peering, type PeeringSecretsRequest, type ProtoTime } from '../../../src/model/peering.ts'
import { PEERS, type World } from './fixture.ts'

const id = (kind: string, n: number) => `${kind.repeat(8)}-0000-4000-8000-${String(n).padStart(12, '0')}`
/** Names are one whatever their letter case; the data of a peer always comes under one spelling. */
const NAMES = [...PEERS, 'West']
const IDS = [0, 1, 2].map((n) => id('a', n))
const SECRETS = [0, 1, 2, 3].map((n) => id('b', n))
/** Real servers end at a peering of a known id under another name. */
const idOf = (name: string) => IDS[PEERS.indexOf(name.toLowerCase())] ?? IDS[2]!

function moment(world: World): ProtoTime {
  const { seconds, nanos } = world.now()
  return { Seconds: seconds, Nanos: nanos }
}

function secrets(world: World, PeerID: string): PeeringSecretsRequest {
  const none = { GenerateToken: null, ExchangeSecret: null, PromotePending: null, Establish: null }
  const [one, other] = [world.mostly(SECRETS[0]!, SECRETS, 0.5), world.one(SECRETS)]
  const asked: Partial<PeeringSecretsRequest>[] = [
    { GenerateToken: { EstablishmentSecret: one } },
    { ExchangeSecret: { EstablishmentSecret: one, PendingStreamSecret: other } },
    { PromotePending: { ActiveStreamSecret: other } },
    { Establish: { ActiveStreamSecret: other } },
    {},
  ]
  return { ...none, PeerID: world.mostly(PeerID, [''], 0.95), ...world.one(asked) }
}

function peering(world: World): Peering {
  const Name = world.one(NAMES)
  const isEnding = world.chance(0.2)
  const dials = world.chance(0.3)
  return {
    ID: world.mostly(idOf(Name), [''], 0.95),
    Name,
    Partition: '',
    DeletedAt: isEnding || world.chance(0.02) ? moment(world) : null,
    Meta: world.maybe(() => ({ k: 'v' }), 0.3),
    State: isEnding ? DELETING : world.mostly(0, [1, 2, 3, 4, 5, 6], 0.6),
    PeerID: '',
    PeerCAPems: world.maybe(() => ['pem'], 0.2),
    PeerServerName: '',
    PeerServerAddresses: dials ? ['10.0.0.1:8503'] : null,
    StreamStatus: null,
    Remote: world.maybe(() => ({ Partition: '', Datacenter: 'dc2', Locality: null }), 0.4),
    ManualServerAddresses: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

export function peerings(world: World): Command {
  const Name = world.one(NAMES)
  const body = { Name, Partition: '' }
  const wanted = peering(world)
  const kinds: (() => Command)[] = [
    () => ({
      type: 'PeeringWrite',
      body: { Peering: wanted, SecretsRequest: world.maybe(() => secrets(world, wanted.ID)) },
    }),
    () => ({ type: 'PeeringSecretsWrite', body: secrets(world, idOf(Name)) }),
    () => ({
      type: 'PeeringTrustBundleWrite',
      body: {
        PeeringTrustBundle: {
          ...{ TrustDomain: 'x.consul', PeerName: Name, Partition: '', ExportedPartition: '' },
          ...{ RootPEMs: world.maybe(() => ['pem', 'pem\n']), CreateIndex: 0, ModifyIndex: 0 },
        },
      },
    }),
    () => ({ type: 'PeeringDelete', body }),
    () => ({ type: 'PeeringTerminateByID', body: { ID: idOf(Name) } }),
    () => ({ type: 'PeeringTrustBundleDelete', body }),
  ]
  return kinds[world.chance(0.8) ? world.int(3) : 3 + world.int(3)]!()
}

/** Of the second catalog. */
export function resources(world: World): Command {
  const Name = world.one(['a', 'A', 'b'])
  const Version = world.seen('resource', Name) || ''
  const ID = {
    Uid: world.mostly('1', ['2'], 0.9),
    Name,
    Type: { Group: 'demo', GroupVersion: world.one(['v1', 'v2']), Kind: 'Artist' },
    Tenancy: { Partition: 'default', Namespace: 'default', PeerName: 'local' },
  }
  if (world.chance(0.3)) {
    return { type: 'Resource', body: { Type: 2, Write: null, Delete: { ID, Version: String(Version) } } }
  }
  world.write('resource', Name)
  return { type: 'Resource', body: { Type: 1, Write: { Resource: { ID, Version: String(Version) } }, Delete: null } }
}
