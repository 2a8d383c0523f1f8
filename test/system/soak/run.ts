/**
 * `npm run soak -- production [--duration 2m] [--executable PATH]`: builds what the soak test needs, then runs
 * production.ts in a loopback-only network namespace where one can be created.
 */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { isInstalled, PLATFORMS } from '../../../scripts/package/platforms.ts'
import { buildAssets, buildProgram } from '../../../scripts/package/program.ts'
import { NO_ENVOY } from '../../support/envoy/binaries.ts'
import { GO_OFFLINE, NO_GO } from '../../support/programs.ts'
import { parseDuration } from './duration.ts'
import type { SoakOptions } from './soak.ts'

const REQUIRED_PROGRAMS = [
  ['go', 'version'],
  ['curl', '--version'],
  ['dig', '-v'],
] as const
const LOOPBACK_UP = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh']

const { values } = parseArgs({
  options: {
    duration: { type: 'string', default: '2m' },
    executable: { type: 'string', default: process.env.PROCONSUL_SOAK_EXECUTABLE },
  },
})
const durationMs = parseDuration(values.duration)
const work = mkdtempSync(join(tmpdir(), 'proconsul-soak-build-'))
try {
  const skip = whySkipped()
  const options: SoakOptions = {
    durationMs,
    skip,
    goClient: skip ? '' : buildGoClient(),
    executable: skip ? '' : values.executable ? resolve(values.executable) : await buildExecutable(),
  }
  const script = join(import.meta.dirname, 'production.ts')
  const [command, ...args] = [...isolation(), process.execPath, ...process.execArgv, script, JSON.stringify(options)]
  const child = spawn(command!, args, { stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal))
  const [code] = await once(child, 'exit')
  process.exitCode = code ?? 1
} finally {
  rmSync(work, { recursive: true, force: true })
}

function succeeds(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0
}

function whySkipped(): string | false {
  if (process.platform !== 'linux') return 'the soak test needs Linux'
  if (NO_GO || NO_ENVOY) return NO_GO || NO_ENVOY
  const missing = REQUIRED_PROGRAMS.find(([command, argument]) => !succeeds(command, argument))
  return missing !== undefined && `${missing[0]} is not installed`
}

function buildGoClient(): string {
  const output = join(work, 'goclient')
  const cwd = join(import.meta.dirname, 'goclient')
  const env = { ...process.env, ...GO_OFFLINE }
  const { status } = spawnSync('go', ['build', '-o', output, '.'], { cwd, env, stdio: 'inherit' })
  if (status !== 0) throw new Error(`go build failed in ${cwd}`)
  return output
}

/** The same file that `npm run package` puts into its archives. */
async function buildExecutable(): Promise<string> {
  return buildProgram(PLATFORMS.find(isInstalled)!, await buildAssets(work), work)
}

/** @returns the command prefix that enters a new namespace, as root or in a user namespace; empty if neither works */
function isolation(): string[] {
  const flags = ['-n', '-rn'].find((each) => succeeds('unshare', each, ...LOOPBACK_UP, 'true'))
  if (flags !== undefined) return ['unshare', flags, ...LOOPBACK_UP]
  console.log('cannot create a network namespace: using the loopback interface of this machine')
  return []
}
