/** Generates random peering and resource commands. */
import type { Command } from '../../../src/model/command.ts'
import {
  DELETING,
  type Peering,
  type PeeringSecretsRequest,
  type ProtoTime,
} from '../../../src/model/peering/peering.ts'
import { type CommandGenerator, PEERS } from './fixture.ts'

const id = (kind: string, n: number) => `${kind.repeat(8)}-0000-4000-8000-${String(n).padStart(12, '0')}`
/** Peering names are case-insensitive, but imported data always uses one spelling. */
const NAMES = [...PEERS, 'West']
const IDS = [0, 1, 2].map((n) => id('a', n))
const SECRETS = [0, 1, 2, 3].map((n) => id('b', n))
/** Consul crashes on a peering with a known ID and another name. */
const idOf = (name: string) => IDS[PEERS.indexOf(name.toLowerCase())] ?? IDS[2]!

function protoNow(gen: CommandGenerator): ProtoTime {
  const { seconds, nanos } = gen.now()
  return { Seconds: seconds, Nanos: nanos }
}

function secrets(gen: CommandGenerator, PeerID: string): PeeringSecretsRequest {
  const none = { GenerateToken: null, ExchangeSecret: null, PromotePending: null, Establish: null }
  const [one, other] = [gen.mostly(SECRETS[0]!, SECRETS, 0.5), gen.one(SECRETS)]
  const requests: Partial<PeeringSecretsRequest>[] = [
    { GenerateToken: { EstablishmentSecret: one } },
    { ExchangeSecret: { EstablishmentSecret: one, PendingStreamSecret: other } },
    { PromotePending: { ActiveStreamSecret: other } },
    { Establish: { ActiveStreamSecret: other } },
    {},
  ]
  return { ...none, PeerID: gen.mostly(PeerID, [''], 0.95), ...gen.one(requests) }
}

function peering(gen: CommandGenerator): Peering {
  const Name = gen.one(NAMES)
  const isEnding = gen.chance(0.2)
  const dials = gen.chance(0.3)
  return {
    ID: gen.mostly(idOf(Name), [''], 0.95),
    Name,
    Partition: '',
    DeletedAt: isEnding || gen.chance(0.02) ? protoNow(gen) : null,
    Meta: gen.maybe(() => ({ k: 'v' }), 0.3),
    State: isEnding ? DELETING : gen.mostly(0, [1, 2, 3, 4, 5, 6], 0.6),
    PeerID: '',
    PeerCAPems: gen.maybe(() => ['pem'], 0.2),
    PeerServerName: '',
    PeerServerAddresses: dials ? ['10.0.0.1:8503'] : null,
    StreamStatus: null,
    Remote: gen.maybe(() => ({ Partition: '', Datacenter: 'dc2', Locality: null }), 0.4),
    ManualServerAddresses: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
}

export function peerings(gen: CommandGenerator): Command {
  const Name = gen.one(NAMES)
  const body = { Name, Partition: '' }
  const wanted = peering(gen)
  const kinds: (() => Command)[] = [
    () => ({
      type: 'PeeringWrite',
      body: { Peering: wanted, SecretsRequest: gen.maybe(() => secrets(gen, wanted.ID)) },
    }),
    () => ({ type: 'PeeringSecretsWrite', body: secrets(gen, idOf(Name)) }),
    () => ({
      type: 'PeeringTrustBundleWrite',
      body: {
        PeeringTrustBundle: {
          TrustDomain: 'x.consul',
          PeerName: Name,
          Partition: '',
          ExportedPartition: '',
          RootPEMs: gen.maybe(() => ['pem', 'pem\n']),
          CreateIndex: 0,
          ModifyIndex: 0,
        },
      },
    }),
    () => ({ type: 'PeeringDelete', body }),
    () => ({ type: 'PeeringTerminateByID', body: { ID: idOf(Name) } }),
    () => ({ type: 'PeeringTrustBundleDelete', body }),
  ]
  return kinds[gen.chance(0.8) ? gen.int(3) : 3 + gen.int(3)]!()
}

/** Resources of the v2 catalog. */
export function resources(gen: CommandGenerator): Command {
  const Name = gen.one(['a', 'A', 'b'])
  const Version = gen.casIndex('resource', Name) || ''
  const ID = {
    Uid: gen.mostly('1', ['2'], 0.9),
    Name,
    Type: { Group: 'demo', GroupVersion: gen.one(['v1', 'v2']), Kind: 'Artist' },
    Tenancy: { Partition: 'default', Namespace: 'default', PeerName: 'local' },
  }
  if (gen.chance(0.3)) {
    return { type: 'Resource', body: { Type: 2, Write: null, Delete: { ID, Version: String(Version) } } }
  }
  gen.write('resource', Name)
  return { type: 'Resource', body: { Type: 1, Write: { Resource: { ID, Version: String(Version) } }, Delete: null } }
}
