/**
 * Selects virtual hosts by the Host header, and filter chains by SNI. Envoy rejects a whole resource if a name appears
 * twice in it, in any case, so each name goes to the first that claims it.
 */
import type { Slices } from '../../../base/slices.ts'
import type { FilterChain, VirtualHost } from '../../../model/envoy/types.ts'
import { isHeaderText } from '../common/headers.ts'
import type { Warn } from '../common/settings.ts'
import { eachInSteps } from '../steps.ts'

const PORT_SUFFIX = /:\d*$/
/** Envoy allows a wildcard only as the whole first label. */
const SERVER_NAME = /^(\*\.)?[^*.][^*]*$/

export function withoutPort(host: string): string {
  return host.replace(PORT_SUFFIX, '')
}

/**
 * Gives each virtual host its domains both without and with the listener's port, since clients send either. A domain
 * that is configured with the port takes precedence. Virtual hosts that are left without domains are dropped.
 */
export function* withDistinctDomains(hosts: readonly VirtualHost[], port: number, warn: Warn): Slices<VirtualHost[]> {
  const claimed = new Set<string>()
  const claim = (domain: string) => !claimed.has(domain.toLowerCase()) && Boolean(claimed.add(domain.toLowerCase()))
  const configured = yield* eachInSteps(hosts, ({ name, domains = [] }) =>
    [...new Set(domains)].filter((domain) => {
      if (isHeaderText(domain) && claim(domain)) return true
      warn(`ignoring host ${JSON.stringify(domain)} of "${name}" on port ${port}: it is invalid or already in use`)
      return false
    }),
  )
  const distinct = yield* eachInSteps(hosts.entries(), ([position, host]) => {
    const domains = configured[position]!
    const withPort = domains.filter((domain) => !PORT_SUFFIX.test(domain)).map((domain) => `${domain}:${port}`)
    return domains.length === 0 ? [] : [{ ...host, domains: [...domains, ...withPort.filter(claim)] }]
  })
  return distinct.flat()
}

export interface SniChain {
  /** Names it in warnings. */
  owner: string
  /** `*` matches what no other chain does, including connections without SNI. */
  serverNames: readonly string[]
  chain: FilterChain
}

/** Adds the SNI matches. Chains that are left without names are dropped. */
export function* matchBySni(candidates: readonly SniChain[], warn: Warn): Slices<FilterChain[]> {
  const claimed = new Set<string>()
  const chains = yield* eachInSteps(candidates, ({ owner, serverNames, chain }): FilterChain[] => {
    if (serverNames.includes('*') && !claimed.has('*')) {
      claimed.add('*')
      return [chain]
    }
    const server_names = [...new Set(serverNames.map((name) => name.toLowerCase()))]
      .filter((name) => SERVER_NAME.test(name) && !claimed.has(name))
      .sort()
    for (const name of server_names) claimed.add(name)
    if (server_names.length > 0) return [{ filter_chain_match: { server_names }, ...chain }]
    warn(`${owner} is never selected: its server names are invalid or already in use`)
    return []
  })
  return chains.flat()
}
