/** Names the providers' CA certificates. Source: Consul's agent/connect/common_names.go (CACN). */
import { randomInt } from 'node:crypto'

/** Returns a unique name: some Vault versions index certificates by name. */
export function commonName(provider: 'consul' | 'vault' | 'aws', clusterId: string, isPrimary: boolean): string {
  const suffix = Array.from({ length: 8 }, () => randomInt(36).toString(36)).join('')
  return `${isPrimary ? 'pri' : 'sec'}-${suffix}.${provider}.ca.${clusterId.slice(0, 8)}.consul`
}
