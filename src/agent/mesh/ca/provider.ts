/** The interface of a CA provider, which holds the signing keys. Source: Consul's agent/connect/ca/provider.go. */

import type { CertificateInfo } from '../../../host/x509/mesh.ts'
import type { AlternativeName } from '../../../host/x509/names.ts'
import type { CaConfiguration } from '../../../model/mesh/connect-ca.ts'

export interface Provider {
  /** Primary datacenter only: returns the root, creating it if necessary. */
  root(): Promise<CertificateInfo>
  /**
   * Returns the current root, for providers whose root can be rotated externally, without a configuration change. Never
   * creates one.
   */
  externalRoot?(): Promise<CertificateInfo | undefined>
  /**
   * Primary datacenter only, for providers without an external root: the certificate with which the provider signs
   * under the active root. In a former secondary datacenter that is an intermediate. If it has no such key, this is
   * `root`.
   */
  storedIssuer?(): Promise<CertificateInfo>
  /** The certificate (PEM) that signs leaf certificates; '' if there is none yet. */
  signingCert(): Promise<string>
  /**
   * Primary datacenter only, if the root does not sign leaf certificates itself: generates a new intermediate. @returns
   * PEM
   */
  generateIntermediate?(): Promise<string>
  /** @param names replace the SANs of the CSR */
  signLeaf(request: string, names: AlternativeName[]): Promise<CertificateInfo>
  /** Signs the intermediate CSR of a secondary datacenter. @returns PEM */
  signIntermediate(request: string): Promise<string>
  /** Cross-signs a new root with the active root `by`; all are PEM. Absent if unsupported. */
  crossSign?(certificate: string, by: string): Promise<string>
  /** Secondary datacenter only: generates a key, has the primary sign its CSR, and switches to the new intermediate. */
  renew(root: string, sign: (request: string) => Promise<string>): Promise<string>
  /**
   * Deletes the provider's keys and state after it was replaced. @param next its successor, which may share the same
   * mounts
   */
  cleanup(next?: CaConfiguration): Promise<void>
  /** What the next leader needs to find the provider's keys. It is stored in the configuration. */
  state?(): CaConfiguration['State']
  /** Called when the provider becomes the active one. */
  onInstalled?(): void
  /** Stops background work, for example when this server loses leadership. */
  stop?(): void
}

export const NO_ROOT_KEY =
  'This datacenter lacks the key of the active root, as a former secondary does. ' +
  'Rotate the CA with ForceWithoutCrossSigning (-force-without-cross-signing) once all other datacenters follow this one'

/** @throws ConsulError for an invalid configuration */
export type MakeProvider = (configuration: CaConfiguration) => Promise<Provider>

/** Returns the configuration as it must be stored: with the provider's current state. */
export function withState(configuration: CaConfiguration, provider: Provider): CaConfiguration {
  return provider.state ? { ...configuration, State: provider.state() } : configuration
}
