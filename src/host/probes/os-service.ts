/**
 * OS service checks through systemd or the Windows service manager: a running service is passing, a stopped one is
 * critical, and an unknown or transitional state is a warning. Source: Consul's documentation of OSService checks.
 */

import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { GOOS, isLinux, isWindows } from '../process/platform/os.ts'
import { parseServiceQuery, serviceQuery } from '../process/platform/windows-services.ts'
import { runScript } from './script.ts'

/** Maximum output of the query, which is normally a few hundred bytes. */
const OUTPUT_BYTES_MAX = 4096

export async function probeOsService(
  { name, timeout }: Probe & { kind: 'os_service' },
  signal: AbortSignal,
  systemctl = 'systemctl',
): Promise<ProbeResult> {
  const run = (args: string[], resultOf: (code: number | null, output: string) => ProbeResult) =>
    runScript({ kind: 'script', args, timeout, outputMax: OUTPUT_BYTES_MAX }, signal, resultOf)
  if (isWindows) {
    const query = serviceQuery(name)
    return Array.isArray(query) ? run(query, (code, output) => parseServiceQuery(name, code, output)) : query
  }
  if (!isLinux) {
    return { status: 'critical', output: `os_service checks require systemd, which is not available on ${GOOS}` }
  }
  return run([systemctl, 'show', '--property=LoadState,ActiveState', '--', name], (code, output) =>
    code === 0
      ? parseUnitState(name, output)
      : { status: 'warning', output: `error querying service status: ${output}` },
  )
}

/**
 * Maps the output of `systemctl show` to a check result. Source: systemd's org.freedesktop.systemd1(5), "Unit Objects".
 */
export function parseUnitState(name: string, output: string): ProbeResult {
  const state = /^ActiveState=(.+)$/m.exec(output)?.[1]
  if (/^LoadState=not-found$/m.test(output) && state === 'inactive') {
    return { status: 'critical', output: `systemd has no service named "${name}"` }
  }
  switch (state) {
    case 'active':
    case 'reloading':
    case 'refreshing':
      return { status: 'passing', output: `Service "${name}" is healthy` }
    case 'inactive':
    case 'failed':
    case 'maintenance':
      return { status: 'critical', output: `service status: ${state} - OS Service unhealthy` }
    default:
      return { status: 'warning', output: `service status: ${state ?? 'unknown'}` }
  }
}
