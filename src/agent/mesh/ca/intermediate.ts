/** The intermediate certificate with which a CA signs leaf certificates, if the root does not sign them itself. */
import type { Host } from '../../../host/host.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { CaRoot } from '../../../model/mesh/connect-ca.ts'
import type { Provider } from './provider.ts'

export interface IntermediateDeps {
  host: Pick<Host, 'date'>
  signer: CertSigner
}

/**
 * Whether the intermediate is missing, is not the active root's signing certificate, or is past half of its lifetime.
 */
export async function isIntermediateDue(
  { host, signer }: IntermediateDeps,
  provider: Provider,
  active: CaRoot,
): Promise<boolean> {
  const signing = await provider.signingCert()
  if (signing === '') return true
  const { keyId, notBefore, notAfter } = await signer.run('factsOf', signing)
  return keyId !== active.SigningKeyID || host.date() > (notBefore + notAfter) / 2
}

/** @param signing the new intermediate, as PEM. @returns the root with it added and expired intermediates removed */
export async function withIntermediate(
  { host, signer }: IntermediateDeps,
  root: CaRoot,
  signing: string,
): Promise<CaRoot> {
  const { keyId } = await signer.run('factsOf', signing)
  const valid: string[] = []
  for (const each of root.IntermediateCerts ?? []) {
    if ((await signer.run('factsOf', each)).notAfter > host.date()) valid.push(each)
  }
  return { ...root, IntermediateCerts: [...valid, signing], SigningKeyID: keyId }
}
