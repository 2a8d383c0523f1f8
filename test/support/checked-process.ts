/** Launches a test's agent process with the checks of leaks.ts. */
import type { ChildProcess } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { Resources } from '../../src/host/resource-tracker.ts'
import { type LaunchAgentOptions, type Launched, launchAgent } from './launch.ts'
import {
  CHECKS_ENABLED,
  type Finding,
  failTest,
  heldWhileRunning,
  type LeakOptions,
  loggedExceptions,
  persistent,
} from './leaks.ts'
import { isFrozen, socketsOf } from './sockets.ts'

/** Passed first, so that a test's own configuration takes precedence. */
const CONSUL_1_16_DEFAULTS = join(import.meta.dirname, 'consul-1.16-defaults.hcl')
const REPORT_FD = 3
/** Timeout for a resource report. An agent that misses it is frozen or hung, which its test has to detect. */
const REPORT_TIMEOUT_MS = 10_000

export interface TestAgentOptions extends LeakOptions, Pick<LaunchAgentOptions, 'within' | 'outputCharsMax'> {
  /** Added to the environment of this process. */
  env?: Record<string, string>
  /** False for Consul, and for other releases of Proconsul. */
  checked: boolean
}

export interface CheckedProcess {
  launched: Launched
  /** Fails the test if the agent holds resources for disconnected clients. Its log is checked when it exits. */
  checkLeaks(): Promise<void>
}

/** @param flags the arguments after `agent` */
export function launchTestAgent(command: string, flags: string[], options: TestAgentOptions): CheckedProcess {
  const { within, outputCharsMax } = options
  const checked = options.checked && CHECKS_ENABLED
  const defaults = command === process.env.REAL_CONSUL_1_16 ? [`-config-file=${CONSUL_1_16_DEFAULTS}`] : []
  const launched = launchAgent(command, [...defaults, ...flags], {
    env: { ...process.env, ...options.env, ...(checked && { PROCONSUL_RESOURCES_FD: String(REPORT_FD) }) },
    channel: checked ? 'pipe' : undefined,
    within,
    outputCharsMax,
  })
  if (!checked) return { launched, checkLeaks: async () => {} }
  const { child } = launched
  const name = `the agent (${child.spawnargs.slice(1).join(' ')})`
  const output = ['', '']
  for (const [n, stream] of [child.stdout!, child.stderr!].entries()) stream.on('data', (data) => (output[n] += data))
  const requestReport = openReports(child)
  child.once('close', () => failTest(name, loggedExceptions(output.join('\n')), options))

  async function inspect(): Promise<Finding[]> {
    const resources = await requestReport()
    return resources === undefined ? [] : heldWhileRunning(resources, socketsOf(child.pid!))
  }

  let checking: Promise<void> | undefined
  return {
    launched,
    checkLeaks() {
      checking ??= persistent(inspect, options).then((findings) => failTest(name, findings, options))
      return checking
    },
  }
}

/** @returns a function that requests a report, and resolves to undefined if the agent cannot send one */
function openReports(child: ChildProcess): () => Promise<Resources | undefined> {
  let listening = false
  let deliver: ((resources?: Resources) => void) | undefined
  const lines = createInterface({ input: child.stdio[REPORT_FD] as Readable })
  lines.on('line', (line) => {
    listening = true
    deliver?.(parse(line))
  })
  child.once('exit', () => {
    listening = false
    deliver?.()
  })
  return () =>
    new Promise((resolve) => {
      if (!listening || isFrozen(child.pid!) || !child.kill('SIGUSR2')) return resolve(undefined)
      const timer = setTimeout(() => resolve(undefined), REPORT_TIMEOUT_MS)
      deliver = (resources) => {
        clearTimeout(timer)
        resolve(resources)
      }
    })
}

function parse(line: string): Resources | undefined {
  try {
    return JSON.parse(line)
  } catch {
    // The line was truncated by a kill.
    return undefined
  }
}
