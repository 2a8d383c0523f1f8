/** Who keeps the keys that sign. Source: Consul's agent/connect/ca/provider.go. */
import type { AlternativeName } from '../../host/x509/certificate.ts'
import type { CertificateFacts } from '../../host/x509/mesh.ts'
import type { CaConfiguration } from '../../model/connect-ca.ts'

export interface Provider {
  /** Of a primary datacenter: made when there is none. */
  root(): Promise<CertificateFacts>
  /** Of providers whose root can be rotated without a change of the configuration: the current one. Never creates one. */
  externalRoot?(): Promise<CertificateFacts | undefined>
  /** What leaves are signed with, in PEM; '' before there is one. */
  signing(): Promise<string>
  /** In a primary datacenter whose root signs no leaves itself: makes the certificate that does, anew. @returns PEM */
  makeSigning?(): Promise<string>
  /** @param names in place of the request's */
  signLeaf(request: string, names: AlternativeName[]): Promise<CertificateFacts>
  /** For another datacenter. @returns PEM */
  signAuthority(request: string): Promise<string>
  /** Signs a new root with the active root `by`; all in PEM. Absent where it cannot. */
  crossSign?(certificate: string, by: string): Promise<string>
  /** Of another datacenter than the primary one: has the primary's authority sign a new key, and signs with it from then on. */
  renew(root: string, sign: (request: string) => Promise<string>): Promise<string>
  /** Nothing signs with it any more. @param next what does instead, which may use the same places */
  forget(next?: CaConfiguration): Promise<void>
  /** This server leads no more. */
  stop?(): void
}

/** @throws ConsulError for a configuration that cannot be */
export type MakeProvider = (configuration: CaConfiguration) => Promise<Provider>
