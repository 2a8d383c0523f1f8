/**
 * The NAT rules that send a network namespace's TCP traffic through its transparent proxy. Chains have Consul's names.
 */
import { isIP } from 'node:net'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort, splitHostPort } from '../../base/net/host-port.ts'
import { Settings } from '../../core/xds/common/settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Registration } from './registration.ts'

export const DEFAULT_OUTBOUND_PORT = 15_001

const INBOUND = 'CONSUL_PROXY_INBOUND'
const INBOUND_REDIRECT = 'CONSUL_PROXY_IN_REDIRECT'
const OUTBOUND = 'CONSUL_PROXY_OUTPUT'
const OUTBOUND_REDIRECT = 'CONSUL_PROXY_REDIRECT'
const DNS = 'CONSUL_DNS_REDIRECT'
const OWN_JUMP = new RegExp(`^-A (OUTPUT|PREROUTING) .*-j (${INBOUND}|${OUTBOUND}|${DNS})$`)

/** Ports, addresses, user names and their ranges. Nothing in them can end an argument or start an option. */
const WORD = /^[\w:][\w.:/,$-]*$/

export type Family = 4 | 6

export interface ProxyPorts {
  inboundPort: number
  outboundPort: number
  /** Ports that stay reachable without the proxy. */
  excludedInboundPorts: readonly string[]
}

export interface Redirection extends ProxyPorts {
  proxyUid: string
  excludedOutboundPorts: readonly string[]
  excludedCidrs: readonly string[]
  excludedUids: readonly string[]
  /** Leaves IPv6 traffic alone. */
  skipIpv6?: boolean | undefined
  /** "" and 0 if they are not set. */
  dns: { ip: string; port: number }
}

/**
 * A sidecar's ports. Its metrics, exposed paths and exposed checks are meant for clients outside the mesh.
 * @param checks the agent's checks
 */
export function proxyPorts({ Port, Proxy: proxy }: Registration, checks: readonly HealthCheck[]): ProxyPorts {
  const config = new Settings(proxy.Config, 'Proxy.Config', (message) => {
    throw new Error(message.replace(/^ignoring/, 'invalid'))
  })
  const metrics = ['envoy_prometheus_bind_addr', 'envoy_stats_bind_addr'].map((key) => {
    const address = config.string(key)
    try {
      return address ? splitHostPort(address).port : 0
    } catch (error) {
      throw new Error(`invalid Proxy.Config.${key}: ${messageOf(error)}`)
    }
  })
  const paths = (proxy.Expose?.Paths ?? []).map((path) => path.ListenerPort)
  const exposed = checks.filter((check) => check.ServiceName === proxy.DestinationServiceName)
  return {
    inboundPort: config.integer('bind_port') || Port,
    outboundPort: proxy.TransparentProxy?.OutboundListenerPort || DEFAULT_OUTBOUND_PORT,
    excludedInboundPorts: [...metrics, ...paths, ...exposed.map((check) => check.ExposedPort)]
      .filter(Boolean)
      .map(String),
  }
}

/**
 * The input of `iptables-restore --noflush`, or of `ip6tables-restore`, which applies all of it or nothing. It replaces
 * the rules of an earlier run.
 * @param current the output of `iptables -t nat -S`
 * @throws Error if a value is invalid
 */
export function restoreInput(redirection: Redirection, current: string, family: Family = 4): string {
  const { proxyUid, excludedUids, excludedOutboundPorts, excludedInboundPorts } = redirection
  const isSkipped = family === 6 && redirection.skipIpv6
  const lines = [
    '*nat',
    // Declaring a chain creates or empties it.
    ...[INBOUND, INBOUND_REDIRECT, OUTBOUND, OUTBOUND_REDIRECT, DNS].map((chain) => `:${chain} - [0:0]`),
    ...current.split('\n').flatMap((rule) => (OWN_JUMP.test(rule) ? [rule.replace('-A', '-D')] : [])),
    ...(isSkipped ? [] : [...dnsRules(redirection.dns, family), `-A OUTPUT -p tcp -j ${OUTBOUND}`]),
    ...[proxyUid, ...excludedUids].map(
      (uid) => `-A ${OUTBOUND} -m owner --uid-owner ${word('user ID', uid)} -j RETURN`,
    ),
    ...exemptCidrs(redirection, family).map((cidr) => `-A ${OUTBOUND} -d ${cidr} -j RETURN`),
    ...excludedOutboundPorts.map((each) => `-A ${OUTBOUND} -p tcp --dport ${word('port', each)} -j RETURN`),
    `-A ${OUTBOUND} -j ${OUTBOUND_REDIRECT}`,
    `-A ${OUTBOUND_REDIRECT} -p tcp -j REDIRECT --to-ports ${port('outbound', redirection.outboundPort)}`,
    ...(isSkipped ? [] : [`-A PREROUTING -p tcp -j ${INBOUND}`]),
    ...excludedInboundPorts.map((each) => `-A ${INBOUND} -p tcp --dport ${word('port', each)} -j RETURN`),
    `-A ${INBOUND} -p tcp -j ${INBOUND_REDIRECT}`,
    `-A ${INBOUND_REDIRECT} -p tcp -j REDIRECT --to-ports ${port('inbound', redirection.inboundPort)}`,
    'COMMIT',
  ]
  return `${lines.join('\n')}\n`
}

/**
 * With a port, only queries to port 53 of that address are redirected, so that the DNS server can reach its recursors.
 */
function dnsRules(dns: Redirection['dns'], family: Family): string[] {
  const ip = dnsTarget(dns, family)
  if (ip === undefined) return []
  const [only, target] = dns.port === 0 ? ['', ip] : [` -d ${ip}`, joinHostPort(ip, port('DNS', dns.port))]
  return ['udp', 'tcp'].flatMap((protocol) => [
    `-A OUTPUT -p ${protocol}${only} --dport 53 -j ${DNS}`,
    `-A ${DNS} -p ${protocol}${only} --dport 53 -j DNAT --to-destination ${target}`,
  ])
}

/** @returns undefined unless queries are redirected to an address of this family */
export function dnsTarget(dns: Redirection['dns'], family: Family): string | undefined {
  if (dns.ip === '' && dns.port === 0) return undefined
  const ip = dns.ip || '127.0.0.1'
  if (isIP(ip) === 0 || ip.includes('%'))
    throw new Error(`invalid DNS address ${JSON.stringify(ip)}: expected an IP address`)
  return isIP(ip) === family ? ip : undefined
}

/** The loopback address and the excluded networks of one family. */
export function exemptCidrs({ excludedCidrs }: Redirection, family: Family): string[] {
  const all = ['127.0.0.1/32', '::1/128', ...excludedCidrs].flatMap((list) => word('CIDR block', list).split(','))
  return all.filter((cidr) => (cidr.includes(':') ? 6 : 4) === family).map((cidr) => word('CIDR block', cidr))
}

export function word(what: string, text: string): string {
  if (!WORD.test(text)) throw new Error(`invalid ${what} ${JSON.stringify(text)}`)
  return text
}

export function port(what: string, value: number): number {
  if (!(value >= 1 && value <= 65_535)) throw new Error(`invalid ${what} port ${value}: expected 1 to 65535`)
  return value
}
