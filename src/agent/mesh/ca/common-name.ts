/** Names the providers' CA certificates. Source: Consul's agent/connect/common_names.go (CACN). */
import { randomInt } from 'node:crypto'

const randomSuffix = () => Array.from({ length: 8 }, () => randomInt(36).toString(36)).join('')

/** Returns a unique name: some Vault versions index certificates by name. */
export function commonName(
  provider: 'consul' | 'vault' | 'aws',
  clusterId: string,
  isPrimary: boolean,
  suffix = randomSuffix(),
): string {
  return `${isPrimary ? 'pri' : 'sec'}-${suffix}.${provider}.ca.${clusterId.slice(0, 8)}.consul`
}
