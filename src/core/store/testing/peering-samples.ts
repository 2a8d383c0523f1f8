/** Sample rows for each peering and resource table, for tests that store and restore every table. */
import type { ProtoTime } from '../../../model/peering/peering.ts'
import type { TableName, Tables } from '../engine/rows.ts'

const ID = 'f4f70477-4f38-be77-e129-d3cde8aecf2a'
const AT = { CreateIndex: 7, ModifyIndex: 9 }
const SECRET = 'b3fe8944-9c29-407f-e461-6a9d0c4161f0'
/** An unknown protobuf field: number 30, with the string "x". */
const UNKNOWN_FIELD = Uint8Array.of(0xf2, 0x01, 0x01, 0x78)

const STREAM = {
  ImportedServices: ['web'],
  ExportedServices: null,
  LastHeartbeat: { Seconds: 1, Nanos: 2 } as ProtoTime | null,
  LastReceive: null,
  LastSend: null,
  FailingSince: undefined,
  LastError: undefined,
}

type PeeringTable = Extract<TableName, `peering${string}` | 'resources'>

export function samplePeeringRows(): { [T in PeeringTable]: Tables[T][] } {
  return {
    peerings: [
      {
        ID,
        Name: 'West',
        Partition: '',
        DeletedAt: { Seconds: 1_795_000_000, Nanos: 5 },
        Meta: { k: 'v' },
        State: 5,
        PeerID: SECRET,
        PeerCAPems: ['pem\n'],
        PeerServerName: 's',
        PeerServerAddresses: ['127.0.0.1:8503'],
        StreamStatus: STREAM,
        ManualServerAddresses: null,
        ...AT,
        unknown: UNKNOWN_FIELD,
        Remote: { Partition: '', Datacenter: 'dc2', Locality: { Region: 'r', Zone: 'z' }, unknown: UNKNOWN_FIELD },
      },
    ],
    'peering-trust-bundles': [
      { TrustDomain: 'a.consul', PeerName: 'West', Partition: '', RootPEMs: ['pem'], ExportedPartition: 'p', ...AT },
    ],
    'peering-secrets': [
      {
        PeerID: ID,
        Establishment: null,
        Stream: { ActiveSecretID: SECRET, PendingSecretID: '' },
        unknown: UNKNOWN_FIELD,
      },
    ],
    resources: [
      {
        ID: {
          Uid: '01MA54P6',
          Name: 'n1',
          Type: { Group: 'catalog', GroupVersion: 'v1', Kind: 'Node', unknown: UNKNOWN_FIELD },
          Tenancy: { Partition: 'default', Namespace: 'default', PeerName: 'local' },
        },
        Version: '33',
        unknown: UNKNOWN_FIELD,
      },
    ],
  }
}
