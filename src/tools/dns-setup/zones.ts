/**
 * Which names the resolver sends to the agent. That is all of the agent's domains, unless the host has other settings
 * for names in them.
 */
import { isWithin, LOOKUP_LABELS } from '../../core/dns/name.ts'
import type { Agent, Facts } from './facts.ts'

export const DEFAULT_DOMAIN = 'consul'
/** The labels that can end one of the agent's names, before its datacenter and domain. */
const LAST_LABELS = [...LOOKUP_LABELS, 'api-gateway', 'port']

/** Whether nobody but the agent has names in this zone of its domain, as in `service.corp.internal`. */
export function isAgentsOwn(zone: string, domain: string): boolean {
  const labelsBelow = zone.slice(0, -domain.length).split('.')
  return domain.split('.').includes(DEFAULT_DOMAIN) || labelsBelow.some((label) => LOOKUP_LABELS.has(label))
}

/** The subdomains that hold the agent's names. `_tcp` is left out, since it has the SRV records of other services. */
function branchesOf(domain: string, { datacenters }: Agent): string[] {
  const parents = [domain, ...datacenters.map((datacenter) => `${datacenter}.${domain}`)]
  return [
    ...parents.flatMap((parent) => LAST_LABELS.map((label) => `${label}.${parent}`)),
    ...datacenters.map((datacenter) => `${datacenter}.dc.${domain}`),
    `peer.${domain}`,
  ]
}

/**
 * systemd-resolved asks all links whose domain is the longest match, and takes the first positive answer. So it can
 * share a domain, but a longer search domain of another link would take the agent's names in it.
 */
export function resolvedZones({ agent, searchDomains }: Facts): string[] {
  const contested = (domain: string) =>
    searchDomains
      .filter((search) => search !== domain && isWithin(search, domain))
      .flatMap((search) =>
        isAgentsOwn(search, domain) ? [search] : branchesOf(domain, agent).filter((zone) => isWithin(zone, search)),
      )
  return [...new Set([...agent.domains, ...agent.domains.flatMap(contested)])]
}

/** dnsmasq takes one server's NXDOMAIN as final, so it must not send the agent the other names of a shared domain. */
export function dnsmasqZones(facts: Facts): string[] {
  const shared = sharedDomains(facts)
  return facts.agent.domains.flatMap((domain) => (shared.includes(domain) ? branchesOf(domain, facts.agent) : [domain]))
}

/** The agent's domains in which the host looks up short names, or for which dnsmasq has another source. */
export function sharedDomains({ agent, searchDomains, dnsmasqLines }: Facts): string[] {
  const served = dnsmasqLines.flatMap((line) => {
    const [, domains = '', server] =
      /^(?:server|local|address)\s*=\s*\/(\S*)\/(\S*)/.exec(line.trim().toLowerCase()) ?? []
    return server === `${agent.host}#${agent.port}` ? [] : domains.split('/')
  })
  return agent.domains.filter((domain) => {
    const zones = [
      ...searchDomains.filter((zone) => isWithin(zone, domain)),
      ...served.filter((zone) => zone === domain),
    ]
    return zones.some((zone) => !isAgentsOwn(zone, domain))
  })
}
