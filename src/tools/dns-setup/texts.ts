/** The files that `consul dns setup` writes. They do not run `consul`, so they work wherever the agent is. */
import { isIPv6 } from 'node:net'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Agent, Files } from './facts.ts'

export const UNIT = 'consul-dns.service'
export const UNIT_FILE = `/etc/systemd/system/${UNIT}`
export const RESOLVED_FILE = '/etc/systemd/resolved.conf.d/consul-dns-setup.conf'
export const DNSMASQ_FOLDER = '/etc/dnsmasq.d'
export const DNSMASQ_FILE = `${DNSMASQ_FOLDER}/consul-dns-setup.conf`
export const PATHS = [UNIT_FILE, RESOLVED_FILE, DNSMASQ_FILE]

export const LINK = 'consul-dns'
/**
 * The link's address. Unlike that of an engine's bridge, it is the same on all hosts and exists from the boot on. It is
 * from a network for documentation (RFC 5737) that counts as neither private nor public: with an address such as
 * 169.254.1.1, an agent without `bind_addr` would find several private addresses, and no longer start.
 */
export const ADDRESS = '198.51.100.53'
const CHAIN = 'CONSUL-DNS'
const MARK = '# Written by "consul dns setup". To remove it: consul dns setup -undo'

/** The interfaces from which containers may query, in iptables' notation, and exceptions to them. */
export interface Admitted {
  interfaces: string[]
  except: string[]
}

export const ownFiles = (files: Files): Files =>
  Object.fromEntries(Object.entries(files).filter(([, text]) => text.startsWith(MARK)))

/** The interfaces that the unit among these files admits; none unless it serves containers. */
export const admittedBy = (files: Files): string[] => files[UNIT_FILE]?.match(/(?<= -i )\S+(?= -j ACCEPT$)/gm) ?? []

const fileOf = (lines: readonly string[]) => `${[MARK, ...lines].join('\n')}\n`

/**
 * systemd-resolved treats the servers of one list as interchangeable, so the agent gets a link of its own instead of a
 * place in the global `DNS=`. That link gets no query for any other name.
 */
export function resolvedFiles({ host, port }: Agent, zones: readonly string[], admitted: Admitted | undefined): Files {
  const resolver = 'systemd-resolved.service'
  const settings = [
    ...['default-route', 'llmnr', 'mdns', 'dnssec', 'dnsovertls'].map((name) => `${name} ${LINK} no`),
    `domain ${LINK} ${zones.map((zone) => `~${zone}`).join(' ')}`,
    `dns ${LINK} ${joinHostPort(host, port)}`,
  ]
  const unit = unitOf(admitted, {
    order: [`After=${resolver}`, `PartOf=${resolver}`],
    service: [
      'Type=oneshot',
      'RemainAfterExit=yes',
      localRoute(host),
      ...settings.map((setting) => `ExecStart=resolvectl ${setting}`),
    ],
    wantedBy: `multi-user.target ${resolver}`,
  })
  if (admitted === undefined) return { [UNIT_FILE]: unit }
  // It can bind this address before the link exists.
  return { [UNIT_FILE]: unit, [RESOLVED_FILE]: fileOf(['[Resolve]', `DNSStubListenerExtra=${ADDRESS}`]) }
}

/**
 * systemd-resolved sends a link's queries through that link. It exempts loopback addresses only from 251.9 on, and the
 * host's other addresses from 255.5 on. With this route, Linux delivers them locally on every version. It ends with the
 * link, and other traffic finds its route in an earlier table. IPv6 has no table `default`.
 *
 * A failure is ignored, since newer versions work without it, as they must if the link cannot have IPv6.
 */
const localRoute = (host: string) =>
  `ExecStart=-ip route add local ${host} dev ${LINK} table ${isIPv6(host) ? 'main' : 'default'}`

