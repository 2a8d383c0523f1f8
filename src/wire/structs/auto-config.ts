/**
 * Wire structs of `AutoConfig` and `AutoEncrypt`. Those of `AutoConfig` are protobuf messages, embedded in MessagePack
 * as bytes. Source: Consul's proto/private/pbautoconf, pbconfig and pbconnect.
 */
import type {
  AutoConfigAcl,
  AutoConfigGossip,
  AutoConfigRequest,
  AutoConfigResponse,
  AutoConfigSettings,
  AutoConfigTls,
  AutoConfigTokens,
} from '../../model/cluster/auto-config.ts'
import type { SignedResponse } from '../../model/cluster/auto-encrypt.ts'
import type { CaRoot, IndexedCaRoots, IssuedCert } from '../../model/mesh/connect-ca.ts'
import type { RaftIndex } from '../../model/query.ts'
import type { GoTime } from '../../model/time.ts'
import { MsgpackError } from '../msgpack/msgpack.ts'
import * as pb from '../protobuf/protobuf.ts'
import { bool, type Codec, list, struct, text } from '../schema.ts'
import { indexedCaRoots, issuedCert } from './connect-ca.ts'

export const signedResponse = struct<SignedResponse>({
  IssuedCert: issuedCert,
  ConnectCARoots: indexedCaRoots,
  ManualCARoots: list(text),
  GossipKey: text,
  VerifyServerHostname: bool,
})

function packed<T>(type: pb.Message<T>): Codec<T> {
  return {
    write: (w, value) => w.bytes(pb.encode(type, value ?? type.zero())),
    read(r) {
      const bytes = r.bytes() ?? new Uint8Array(0)
      try {
        return pb.decode(type, bytes)
      } catch (error) {
        if (error instanceof pb.ProtobufError) throw new MsgpackError('malformed', error.message, 0)
        throw error
      }
    },
    zero: type.zero,
    fields: 0,
    shape: { kind: 'opaque' },
  }
}

const TIMESTAMP = pb.message<{ seconds: number; nanos: number }>({ seconds: pb.int(1), nanos: pb.int(2) })

function time(number: number): pb.Field<GoTime> {
  const field = pb.present(number, TIMESTAMP)
  const utc = (at: { seconds: number; nanos: number }): GoTime => ({ ...at, offsetMin: null, offsetSec: 0 })
  return {
    number,
    write: (w, value) => field.write(w, value),
    read: (r, wireType) => utc(field.read(r, wireType, TIMESTAMP.zero())),
    zero: () => utc(TIMESTAMP.zero()),
  }
}

/** A certificate serial number. It is informational only, so values beyond 2^53 are rounded. */
function serial(number: number): pb.Field<bigint> {
  const field = pb.uint<number>(number)
  return {
    number,
    write: (w, value = 0n) => field.write(w, Number(value)),
    read: (r, wireType) => BigInt(field.read(r, wireType, 0)),
    zero: () => 0n,
  }
}

const raftIndex = pb.message<Partial<RaftIndex>>({ CreateIndex: pb.uint(1), ModifyIndex: pb.uint(2) })

const root = pb.message<CaRoot>(
  {
    ID: pb.text(1),
    Name: pb.text(2),
    SerialNumber: serial(3),
    SigningKeyID: pb.text(4),
    ExternalTrustDomain: pb.text(5),
    NotBefore: time(6),
    NotAfter: time(7),
    RootCert: pb.text(8),
    IntermediateCerts: pb.texts(9),
    SigningCert: pb.text(10),
    SigningKey: pb.text(11),
    Active: pb.bool(12),
    RotatedOutAt: time(13),
    PrivateKeyType: pb.text(14),
    PrivateKeyBits: pb.int(15),
  },
  [[16, raftIndex]],
)

const roots = pb.message<IndexedCaRoots>(
  { ActiveRootID: pb.text(1), TrustDomain: pb.text(2), Roots: pb.messages(3, root) as pb.Field<CaRoot[] | null> },
  [[4, pb.message<Partial<IndexedCaRoots>>({ Index: pb.uint(1) })]],
)

const certificate = pb.message<IssuedCert>(
  {
    SerialNumber: pb.text(1),
    CertPEM: pb.text(2),
    PrivateKeyPEM: pb.text(3),
    Service: pb.text(4),
    ServiceURI: pb.text(5),
    Agent: pb.text(6),
    AgentURI: pb.text(7),
    ValidAfter: time(8),
    ValidBefore: time(9),
    Kind: pb.text(12),
    KindURI: pb.text(13),
    ServerURI: pb.text(14),
  },
  [[11, raftIndex]],
)

const acl = pb.message<AutoConfigAcl>({
  Enabled: pb.bool(1),
  PolicyTTL: pb.text(2),
  RoleTTL: pb.text(3),
  TokenTTL: pb.text(4),
  DownPolicy: pb.text(5),
  DefaultPolicy: pb.text(6),
  EnableKeyListPolicy: pb.bool(7),
  Tokens: pb.optional(
    8,
    pb.message<AutoConfigTokens>({
      InitialManagement: pb.text(1),
      Replication: pb.text(2),
      AgentRecovery: pb.text(3),
      Default: pb.text(4),
      Agent: pb.text(5),
    }),
  ),
  EnableTokenPersistence: pb.bool(10),
})

const gossip = pb.message<AutoConfigGossip>({
  Encryption: pb.optional(
    1,
    pb.message({ Key: pb.text(1), VerifyIncoming: pb.bool(2), VerifyOutgoing: pb.bool(3) }),
  ) as pb.Field<AutoConfigGossip['Encryption']>,
  RetryJoinLAN: pb.texts(2),
})

const tls = pb.message<AutoConfigTls>({
  VerifyOutgoing: pb.bool(1),
  VerifyServerHostname: pb.bool(2),
  CipherSuites: pb.text(3),
  MinVersion: pb.text(4),
})

const config = pb.message<AutoConfigSettings>({
  Datacenter: pb.text(1),
  PrimaryDatacenter: pb.text(2),
  NodeName: pb.text(3),
  SegmentName: pb.text(4),
  ACL: pb.optional(5, acl),
  Gossip: pb.optional(7, gossip),
  TLS: pb.optional(8, tls),
  Partition: pb.text(9),
})

export const autoConfigRequest = packed(
  pb.message<AutoConfigRequest>({
    Datacenter: pb.text(1),
    Node: pb.text(2),
    Segment: pb.text(4),
    JWT: pb.text(5),
    ConsulToken: pb.text(6),
    CSR: pb.text(7),
    Partition: pb.text(8),
  }),
)

export const autoConfigResponse = packed(
  pb.message<AutoConfigResponse>({
    Config: pb.optional(1, config),
    CARoots: pb.optional(2, roots),
    Certificate: pb.optional(3, certificate),
    ExtraCACertificates: pb.texts(4),
  }),
)
