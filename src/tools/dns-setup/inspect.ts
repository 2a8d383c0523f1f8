/** Reads the state of this host's resolver. It changes nothing, and needs no root. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { isActive, isSystemdRunning, propertiesOf, runProgram } from '../take-over/systemd.ts'
import { FOLDER_OPTION, readDnsmasqOptions } from './dnsmasq-options.ts'
import type { HostFacts, Resolver } from './facts.ts'
import { DOCKER_FILE, isDomain, normalDomain } from './plan.ts'
import { DNSMASQ_FOLDER, PATHS } from './texts.ts'

const RESOLVERS: readonly Resolver[] = ['systemd-resolved', 'dnsmasq']
/** Where systemd looks for the programs of a unit. */
const PROGRAM_FOLDERS = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin']

const read = (path: string) => attempt(() => readFileSync(path, 'utf8')) ?? ''
const list = (folder: string) => attempt(() => readdirSync(folder)) ?? []
const locate = (program: string) => PROGRAM_FOLDERS.map((folder) => join(folder, program)).find(existsSync)

export async function inspectHost(): Promise<HostFacts> {
  const hasSystemd = isSystemdRunning()
  const { Version = '0' } = hasSystemd ? await propertiesOf(undefined, ['Version']) : {}
  const running: Resolver[] = []
  for (const resolver of hasSystemd ? RESOLVERS : []) if (await isActive(resolver)) running.push(resolver)
  const resolvConf = read('/etc/resolv.conf')
  const nameservers = [...resolvConf.matchAll(/^nameserver[ \t]+(\S+)/gm)].map((match) => match[1]!)
  return {
    systemdVersion: Number(/\d+/.exec(Version)?.[0] ?? 0),
    running,
    nameservers: nameservers.filter((server) => isIP(server) !== 0),
    searchDomains: searchDomainsOf(resolvConf),
    addresses: Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address)),
    interfaces: list('/sys/class/net'),
    programs: ['ip', 'iptables', 'docker', 'podman'].filter(locate),
    usesFallback: running.includes('systemd-resolved') && (await usesFallback()),
    dnsmasqLines: running.includes('dnsmasq') ? readDnsmasqOptions(await dnsmasqArguments()) : [],
    dnsmasqError: running.includes('dnsmasq') ? await testDnsmasq() : undefined,
    files: Object.fromEntries(PATHS.filter(existsSync).map((path) => [path, read(path)])),
    dockerSettings: read(DOCKER_FILE),
  }
}

async function usesFallback(): Promise<boolean> {
  const status = await runProgram('resolvectl', ['status']).catch(() => '')
  return status.includes('Fallback DNS Servers') && !/^ *DNS Servers/m.test(status)
}

/** Without a `search` or `domain` line, the C library takes the domain of the host's name. */
function searchDomainsOf(resolvConf: string): string[] {
  const line = [...resolvConf.matchAll(/^(?:search|domain)[ \t]+(.*)/gm)].at(-1)?.[1]
  return (line ?? hostname().replace(/^[^.]*\.?/, '')).split(/\s+/).map(normalDomain).filter(isDomain)
}

async function dnsmasqArguments(): Promise<string[]> {
  const { MainPID } = await propertiesOf('dnsmasq', ['MainPID'])
  return read(`/proc/${MainPID}/cmdline`).split('\0').slice(1)
}

/** A mistake that was made since its start would turn our restart into an outage, which no undo could end. */
async function testDnsmasq(): Promise<string | undefined> {
  const program = locate('dnsmasq')
  // Other users may be unable to read the files.
  if (program === undefined || process.getuid?.() !== 0) return undefined
  const folder = existsSync(DNSMASQ_FOLDER) ? [`--${FOLDER_OPTION}`] : []
  return runProgram(program, ['--test', ...folder]).then(
    () => undefined,
    (error: unknown) => messageOf(error).replace(/^.*? failed: (dnsmasq: )?/, ''),
  )
}
