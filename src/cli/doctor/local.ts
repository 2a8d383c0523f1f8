/** Examines an agent's configuration files and its machine, for an agent that does not start or cannot join. */

import { createSocket } from 'node:dgram'
import { readFile, stat } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { loadConfig } from '../../agent/config/build.ts'
import { nodeConfigDisk, readSources } from '../../agent/config/input/files.ts'
import { secretsIn } from '../../agent/config/input/secrets.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { within } from '../../agent/diagnostics/probes.ts'
import { checkRejoinAge } from '../../agent/raft/last-seen.ts'
import { attempt } from '../../base/attempt.ts'
import { codeOf } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort, socketPath } from '../../base/net/host-port.ts'
import { userOf } from '../../host/consul-data/in-use.ts'
import { rejectConsulDataDir } from '../../host/disk/disk.ts'
import type { Address, Host } from '../../host/host.ts'
import { isWildcard } from '../../host/net/wildcard.ts'
import { diskUsage } from '../../host/process/usage.ts'
import type { LocalFacts } from './facts.ts'
import { type Finding, shell } from './finding.ts'
import { tryJoining } from './local-join.ts'

const CONNECT_MS = 1_000
/** A server needs room for a new segment of its log. */
const FREE_BYTES_MIN = 1 << 20

export interface LocalConfig {
  facts: LocalFacts
  /** Undefined if the configuration is invalid. */
  config?: RuntimeConfig
}

/** Loads the configuration as the agent would, and registers its secrets for redaction. */
export function loadLocal(host: Host, paths: readonly string[], args: readonly string[]): LocalConfig {
  const facts = { paths, obstacles: [] }
  try {
    const { config, warnings } = loadConfig({ args, hostname: host.hostname(), interfaces: host.interfaces() })
    for (const secret of secretsIn(config.settings)) host.log.secrets.hide(secret)
    const { nodeName: name, dataDir, server: isServer, acl } = config
    const lacksAgentToken = acl.enabled && acl.defaultPolicy === 'deny' && !acl.tokens.agent && !acl.tokens.default
    return {
      config,
      facts: { ...facts, warnings, agent: { name, dataDir, isServer, lacksAgentToken } },
    }
  } catch (error) {
    // A setting may be missing because its file was skipped.
    const warnings = attempt(() => readSources(paths, '', nodeConfigDisk).warnings) ?? []
    // The message may quote a value, and without a configuration it is not known which values are secret.
    return { facts: { ...facts, warnings, configError: messageOf(error).replace(LIKE_A_SECRET, 'hidden') } }
  }
}

const LIKE_A_SECRET = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[A-Za-z0-9+/]{22,}={1,2}/gi

/** The address of the configured agent's HTTP API, as seen from its own machine. */
export function httpAddressOf({ ports, addresses }: RuntimeConfig): string | undefined {
  const scheme = ports.http > 0 ? 'http' : 'https'
  const [first] = addresses[scheme]
  if (first === undefined || socketPath(first) !== undefined) return first
  return ports[scheme] > 0
    ? `${scheme}://${joinHostPort(isWildcard(first) ? '127.0.0.1' : first, ports[scheme])}`
    : undefined
}

/** @param responds whether the agent's HTTP API does */
export async function examineMachine(
  host: Host,
  { facts, config }: LocalConfig,
  responds: boolean,
  hasUnit: boolean,
): Promise<LocalFacts> {
  if (config === undefined) return facts
  const joining = tryJoining(host, config)
  if (responds || config.dataDir === '') return { ...facts, join: await joining }
  const examined = within(host, examineStart(host, config, hasUnit)).catch((error: unknown) => ({
    obstacles: [dataDirFinding(config, `cannot be examined: ${messageOf(error)}`, 'Check its disk and its mount.')],
  }))
  return { ...facts, ...(await examined), join: await joining }
}

async function examineStart(host: Host, config: RuntimeConfig, hasUnit: boolean) {
  const inUse = await userOf(config.dataDir, []).catch(() => undefined)
  if (inUse !== undefined) return { inUse, obstacles: [] }
  const [directory, ports] = await Promise.all([dataDirObstacle(host, config, hasUnit), portObstacles(host, config)])
  return { obstacles: [...(directory === undefined ? [] : [directory]), ...ports] }
}

function dataDirFinding(
  { dataDir }: RuntimeConfig,
  problem: string,
  Remedy: string,
  more: Partial<Finding> = {},
): Finding {
  const Summary = `The agent cannot start, because its data directory ${dataDir} ${problem}.`
  return {
    Severity: 'critical',
    Check: 'data-dir',
    Summary,
    Evidence: [],
    Remedy,
    Manual: 'guides/troubleshooting.md#the-agent-does-not-start',
    ...more,
  }
}

