/** Finds the local agent's DNS address and domains. It needs no token, though with one it needs no flags either. */
import type { SrvRecord } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import type { Consul } from '../../api/index.ts'
import { attempt } from '../../base/attempt.ts'
import { joinHostPort, PORT_MAX, splitHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { isWildcard } from '../../host/net/wildcard.ts'
import { type DnsListeners, queryDns } from '../doctor/name/host.ts'
import type { Agent } from './facts.ts'
import { isDomain, isLoopback, normalDomain } from './plan.ts'
import { DEFAULT_DOMAIN, isAgentsOwn } from './zones.ts'

const API_TIMEOUT_MS: Millis = 5_000
const DEFAULT_ADDRESS = { host: '127.0.0.1', port: 8600 }

type Address = Pick<Agent, 'host' | 'port'>

/** What the flags say. */
export interface Given {
  address: Address | undefined
  domains: string[]
}

/** @returns undefined unless it is `IP:PORT`. A wildcard becomes loopback. */
export function parseAddress(text: string): Address | undefined {
  const { host = '', port = 0 } = attempt(() => splitHostPort(text)) ?? {}
  if (isIP(host) === 0 || host.includes('%') || port < 1 || port > PORT_MAX) return undefined
  return { host: isWildcard(host) ? DEFAULT_ADDRESS.host : host, port }
}

/** A name for which an agent needs neither a token nor a server. */
const probeName = (domain: string) => `c0000201.addr.${domain}`
const PROBE_ADDRESS = '192.0.2.1'

/** @returns undefined if an agent has answered */
export async function probe(domain: string, server: string, signal: AbortSignal): Promise<string | undefined> {
  const { records, outcome } = await queryDns(`${probeName(domain)}.`, 'A', [server], signal)
  return records[0] === PROBE_ADDRESS ? undefined : outcome
}

/** Whether the C library finds the agent's names. Its configuration can keep it from asking the resolver. */
export const isFoundByPrograms = (domain: string): Promise<boolean> =>
  lookup(probeName(domain), 4).then(
    ({ address }) => address === PROBE_ADDRESS,
    () => false,
  )

/** @param own the host's IP addresses */
export async function findAgent(consul: Consul, given: Given, own: string[], signal: AbortSignal): Promise<Agent> {
  const isAllGiven = given.address !== undefined && given.domains.length > 0
  const settings = isAllGiven ? {} : await readSettings(consul)
  const listeners = (settings.DNSAddrs ?? []).flatMap((url) => parseAddress(url.replace(/^udp:\/\//, '')) ?? [])
  const listener = listeners.find(({ host }) => isLoopback(host)) ?? listeners.find(({ host }) => own.includes(host))
  const address = given.address ?? listener ?? DEFAULT_ADDRESS
  const server = joinHostPort(address.host, address.port)

  const configured = [settings.DNSDomain, settings.DNSAltDomain]
    .map((each) => normalDomain(each ?? ''))
    .filter(isDomain)
  const known = given.domains.length > 0 ? given.domains : configured
  const domains = known.length > 0 ? [...new Set(known)] : [await askForDomain(server, own, signal)]
  for (const domain of domains) {
    const outcome = await probe(domain, server, signal)
    if (outcome !== undefined)
      return { ...address, domains, datacenters: [], failure: { domain, outcome }, seesNothing: false }
  }
  const { code } = await queryDns(`consul.service.${domains[0]}.`, 'A', [server], signal)
  const isExclusive = domains.every((domain) => isAgentsOwn(domain, domain))
  const datacenters = isExclusive ? [] : await findDatacenters(consul, server, domains[0]!, signal)
  return { ...address, domains, datacenters, seesNothing: code !== 'NOERROR' }
}

/** The HTTP API lists all of them. If that cannot be reached, the names of the servers still show the agent's own. */
async function findDatacenters(consul: Consul, server: string, domain: string, signal: AbortSignal): Promise<string[]> {
  const listed = await consul.catalog.datacenters({ signal: AbortSignal.timeout(API_TIMEOUT_MS) }).catch(() => [])
  const { records } = await queryDns(`consul.service.${domain}.`, 'SRV', [server], signal)
  const own = (records as SrvRecord[]).map(
    ({ name }) =>
      name
        .slice(0, -domain.length - 1)
        .split('.')
        .at(-1)!,
  )
  return [...new Set([...listed, ...own].map(normalDomain))].filter(isDomain).sort()
}

async function readSettings(consul: Consul): Promise<DnsListeners & { DNSAltDomain?: string }> {
  const self = await consul.agent.self({ signal: AbortSignal.timeout(API_TIMEOUT_MS) }).catch(() => undefined)
  return self?.DebugConfig ?? {}
}

/** If the agent does not have the default domain, the reverse lookup of its node shows which one it has. */
async function askForDomain(server: string, own: string[], signal: AbortSignal): Promise<string> {
  const outcome = await probe(DEFAULT_DOMAIN, server, signal)
  if (outcome === undefined || outcome.startsWith('no response')) return DEFAULT_DOMAIN
  const names = own.filter((ip) => isIP(ip) === 4).map((ip) => `${ip.split('.').reverse().join('.')}.in-addr.arpa.`)
  const answers = await Promise.all(names.map((name) => queryDns(name, 'PTR', [server], signal)))
  const domains = answers.map(({ records }) => normalDomain(/\.node\.[^.]+\.(.+)/.exec(String(records[0]))?.[1] ?? ''))
  return domains.find(isDomain) ?? DEFAULT_DOMAIN
}
