/** Examines an agent's configuration files and its machine, for an agent that does not start or cannot join. */

import { execFile } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import { loadConfig } from '../../agent/config/build.ts'
import { debugConfig } from '../../agent/config/debug/debug-config.ts'
import { nodeConfigDisk, readSources } from '../../agent/config/input/files.ts'
import { secretsIn, withoutLikelySecrets } from '../../agent/config/input/secrets.ts'
import { gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { EnrollmentFolder } from '../../agent/enrollment/folder.ts'
import { permitState } from '../../agent/enrollment/permit.ts'
import { errorOf, within } from '../../agent/operations/diagnostics/probes.ts'
import { SEED_MARKER } from '../../agent/raft/seed.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort, socketPath } from '../../base/net/host-port.ts'
import { userOf } from '../../host/consul-data/in-use.ts'
import type { Host } from '../../host/host.ts'
import { isWildcard } from '../../host/net/wildcard.ts'
import type { LocalFacts } from './facts.ts'
import { parseFailureOf } from './finding.ts'
import { dataDirFinding, fileObstacles, userControlling } from './local-files.ts'
import { tryJoining } from './local-join.ts'
import { portObstacles } from './local-ports.ts'

export interface LocalConfig {
  facts: LocalFacts
  /** Undefined if the configuration is invalid. */
  config?: RuntimeConfig
  /** The configuration files and the certificates, which the agent must be able to read. */
  files?: string[]
}

/** Loads the configuration as the agent would, and registers its secrets for redaction. */
export function loadLocal(host: Host, paths: readonly string[], args: readonly string[]): LocalConfig {
  const facts = { paths, obstacles: [] }
  try {
    const { config, warnings } = loadConfig({ args, hostname: host.hostname(), interfaces: host.interfaces() })
    for (const secret of secretsIn(config.settings)) host.log.secrets.hide(secret)
    const { nodeName: name, server: isServer, acl } = config
    const lacksAgentToken = acl.enabled && acl.defaultPolicy === 'deny' && !acl.tokens.agent && !acl.tokens.default
    const written = {
      keys: gatherSettings({ args }, nodeConfigDisk).keys,
      DebugConfig: debugConfig(config, ''),
      services: config.services.map(({ service }) => service.ID),
    }
    return {
      config,
      files: [...(sourcesOf(paths)?.sources.map(({ name }) => name) ?? []), ...config.tls.paths],
      facts: {
        ...facts,
        warnings,
        written,
        agent: { name, advertised: config.advertiseAddr, isServer, lacksAgentToken },
      },
    }
  } catch (error) {
    // A setting may be missing because its file was skipped.
    const warnings = sourcesOf(paths)?.warnings ?? []
    return { facts: { ...facts, warnings, configError: withoutLikelySecrets(messageOf(error)) } }
  }
}

const sourcesOf = (paths: readonly string[]) => attempt(() => readSources(paths, '', nodeConfigDisk))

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
  { facts, config, files = [] }: LocalConfig,
  responds: boolean,
  hasUnit: boolean,
): Promise<LocalFacts> {
  if (config === undefined) {
    const { file } = parseFailureOf(facts.configError ?? '')
    return { ...facts, configEditor: file && (await userControlling(file, hasUnit).catch(() => undefined)) }
  }
  const joining = tryJoining(host, config)
  if (responds || config.dataDir === '') {
    const voidPermit = await within(host, voidPermitOf(config)).catch(() => undefined)
    const isPrepared =
      config.dataDir !== '' && (await errorOf(within(host, readFile(`${config.dataDir}/${SEED_MARKER}`)))) === ''
    return { ...facts, voidPermit, isPrepared, join: await joining }
  }
  const examineStart = async () => {
    const inUse = await userOf(config.dataDir, []).catch(() => undefined)
    const found = await Promise.all([
      inUse === undefined ? fileObstacles(host, config, files, facts.paths, hasUnit) : [],
      portObstacles(host, config, inUse !== undefined),
    ])
    return { inUse, process: await processOf(inUse).catch(() => undefined), obstacles: found.flat() }
  }
  const examined = within(host, examineStart()).catch((error: unknown) => ({
    obstacles: [dataDirFinding(config, `cannot be examined: ${messageOf(error)}`, 'Check its disk and its mount.')],
  }))
  const lastFailure = hasUnit ? failureInJournal() : undefined
  return { ...facts, ...(await examined), lastFailure: await lastFailure, join: await joining }
}

async function voidPermitOf({ enrollment }: RuntimeConfig): Promise<LocalFacts['voidPermit']> {
  if (enrollment === undefined) return undefined
  const folder = new EnrollmentFolder(enrollment.directory)
  const state = await permitState(folder, (await folder.readState())?.Permit)
  return state === 'valid' ? undefined : { directory: folder.path, state }
}

async function processOf(inUse: string | undefined): Promise<LocalFacts['process']> {
  const pid = Number(/^by process (\d+)/.exec(inUse ?? '')?.[1])
  if (Number.isNaN(pid)) return undefined
  const read = (name: string) => readFile(`/proc/${pid}/${name}`, 'utf8')
  const [status, limits, files] = await Promise.all([read('status'), read('limits'), readdir(`/proc/${pid}/fd`)])
  const filesMax = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY)
  return { pid, isStopped: /^State:\s+T/m.test(status), filesOpen: files.length, filesMax }
}

const JOURNAL_MS = 2_000
const START_FAILURE = /Error starting agent: (?:error=)?(.+)|==> (?!Starting|Consul agent running|Log data)(.+)/g

/** The error with which the unit's latest start has ended, if it has. */
function failureInJournal(): Promise<string | undefined> {
  const args = ['--unit=consul', '--lines=40', '--output=cat', '--no-pager']
  return new Promise((resolve) => {
    execFile('journalctl', args, { timeout: JOURNAL_MS }, (_, stdout) => {
      const latest = stdout.split(/Starting Consul agent|Consul agent running/).at(-1) ?? ''
      const [, logged, printed] = [...latest.matchAll(START_FAILURE)][0] ?? []
      resolve(logged ?? printed)
    })
  })
}