async function dataDirObstacle(host: Host, config: RuntimeConfig, hasUnit: boolean): Promise<Finding | undefined> {
  const { dataDir, server, bootstrap, serverRejoinAgeMax: ageMaxMs } = config
  const found = await stat(dataDir).catch(() => undefined)
  if (found === undefined) return undefined
  if (!found.isDirectory()) return dataDirFinding(config, 'is a file', 'Set data_dir to a directory.')
  const foreign = await rejectConsulDataDir(dataDir, 'it').then(() => '', messageOf)
  if (/HashiCorp Consul/.test(foreign)) {
    const Remedy = 'Convert it with "consul migrate data", or start with an empty directory.'
    return dataDirFinding(config, "is in Consul's format", Remedy, { Evidence: [foreign], Manual: 'guides/migrate.md' })
  }
  const user = await agentUser(hasUnit)
  const foreignFile = user && (await firstUnusable(dataDir, user.uid))
  if (user !== undefined && foreignFile !== undefined) {
    return dataDirFinding(config, `is not writable for the user ${user.name}`, 'Give the directory to that user.', {
      Evidence: [`${foreignFile} belongs to another user`],
      Commands: [shell`sudo chown -R ${user.name}: ${dataDir}`],
    })
  }
  if ((await diskUsage(dataDir)).AvailableBytes < FREE_BYTES_MIN)
    return dataDirFinding(config, 'is on a full disk', 'Free space there. Never delete files in raft/.')
  const disk = {
    readFile: (name: string) => readFile(join(dataDir, name)).catch(() => undefined),
    writeFile: async () => {},
  }
  const servers = server && !bootstrap ? 2 : 1
  const tooOld = await checkRejoinAge({ host, disk, dataDir, servers, ageMaxMs, log: host.log }).then(
    () => '',
    messageOf,
  )
  if (tooOld === '') return undefined
  const Remedy =
    'If the other servers work, start this one with an empty directory. If all were off, raise server_rejoin_age_max.'
  return dataDirFinding(config, 'is older than server_rejoin_age_max', Remedy, { Evidence: [tooOld] })
}

/** The package's unit runs the agent as `consul`. Without the unit, it is presumably the user who asks. */
async function agentUser(hasUnit: boolean): Promise<{ name: string; uid: number } | undefined> {
  const passwords = hasUnit ? await readFile('/etc/passwd', 'utf8').catch(() => '') : ''
  const unitUid = /^consul:[^:]*:(\d+):/m.exec(passwords)?.[1]
  if (unitUid !== undefined) return { name: 'consul', uid: Number(unitUid) }
  const uid = process.getuid?.() ?? 0
  return uid === 0 ? undefined : { name: userInfo().username, uid }
}

const WRITABLE_BY_OTHERS = 0o022

/** An agent that was once started as root leaves such files behind. */
async function firstUnusable(dataDir: string, uid: number): Promise<string | undefined> {
  for (const name of ['', 'proconsul.lock', 'node-id', 'serf', 'raft']) {
    const found = await stat(join(dataDir, name)).catch(() => undefined)
    if (found !== undefined && found.uid !== uid && (found.mode & WRITABLE_BY_OTHERS) === 0) return join(dataDir, name)
  }
  return undefined
}

async function portObstacles(
  host: Host,
  { ports, addresses, gossip, bindAddr, server }: RuntimeConfig,
): Promise<Finding[]> {
  const listeners: [key: string, port: number, hosts: readonly string[], hasUdp?: true][] = [
    ['serf_lan', ports.serfLan, [gossip.lan.bindAddr], true],
    ['serf_wan', server ? ports.serfWan : -1, [gossip.wan.bindAddr], true],
    ['server', server ? ports.server : -1, [bindAddr]],
    ['http', ports.http, addresses.http],
    ['https', ports.https, addresses.https],
    ['dns', ports.dns, addresses.dns, true],
  ]
  const all = listeners.flatMap(([key, port, hosts, hasUdp]) =>
    port <= 0
      ? []
      : hosts
          .filter((each) => socketPath(each) === undefined)
          .map((each) => portObstacle(host, key, { host: each, port }, hasUdp)),
  )
  return (await Promise.all(all)).flat()
}

async function portObstacle(host: Host, key: string, at: Address, hasUdp = false): Promise<Finding[]> {
  const base = { Severity: 'critical', Manual: 'guides/ports.md#ports-of-an-agent' } as const
  if ((await udpBindError({ ...at, port: 0 })) === 'EADDRNOTAVAIL') {
    const Summary = `The agent cannot start, because this machine does not have the address ${at.host}.`
    const Remedy = "Set bind_addr, client_addr and addresses to this machine's own. For NAT, use advertise_addr."
    return [{ ...base, Check: 'config', Summary, Evidence: [`the port ${key} is to listen there`], Remedy }]
  }
  const conn = await host
    .dial({ ...at, host: isWildcard(at.host) ? '127.0.0.1' : at.host }, CONNECT_MS)
    .catch(() => undefined)
  conn?.destroy()
  const isUdpTaken = conn === undefined && hasUdp && (await udpBindError(at)) === 'EADDRINUSE'
  if (conn === undefined && !isUdpTaken) return []
  return [
    {
      ...base,
      Check: 'port-in-use',
      Summary: `The agent cannot start, because another process has its ${isUdpTaken ? 'UDP' : 'TCP'} port ${at.port}.`,
      Evidence: [`${joinHostPort(at.host, at.port)} (ports.${key}) is in use, and no agent holds the data directory`],
      Remedy: `Find the process with "sudo ss -tulpn", and stop it or change ports.${key}.`,
    },
  ]
}

/** UDP has no connection to try, so this binds the port for a moment. @returns the system's error code, if any */
function udpBindError({ host, port }: Address): Promise<string | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4')
  return new Promise<string | undefined>((resolve) => {
    socket.once('error', (error) => resolve(codeOf(error)))
    socket.bind(port, host, () => resolve(undefined))
  }).finally(() => socket.close())
}
