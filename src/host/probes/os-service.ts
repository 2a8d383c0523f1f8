/**
 * OS service checks through systemd: a running service is passing, a stopped one is critical, and an unknown or
 * transitional state is a warning. Source: Consul's documentation of OSService checks.
 */
import type { Probe, ProbeResult } from '../../model/check-settings.ts'
import { runScript } from './script.ts'

/** Maximum output of systemctl, which is normally about fifty bytes. */
const OUTPUT_BYTES_MAX = 4096

export async function probeOsService(
  { name, timeout }: Probe & { kind: 'os_service' },
  signal: AbortSignal,
  systemctl = 'systemctl',
): Promise<ProbeResult> {
  if (process.platform !== 'linux') {
    return {
      status: 'critical',
      output: `os_service checks require systemd, which is not available on ${process.platform}`,
    }
  }
  const args = [systemctl, 'show', '--property=LoadState,ActiveState', '--', name]
  const result = await runScript({ kind: 'script', args, timeout, outputMax: OUTPUT_BYTES_MAX }, signal)
  if (result.final) return result
  if (result.status !== 'passing')
    return { status: 'warning', output: `error querying service status: ${result.output}` }
  return parseUnitState(name, result.output)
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
