/**
 * The auto-config RPC: a client agent with only a server address and a JWT obtains its configuration and certificate.
 */
import type { IndexedCaRoots, IssuedCert } from '../mesh/connect-ca.ts'
import type { ToDatacenter, WriteRequest } from '../query.ts'

export interface AutoConfigRequest extends WriteRequest, ToDatacenter {
  /** The requested node name. */
  Node: string
  Segment: string
  Partition: string
  JWT: string
  ConsulToken: string
  /** A certificate signing request in PEM; "" to request no certificate. */
  CSR: string
}

/** The settings that the server provides; "" where unset. */
export interface AutoConfigSettings {
  Datacenter: string
  PrimaryDatacenter: string
  NodeName: string
  SegmentName: string
  Partition: string
  ACL: AutoConfigAcl | null
  Gossip: AutoConfigGossip | null
  TLS: AutoConfigTls | null
}

export interface AutoConfigAcl {
  Enabled: boolean
  PolicyTTL: string
  RoleTTL: string
  TokenTTL: string
  DownPolicy: string
  DefaultPolicy: string
  EnableKeyListPolicy: boolean
  Tokens: AutoConfigTokens | null
  EnableTokenPersistence: boolean
}

export interface AutoConfigTokens {
  InitialManagement: string
  Replication: string
  AgentRecovery: string
  Default: string
  Agent: string
}

export interface AutoConfigGossip {
  Encryption: { Key: string; VerifyIncoming: boolean; VerifyOutgoing: boolean } | null
  RetryJoinLAN: string[] | null
}

export interface AutoConfigTls {
  VerifyOutgoing: boolean
  VerifyServerHostname: boolean
  CipherSuites: string
  MinVersion: string
}

export interface AutoConfigResponse {
  Config: AutoConfigSettings | null
  CARoots: IndexedCaRoots | null
  Certificate: IssuedCert | null
  /** PEM CA certificates for verifying the servers. */
  ExtraCACertificates: string[] | null
}

export interface AutoConfigMethods {
  'AutoConfig.InitialConfiguration': { args: AutoConfigRequest; reply: AutoConfigResponse }
}
