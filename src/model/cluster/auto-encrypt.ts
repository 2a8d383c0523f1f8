/** The auto-encrypt RPC: a client agent sends a CSR and obtains a TLS certificate. */
import type { CaSignRequest, IndexedCaRoots, IssuedCert } from '../mesh/connect-ca.ts'

export interface SignedResponse {
  /** Without the private key, which never leaves the agent. */
  IssuedCert: IssuedCert
  ConnectCARoots: IndexedCaRoots
  /** PEM CA certificates for verifying the servers. */
  ManualCARoots: string[] | null
  GossipKey: string
  /** Whether the client must verify the server name in server certificates. */
  VerifyServerHostname: boolean
}

export interface AutoEncryptMethods {
  'AutoEncrypt.Sign': { args: CaSignRequest; reply: SignedResponse }
}
