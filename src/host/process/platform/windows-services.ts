/**
 * The state of a Windows service, from `sc query`. Its labels and messages are translated, so only positions, numbers
 * and the exit code are read. Source of the results and their texts: Consul's agent/checks/os_service_windows.go.
 */
import type { ProbeResult } from '../../../model/catalog/check-settings.ts'
import { systemProgram } from './windows-commands.ts'

/** By `dwCurrentState` of SERVICE_STATUS. */
const STATES = ['0', 'Stopped', 'StartPending', 'StopPending', 'Running', 'ContinuePending', 'PausePending', 'Paused']
const ERRORS: Record<number, string> = {
  5: 'Access is denied.',
  123: 'The filename, directory name, or volume label syntax is incorrect.',
  1060: 'The specified service does not exist as an installed service.',
}
const INVALID_NAME = 123

/** @returns the command that queries the service, or the result for a name that `sc` would take for an option */
export function serviceQuery(name: string): string[] | ProbeResult {
  if (/[\\/]|^(type|state|bufsize|ri|group)=/i.test(name)) return parseServiceQuery(name, INVALID_NAME, '')
  return [systemProgram('sc.exe'), 'query', name]
}

/** @param code the exit code of `sc`, which is a Windows error code */
export function parseServiceQuery(name: string, code: number | null, output: string): ProbeResult {
  if (code !== 0) {
    return { status: 'warning', output: `error accessing service: ${ERRORS[code ?? 0] ?? `Windows error ${code}`}` }
  }
  // The fields are the name, the type and the state, in that order.
  const fields = output.split('\n').filter((line) => line.includes(':'))
  const number = /^[^:]*:\s*(\d+)(\s|$)/.exec(fields[2] ?? '')?.[1]
  if (number === undefined) return { status: 'warning', output: `error querying service status: ${output.trim()}` }
  const state = STATES[Number(number)] ?? number
  if (state === 'Running') return { status: 'passing', output: `Service "${name}" is healthy` }
  if (state !== 'Stopped' && state !== 'Paused') return { status: 'warning', output: `service status: ${state}` }
  return { status: 'critical', output: `service status: ${state} - OS Service unhealthy` }
}
