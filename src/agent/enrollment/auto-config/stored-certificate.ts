/**
 * Stores the certificate of `auto_encrypt` in the data directory, so that the agent can start during an outage. The file
 * is only a fallback: without it, the agent waits for the servers, as Consul's does.
 */
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { WallMs } from '../../../base/text/units.ts'
import type { Disk } from '../../../host/host.ts'
import type { IndexedCaRoots, IssuedCert } from '../../../model/mesh/connect-ca.ts'
import { msOf } from '../../../model/time.ts'
import type { AutoTlsMaterial } from '../../network/tls/tls.ts'
import { credentialsJson, parseCredentials } from './persist.ts'

/** Without `.json`, which other versions would read as configuration if the two directories are one. */
const FILE = 'auto-encrypt'

/** The certificate that the servers issued, with its key and the CA roots. */
export interface AgentCertificate {
  issued: IssuedCert
  roots: IndexedCaRoots
}

export interface StoredCertificate {
  certificate: AgentCertificate
  /** The trust settings that came with it. */
  extra: Partial<AutoTlsMaterial>
}

/** @param subject the settings that the certificate depends on, as JSON values */
export function storeCertificate(
  disk: Pick<Disk, 'writeFile'>,
  subject: object,
  { certificate, extra }: StoredCertificate,
): Promise<void> {
  const credentials = credentialsJson({ Certificate: certificate.issued, CARoots: certificate.roots })
  return disk.writeFile(FILE, Buffer.from(JSON.stringify({ Subject: subject, Trust: extra, ...credentials })))
}

/** @returns undefined if there is none for this subject, or it has expired @throws Error if the file is damaged */
export async function loadCertificate(
  disk: Pick<Disk, 'readFile'>,
  subject: object,
  date: WallMs,
): Promise<StoredCertificate | undefined> {
  const bytes = await disk.readFile(FILE)
  if (bytes === undefined) return undefined
  const json = JSON.parse(Buffer.from(bytes).toString())
  const { Certificate: issued, CARoots: roots } = parseCredentials(json)
  if (!issued || !roots || !deepEqual(json.Subject, subject) || msOf(issued.ValidBefore) <= date) return undefined
  return { certificate: { issued, roots }, extra: json.Trust }
}
