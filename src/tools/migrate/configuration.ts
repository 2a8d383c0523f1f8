/** Loads configuration files as our agent would, and reports the settings that behave differently or have no effect. */
import { statSync } from 'node:fs'
import { loadConfig } from '../../agent/config/build.ts'
import { ConfigError } from '../../agent/config/error.ts'
import { nodeConfigDisk } from '../../agent/config/input/files.ts'
import { gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { inactiveKeys } from '../../agent/config/support.ts'
import { pushAll } from '../../base/data/lists.ts'
import { interfaces } from '../../host/net/interfaces.ts'
import { proxyOverrides } from '../../model/mesh/envoy-overrides.ts'
import { type Finding, NEEDS_MESH_WRITE, WOULD_NOT_START } from './finding.ts'

/** Placeholders for required settings that often come from flags or the environment. */
const PLACEHOLDERS = { data_dir: '/proconsul-migrate-check', bind_addr: '127.0.0.1' }

/** Supported settings that behave differently than in Consul. */
const DIFFERENCES: Readonly<Record<string, string>> = {
  data_dir:
    'Proconsul uses its own data format: convert the directory with "consul migrate data", or keep it and start with a new one',
  raft_logstore: 'Proconsul has only one Raft log backend',
  'http_config.write_timeout': 'http_config.write_timeout limits only how long a response may go unread',
  'limits.http_max_request_body_size': "limits.http_max_request_body_size can only lower each endpoint's own limit",
  'telemetry.disable_per_tenancy_usage_metrics': 'telemetry.disable_per_tenancy_usage_metrics has no effect',
}

/**
 * @param path a file, or a directory with an agent's configuration
 * @param format `json` or `hcl` for all files; "" to go by the extension
 */
export function checkConfiguration(path: string, format = ''): Finding[] {
  const subject = path
  const args = [`-config-file=${path}`, ...(format === '' ? [] : [`-config-format=${format}`])]
  const findings: Finding[] = []
  try {
    statSync(path)
    const { settings, given } = gatherSettings({ args }, nodeConfigDisk)
    for (const { part, keys } of inactiveKeys(given, settings)) {
      if (keys.every((key) => Object.hasOwn(DIFFERENCES, key.split('.')[0]!))) continue
      // Obsolete since Consul 1.19.2.
      if (keys[0] === 'experiments' && String(settings.experiments) === 'v1dns') continue
      const says =
        part === undefined
          ? `${keys[0]} requires Consul Enterprise`
          : `no support for ${part}: ${keys.join(', ')} would have no effect`
      findings.push({ standing: 'missing', subject, says })
    }
    for (const [key, says] of Object.entries(DIFFERENCES))
      if (given.some((each) => each === key || each.startsWith(`${key}.`)))
        findings.push({ standing: 'differs', subject, says })
    const { config, warnings } = loadConfig({ args, hostname: 'here', interfaces: interfaces(), given: PLACEHOLDERS })
    // Report only Proconsul's own warnings; Consul prints the others too.
    const ours = warnings.filter((warning) => /^Proconsul does not/.test(warning))
    pushAll(
      findings,
      ours.map((says): Finding => ({ standing: 'missing', subject, says })),
    )
    pushAll(
      findings,
      [...overrides(config), ...conditionalTags(config)].map(
        (says): Finding => ({ standing: 'differs', subject, says }),
      ),
    )
    if (findings.length === 0) findings.push({ standing: 'same', subject, says: 'all settings are supported' })
  } catch (error) {
    if (!(error instanceof ConfigError)) return [{ standing: 'unseen', subject, says: (error as Error).message }]
    findings.push({ standing: 'missing', subject, says: `${WOULD_NOT_START}: ${error.message.trim()}` })
  }
  return findings
}

function conditionalTags({ services }: RuntimeConfig): string[] {
  return services
    .filter(({ conditionalTags, sidecar }) => conditionalTags ?? sidecar?.conditionalTags)
    .map(({ service }) => `${service.Service}: Consul rejects conditional_tags, so remove the key before you go back`)
}

/** A file without `acl` may be one of several, so only an explicit opt-out silences this. */
function overrides({ services, acl }: RuntimeConfig): string[] {
  if (acl.envoyOverridesUnrestricted) return []
  return services.flatMap(({ service, sidecar }) =>
    [...proxyOverrides(service.Proxy), ...proxyOverrides(sidecar?.service.Proxy)].map(
      ({ path }) => `${service.Service} (${path}): with ACLs, ${NEEDS_MESH_WRITE}`,
    ),
  )
}