/**
 * How containers reach dnsmasq:
 * - `as-is`: it listens on all addresses, which a `listen-address` would end.
 * - `listen`: it gets one more address.
 * - `relay`: with `bind-interfaces`, it would not start while that address is missing, so a second dnsmasq listens there.
 */
export type DnsmasqAccess = 'as-is' | 'listen' | 'relay'

export function dnsmasqFiles(
  { host, port }: Agent,
  zones: readonly string[],
  containers: { admitted: Admitted; access: DnsmasqAccess; nameserver: string } | undefined,
): Files {
  const lines = zones.flatMap((zone) => [`server=/${zone}/${host}#${port}`, `rebind-domain-ok=/${zone}/`])
  if (containers === undefined) return { [DNSMASQ_FILE]: fileOf(lines) }
  const { admitted, access, nameserver } = containers
  if (access === 'listen') lines.push(`listen-address=${ADDRESS}`)
  const relay = [
    'ExecStart=dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --cache-size=0 \\',
    `  --bind-interfaces --listen-address=${ADDRESS} --server=${nameserver}`,
    'Restart=on-failure',
    // The first dnsmasq keeps the address until its restart, if it has had it before.
    'RestartSec=1',
  ]
  const service = access === 'relay' ? relay : ['Type=oneshot', 'RemainAfterExit=yes', 'ExecStart=true']
  // Each start of dnsmasq brings the link up first, so it finds the address even if it gets `bind-interfaces` later.
  const resolver = 'dnsmasq.service'
  const unit = unitOf(admitted, { order: [`Before=${resolver}`], service, wantedBy: `multi-user.target ${resolver}` })
  return { [UNIT_FILE]: unit, [DNSMASQ_FILE]: fileOf(lines) }
}

const JUMPS = ['udp', 'tcp'].map((kind) => `INPUT -d ${ADDRESS} -p ${kind} --dport 53 -j ${CHAIN}`)
/** Without one of these rules of iptables, neighbors can query the containers' address. */
export const CLOSING_RULES = [`${CHAIN} -j DROP`, ...JUMPS]

/** The unit that owns the link. The firewall rules exist for as long as the address does. */
function unitOf(admitted: Admitted | undefined, parts: { order: string[]; service: string[]; wantedBy: string }) {
  const jumps = admitted ? JUMPS : []
  const iptables = (key: string, rules: string[]) => (admitted ? rules.map((rule) => `${key}iptables -w ${rule}`) : [])
  return fileOf([
    '[Unit]',
    "Description=Forwarding of Consul's DNS domain",
    'After=network-pre.target',
    ...parts.order,
    '',
    '[Service]',
    // Linux accepts packets for an address on any interface, so a neighbor could reach it otherwise.
    ...iptables('ExecStartPre=-', [`-N ${CHAIN}`]),
    ...iptables('ExecStartPre=', [
      ...(admitted?.except ?? []).map((name) => `-A ${CHAIN} -i ${name} -j DROP`),
      ...(admitted?.interfaces ?? []).map((name) => `-A ${CHAIN} -i ${name} -j ACCEPT`),
      `-A ${CHAIN} -j DROP`,
      ...jumps.map((jump) => `-I ${jump}`),
    ]),
    `ExecStartPre=-sh -c 'ip link delete ${LINK} 2>/dev/null'`,
    // Some kernels lack dummy links. A bridge without ports does the same.
    `ExecStartPre=sh -c 'ip link add ${LINK} type dummy || ip link add ${LINK} type bridge'`,
    // systemd-resolved ignores a link whose addresses have a narrower scope.
    `ExecStartPre=ip address add ${ADDRESS}/32 scope site dev ${LINK}`,
    `ExecStartPre=ip link set ${LINK} up`,
    ...parts.service,
    `ExecStopPost=-ip link delete ${LINK}`,
    ...iptables('ExecStopPost=-', [...jumps.map((jump) => `-D ${jump}`), `-F ${CHAIN}`, `-X ${CHAIN}`]),
    '',
    '[Install]',
    `WantedBy=${parts.wantedBy}`,
  ])
}
