/** Wire structs of the Connect CA (docs/internals/rpc.md). */
import type {
  CaConfiguration,
  CaLeafRequest,
  CaProviderState,
  CaRequest,
  CaRoot,
  CaSignRequest,
  IndexedCaRoots,
  IssuedCert,
} from '../../model/mesh/connect-ca.ts'
import { time } from '../go-time.ts'
import {
  bool,
  int,
  list,
  map,
  openStruct,
  pointer,
  RAFT_INDEX,
  struct,
  text,
  textOf,
  u64,
  untyped,
  WRITE_REQUEST,
} from '../schema.ts'
import { type Consistency, QUERY_META } from './query.ts'

export const caRoot = openStruct<CaRoot>({
  ...RAFT_INDEX,
  ID: text,
  Name: text,
  SerialNumber: u64,
  SigningKeyID: text,
  ExternalTrustDomain: text,
  NotBefore: time,
  NotAfter: time,
  RootCert: text,
  IntermediateCerts: list(text),
  SigningCert: text,
  SigningKey: text,
  Active: bool,
  RotatedOutAt: time,
  PrivateKeyType: text,
  PrivateKeyBits: int,
})

export const caConfiguration = openStruct<CaConfiguration>({
  ...RAFT_INDEX,
  ClusterID: text,
  Provider: text,
  Config: map(untyped),
  State: map(text),
  ForceWithoutCrossSigning: bool,
})

export const caProviderState = openStruct<CaProviderState>({
  ...RAFT_INDEX,
  ID: text,
  PrivateKey: text,
  RootCert: text,
  IntermediateCert: text,
})

export const caRequest = struct<CaRequest>({
  ...WRITE_REQUEST,
  Op: textOf<CaRequest['Op']>(),
  Index: int,
  Roots: list<CaRoot | null>(pointer(caRoot)),
  Config: pointer(caConfiguration),
  ProviderState: pointer(caProviderState),
})

export const caLeafRequest = struct<CaLeafRequest>({ ...WRITE_REQUEST, Op: textOf<CaLeafRequest['Op']>() })

export const indexedCaRoots = struct<IndexedCaRoots & Consistency>({
  ...QUERY_META,
  ActiveRootID: text,
  TrustDomain: text,
  Roots: list(caRoot),
})

export const caSignRequest = struct<CaSignRequest>({ ...WRITE_REQUEST, CSR: text })

export const issuedCert = struct<IssuedCert>({
  ...RAFT_INDEX,
  SerialNumber: text,
  CertPEM: text,
  PrivateKeyPEM: text,
  Service: text,
  ServiceURI: text,
  Agent: text,
  AgentURI: text,
  ServerURI: text,
  Kind: textOf<IssuedCert['Kind']>(),
  KindURI: text,
  ValidAfter: time,
  ValidBefore: time,
})
