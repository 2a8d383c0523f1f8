/** Real DNS queries from this host: to the agent, and to the host's own resolver. */
import { Resolver } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import type { DnsExplanation } from '../../../api/index.ts'
import { codeOf } from '../../../base/errno.ts'
import { joinHostPort, splitHostPort } from '../../../base/net/host-port.ts'
import { isWildcard } from '../../../host/net/wildcard.ts'
import { type Finding, shell } from '../finding.ts'

const QUERY_LIMITS = { timeout: 1000, tries: 2 }
const RESPONSE_CODES: Readonly<Record<string, string>> = {
  ENODATA: 'NOERROR',
  ENOTFOUND: 'NXDOMAIN',
  ESERVFAIL: 'SERVFAIL',
  EREFUSED: 'REFUSED',
}
/** The usual addresses of systemd-resolved and dnsmasq. */
const LOCAL_RESOLVERS = ['127.0.0.53', '127.0.0.1']

export interface Queried {
  /** Undefined if there was no response. */
  code: string | undefined
  /** The response code, or the error. */
  outcome: string
  records: unknown[]
  servers: string[]
}

/** @param servers by default those of the host */
export async function queryDns(
  name: string,
  type: string,
  servers: readonly string[] | undefined,
  signal: AbortSignal,
): Promise<Queried> {
  const resolver = new Resolver(QUERY_LIMITS)
  if (servers !== undefined) resolver.setServers(servers)
  const cancel = () => resolver.cancel()
  signal.addEventListener('abort', cancel)
  try {
    signal.throwIfAborted()
    const records = [await resolver.resolve(name, type)].flat(2)
    return { code: 'NOERROR', outcome: 'NOERROR', records, servers: resolver.getServers() }
  } catch (error) {
    const failure = codeOf(error) ?? 'cancelled'
    const code = RESPONSE_CODES[failure]
    return { code, outcome: code ?? `no response (${failure})`, records: [], servers: resolver.getServers() }
  } finally {
    signal.removeEventListener('abort', cancel)
  }
}

/** An address of the agent's DNS server that this host can use. A loopback address serves only the agent's own host. */
export function reachable(addresses: readonly string[], advertised: string): string | undefined {
  const isLoopback = (host: string) => host.startsWith('127.') || host === '::1'
  const own = Object.values(networkInterfaces()).flat()
  const isHere = isLoopback(advertised) || own.some((each) => each?.address === advertised)
  const usable = addresses.map(splitHostPort).find(({ host }) => isHere || !isLoopback(host))
  return usable && joinHostPort(isWildcard(usable.host) ? advertised : usable.host, usable.port)
}

/** The fields of an agent's `DebugConfig` that say where and for which domain it serves DNS. */
export interface DnsListeners {
  DNSAddrs?: string[] | null
  DNSDomain?: string
  AdvertiseAddrLAN?: string
}

/** Sends the agent a real query, if it runs on this machine. @returns a finding if there is no response */
export async function checkDnsPort(settings: DnsListeners, signal: AbortSignal): Promise<Finding | undefined> {
  const { DNSAddrs, DNSDomain = 'consul.', AdvertiseAddrLAN = '' } = settings
  const overUdp = (DNSAddrs ?? []).flatMap((url) => (url.startsWith('udp://') ? url.slice('udp://'.length) : []))
  const server = isOwnAddress(AdvertiseAddrLAN) ? reachable(overUdp, AdvertiseAddrLAN) : undefined
  if (server === undefined || splitHostPort(server).port === 0) return undefined
  const { port } = splitHostPort(server)
  // This name needs neither a token nor a server.
  const { code, outcome } = await queryDns(`7f000001.addr.${DNSDomain}`, 'A', [server], signal)
  if (code !== undefined || signal.aborted) return undefined
  return {
    Severity: 'critical',
    Check: 'dns-port',
    Summary: `Queries to the agent's DNS port ${server} get no response over UDP.`,
    Evidence: [`a query from this machine got ${outcome}`],
    Remedy: `Allow UDP port ${port} in this machine's firewall.`,
    Manual: 'guides/ports.md#firewall-rules',
  }
}

/** Asks for an SOA record, which an agent gives for every name in its domain, whatever its token may read. */
export async function checkForwarding(
  { Domain, Addresses }: DnsExplanation['Agent'],
  { resolvers, signal }: { resolvers?: readonly string[]; signal: AbortSignal },
): Promise<Finding> {
  const domain = Domain.slice(0, -1)
  const name = `consul.service.${Domain}`
  const { outcome, records, servers } = await queryDns(name, 'SOA', resolvers, signal)
  const isForwarded = (records[0] as { nsname?: string } | undefined)?.nsname === `ns.${domain}`
  const result = isForwarded ? 'the record of an agent' : outcome
  const Evidence = [`${servers.join(', ')} was asked for the SOA record of ${name} and gave ${result}`]
  const finding = { Severity: 'info', Evidence, Manual: 'guides/dns-forwarding.md' } as const
  if (isForwarded) {
    return { ...finding, Check: 'dns-forwarded', Summary: `This host's resolver forwards the domain ${domain}.` }
  }
  const missing = {
    ...finding,
    Check: 'dns-not-forwarded',
    Summary: `This host's resolver does not forward the domain ${domain}, so programs here find the name only if they ask the agent directly.`,
    Remedy: `Configure the resolver to forward ${domain} to the agent's DNS port. "consul dns setup" does that for systemd-resolved and dnsmasq, and otherwise prints the steps.`,
  }
  if (!LOCAL_RESOLVERS.includes(servers[0] ?? '') || Addresses[0] === undefined) return missing
  const { host, port } = splitHostPort(Addresses[0])
  const address = joinHostPort(isWildcard(host) ? '127.0.0.1' : host, port)
  // sudo drops the token with which the command could ask the agent for these.
  return { ...missing, Commands: [shell`sudo consul dns setup -dns-addr=${address} -domain=${domain} -apply`] }
}

function isOwnAddress(ip: string): boolean {
  return Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === ip))
}
