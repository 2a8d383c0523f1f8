/** The bind and advertise addresses for cluster traffic. Source: agent/config/builder.go (build). */
import { multiErrorText } from '../../../base/go/multi-error.ts'
import { ConfigError } from '../error.ts'
import type { Reader } from '../input/reader.ts'
import type { RuntimeConfig } from '../runtime.ts'
import { type AddressReader, type Interface, isAnyAddress, privateIpv4, publicIpv6 } from './addresses.ts'

type ClusterAddresses = Pick<RuntimeConfig, 'bindAddr' | 'advertiseAddr' | 'advertiseAddrWan' | 'taggedAddresses'>

/** @throws ConfigError if there is no usable bind or advertise address */
export function clusterAddresses(
  read: Reader,
  reader: AddressReader,
  system: { interfaces: readonly Interface[] },
  problems: string[],
): ClusterAddresses {
  const before = problems.length
  const binds = reader.all('bind_addr', read.string('bind_addr'))
  if (problems.length > before) throw new ConfigError(multiErrorText(problems.slice(before)))
  const bind = binds[0]
  if (bind === undefined) throw new ConfigError('bind_addr cannot be empty')
  if (binds.length > 1) {
    throw new ConfigError("bind_addr cannot contain multiple addresses. Use 'addresses.{dns,http,https}' instead.")
  }
  if (bind.kind === 'unix') throw new ConfigError('bind_addr cannot be a unix socket')
  if (isAnyAddress(read.string('advertise_addr'))) throw new ConfigError(ANY_ADVERTISED)
  if (isAnyAddress(read.string('advertise_addr_wan'))) throw new ConfigError(ANY_ADVERTISED_WAN)

  const advertised = reader.ip('advertise_addr', read.string('advertise_addr')) ?? bind.ip
  const lan = isAnyAddress(advertised) ? detectAddress(advertised, system.interfaces) : advertised
  const wan = reader.ip('advertise_addr_wan', read.string('advertise_addr_wan')) ?? lan
  const tagged = read.map('tagged_addresses')
  const tagFamilies = (pool: 'lan' | 'wan', key: string, address: string) => {
    tagged[pool] = address
    for (const family of ['ipv4', 'ipv6'] as const) {
      const sameFamily = isIpv6(address) === (family === 'ipv6') ? address : undefined
      const configured = reader.ip(`${key}_${family}`, read.string(`${key}_${family}`))
      if (configured !== undefined && isIpv6(configured) !== (family === 'ipv6')) {
        throw new ConfigError(`${key}_${family} must be an ${family} address`)
      }
      const chosen = configured ?? sameFamily
      if (chosen !== undefined) tagged[`${pool}_${family}`] = chosen
    }
  }
  tagFamilies('lan', 'advertise_addr', lan)
  tagFamilies('wan', 'advertise_addr_wan', wan)
  return { bindAddr: bind.ip, advertiseAddr: lan, advertiseAddrWan: wan, taggedAddresses: tagged }
}

const ANY_ADVERTISED = 'Advertise address cannot be 0.0.0.0, :: or [::]'
const ANY_ADVERTISED_WAN = 'Advertise WAN address cannot be 0.0.0.0, :: or [::]'

function isIpv6(address: string): boolean {
  return address.includes(':')
}

/** A wildcard bind address cannot be advertised, so detect one that peers can reach. */
function detectAddress(any: string, interfaces: readonly Interface[]): string {
  const sort = isIpv6(any) ? 'public IPv6' : 'private IPv4'
  const found = isIpv6(any) ? publicIpv6(interfaces) : privateIpv4(interfaces)
  if (found[0] === undefined) throw new ConfigError(`No ${sort} address found`, 'refused', 'bind_addr')
  if (found.length > 1) {
    throw new ConfigError(
      `Multiple ${sort} addresses found. Please configure one with 'bind' and/or 'advertise'.`,
      'refused',
      'bind_addr',
    )
  }
  return found[0]
}
