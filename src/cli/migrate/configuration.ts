/** Reads configuration files as our agent would, and tells what of them does something else here, or nothing. */
import { statSync } from 'node:fs'
import { loadConfig } from '../../agent/config/build.ts'
import { ConfigError } from '../../agent/config/error.ts'
import { nodeConfigDisk } from '../../agent/config/files.ts'
import { gatherSettings } from '../../agent/config/sources.ts'
import { withoutEffect } from '../../agent/config/support.ts'
import { interfaces } from '../../host/net/interfaces.ts'
import type { Finding } from './finding.ts'

/** What agents are often told by a flag or the environment instead. */
const ELSEWHERE = { data_dir: '/proconsul-migrate-check', bind_addr: '127.0.0.1' }

/** Settings that mean something here, and do another thing than there. */
const OTHERWISE: Readonly<Record<string, string>> = {
  data_dir:
    'Proconsul has data in a format of its own: "consul migrate data" makes it from Consul\'s, or keep that and begin with a new directory',
  raft_logstore: 'Proconsul has one kind of Raft log',
}

/** Settings that let something in, and do not say that anybody comes: a look at the datacenter tells that. */
const ALLOWING = new Set(['gRPC', 'cluster peering'])

/**
 * @param path of a file, or of a directory with all files of an agent
 * @param format of them all, `json` or `hcl`; "" for what their names end in
 */
export function inConfiguration(path: string, format = ''): Finding[] {
  const subject = path
  const args = [`-config-file=${path}`, ...(format === '' ? [] : [`-config-format=${format}`])]
  const findings: Finding[] = []
  try {
    statSync(path)
    const { settings, given } = gatherSettings({ args }, nodeConfigDisk)
    for (const { part, keys } of withoutEffect(given, settings)) {
      if (keys.every((key) => Object.hasOwn(OTHERWISE, key.split('.')[0]!))) continue
      const standing = ALLOWING.has(part ?? '') ? 'differs' : 'missing'
      const says =
        part === undefined
          ? `${keys[0]} is of Consul Enterprise`
          : `no ${part}: ${keys.join(', ')} would have no effect`
      findings.push({ standing, subject, says })
    }
    for (const [key, says] of Object.entries(OTHERWISE))
      if (given.some((each) => each === key || each.startsWith(`${key}.`)))
        findings.push({ standing: 'differs', subject, says })
    const { warnings } = loadConfig({ args, hostname: 'here', interfaces: interfaces(), given: ELSEWHERE })
    // The others are of Consul's own, which says them too.
    const ours = warnings.filter((warning) => /^Proconsul does not/.test(warning))
    findings.push(...ours.map((says): Finding => ({ standing: 'missing', subject, says })))
    if (findings.length === 0) findings.push({ standing: 'same', subject, says: 'all of it is understood' })
  } catch (error) {
    if (!(error instanceof ConfigError)) return [{ standing: 'unseen', subject, says: (error as Error).message }]
    findings.push({ standing: 'missing', subject, says: `an agent would not start: ${error.message.trim()}` })
  }
  return findings
}
