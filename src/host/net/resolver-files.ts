/** Reads the system resolver's configuration: hosts(5), resolv.conf(5) and nsswitch.conf(5). */
import { readFileSync, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname } from 'node:os'
import { isLinux, isWindows } from '../process/platform/os.ts'

export interface ResolverSettings {
  /** Addresses by lower-case name, without a final dot. */
  hosts: ReadonlyMap<string, string[]>
  /** When the system reads the hosts file. */
  hostsOrder: 'before-dns' | 'after-dns' | 'never'
  /** The addresses of the name servers. */
  servers: readonly string[]
  /** Without final dots, so the root is "". */
  search: readonly string[]
  /** A name with at least this many dots is tried as it is before the search domains. */
  ndots: number
  timeoutMs: number
  attempts: number
  usesTcp: boolean
  /** A name without dots is tried only in the search domains. */
  skipsSingleLabel: boolean
  /** The system has no sources for this name but the hosts file and DNS, in this order. */
  isComplete(name: string): boolean
}

const HOSTS = isWindows ? `${process.env.SystemRoot ?? 'C:\\Windows'}\\System32\\drivers\\etc\\hosts` : '/etc/hosts'

/** Defaults of Red Hat and of desktops. They know only single labels, the machine's own name and `LOCAL_DOMAINS`. */
const LOCAL_SOURCES = /\bmyhostname |\bmdns[46]?_minimal (?:\[NOTFOUND=return\] )?/g
const LOCAL_DOMAINS = /\.(?:local|localhost|localdomain)$/

/** glibc, musl and Go ignore further name servers. */
const SERVERS_MAX = 3

const hosts = cachedFile(HOSTS, parseHosts)
const resolvConf = cachedFile('/etc/resolv.conf', (text) => parseResolvConf(text, hostname(), process.env))
const nsswitch = cachedFile('/etc/nsswitch.conf', (text) => ({
  isComplete: isLinux ? parseNsswitch(text, hostname()) : () => false,
  hostsOrder: parseHostsOrder(text),
}))

export function readResolverSettings(): ResolverSettings {
  return { ...resolvConf(), hosts: hosts(), ...nsswitch() }
}

/** Whether this is the host name, or a name that the hosts file takes away from DNS. @param name as from `hostsKey` */
export function isMachineName(name: string): boolean {
  return name === hostsKey(hostname()) || hosts().has(name)
}

export function hostsKey(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

export function parseHosts(text: string): Map<string, string[]> {
  const found = new Map<string, string[]>()
  for (const [address = '', ...names] of wordsByLine(text)) {
    if (isIP(address) === 0) continue
    for (const name of names.map(hostsKey)) {
      const addresses = found.get(name) ?? []
      if (!addresses.includes(address)) found.set(name, [...addresses, address])
    }
  }
  // Windows does not list it.
  if (!found.has('localhost')) found.set('localhost', ['127.0.0.1', '::1'])
  return found
}

export function parseResolvConf(text: string, ownName: string, { LOCALDOMAIN, RES_OPTIONS }: NodeJS.ProcessEnv) {
  // A keyword must start its line.
  const effective = text.replace(/^[ \t].*/gm, '')
  const lines = wordsByLine(`${effective}\noptions ${RES_OPTIONS ?? ''}\n${LOCALDOMAIN ? `search ${LOCALDOMAIN}` : ''}`)
  const options = lines.filter(([key]) => key === 'options').flat()
  const option = (name: string, fallback: number, min: number, max: number) => {
    const value = Number(options.findLast((word) => word.startsWith(`${name}:`))?.slice(name.length + 1))
    return Number.isInteger(value) ? Math.min(max, Math.max(min, value)) : fallback
  }
  const ownDomain = ownName.includes('.') ? [ownName.slice(ownName.indexOf('.') + 1)] : []
  const domains = lines.findLast(([key]) => key === 'search' || key === 'domain')?.slice(1) ?? ownDomain
  return {
    servers: lines
      .flatMap(([key, host = '']) => (key === 'nameserver' && isIP(host) ? host : []))
      .slice(0, SERVERS_MAX),
    search: domains.map((domain) => domain.replace(/\.$/, '')),
    ndots: option('ndots', 1, 0, 15),
    timeoutMs: 1000 * option('timeout', 5, 1, 30),
    attempts: option('attempts', 2, 1, 5),
    usesTcp: options.includes('use-vc'),
    skipsSingleLabel: options.includes('no-tld-query'),
  }
}

/** @returns whether the system looks a name up only in the hosts file and in DNS */
export function parseNsswitch(text: string, ownName: string): (name: string) => boolean {
  const sources = sourcesOf(text).join(' ')
  if (sources === 'files dns') return () => true
  if (`${sources} `.replace(LOCAL_SOURCES, '') !== 'files dns ') return () => false
  return (given) => {
    const name = hostsKey(given)
    return name.includes('.') && name !== ownName.toLowerCase() && !LOCAL_DOMAINS.test(name)
  }
}

/** systemd-resolved reads the hosts file too. */
export function parseHostsOrder(text: string): ResolverSettings['hostsOrder'] {
  const sources = sourcesOf(text)
  const at = sources.findIndex((source) => source === 'files' || source === 'resolve')
  if (at < 0) return 'never'
  return sources.slice(0, at).includes('dns') ? 'after-dns' : 'before-dns'
}

function sourcesOf(nsswitchText: string): string[] {
  const line = wordsByLine(nsswitchText.replaceAll(':', ': ')).find(([key]) => key === 'hosts:')
  return line?.slice(1) ?? ['files', 'dns']
}

function wordsByLine(text: string): string[][] {
  return text.split('\n').map((line) => line.split(/[#;]/, 1)[0]!.match(/\S+/g) ?? [])
}

/** Parses a file again when it has changed. Synchronous, since libuv's threads may all be taken. */
function cachedFile<T>(path: string, parse: (text: string) => T): () => T {
  let cached: { version: string; value: T } | undefined
  return () => {
    try {
      const { ino, size, mtimeMs } = statSync(path)
      const version = `${ino} ${size} ${mtimeMs}`
      if (cached?.version !== version) cached = { version, value: parse(readFileSync(path, 'latin1')) }
      return cached.value
    } catch {
      return parse('')
    }
  }
}
