/** Parses the configuration of the `aws-pca` provider. Source: Consul's agent/connect/ca/provider_aws.go. */
import { formatGoDuration } from '../../../base/go/duration.ts'
import { parseGoBool } from '../../../base/go/flags.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { type CaSettings, caSettings } from '../../../core/leader/ca-settings.ts'
import { refused } from '../../../model/errors.ts'
import type { CaConfiguration } from '../../../model/mesh/connect-ca.ts'

export interface Algorithms {
  KeyAlgorithm: string
  SigningAlgorithm: string
}

export interface AwsPcaSettings extends CaSettings {
  /** Empty if the provider creates its CA. */
  existingArn: string
  deleteOnExit: boolean
  /** For a CA that the provider creates. */
  algorithms: Algorithms
}

/** AWS takes lifetimes in days. */
export const DAY_MS: Millis = 86_400_000

const ALGORITHMS = new Map<string, Algorithms>([
  ['ec 256', { KeyAlgorithm: 'EC_prime256v1', SigningAlgorithm: 'SHA256WITHECDSA' }],
  ['rsa 2048', { KeyAlgorithm: 'RSA_2048', SigningAlgorithm: 'SHA256WITHRSA' }],
  ['rsa 4096', { KeyAlgorithm: 'RSA_4096', SigningAlgorithm: 'SHA256WITHRSA' }],
])

/** The region becomes part of a host name, so it must be a single DNS label. */
const CA_ARN = /^arn:([a-z-]+):acm-pca:([a-z\d-]+):\d+:certificate-authority\/[\w-]+$/

/** @throws ConsulError on invalid values */
export function awsPcaSettings(configuration: Pick<CaConfiguration, 'Config'>): AwsPcaSettings {
  const common = caSettings(configuration)
  const { keyType, keyBits, leafMs } = common
  const given = new Map(Object.entries(configuration.Config ?? {}).map(([name, value]) => [name.toLowerCase(), value]))
  const algorithms = ALGORITHMS.get(`${keyType} ${keyBits}`)
  if (algorithms === undefined) {
    throw refused(`AWS PCA only supports P256 EC curve, or RSA 2048/4096. ${keyType}, ${keyBits} configured`)
  }
  if (leafMs < DAY_MS) {
    const configured = `LeafTTL of ${formatGoDuration(leafMs * NANOS_PER_MS)} configured`
    throw refused(`AWS PCA doesn't support certificates that are valid for less than 24 hours, ${configured}`)
  }
  const existingArn = String(given.get('existingarn') ?? '')
  if (existingArn !== '') parseCaArn(existingArn)
  const deleteOnExit = parseGoBool(String(given.get('deleteonexit') || false))
  if (deleteOnExit === undefined) throw refused("error decoding config: cannot parse 'DeleteOnExit' as true or false")
  return { ...common, existingArn, deleteOnExit, algorithms }
}

/** @throws ConsulError if the ARN is not that of a private CA */
export function parseCaArn(arn: string): { partition: string; region: string } {
  const [, partition, region] = CA_ARN.exec(arn) ?? []
  if (partition !== undefined && region !== undefined) return { partition, region }
  throw refused(
    `${quoteGo(arn)} is not the ARN of a private CA (arn:aws:acm-pca:REGION:ACCOUNT:certificate-authority/ID)`,
  )
}
