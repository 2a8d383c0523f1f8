/** Reads and controls a systemd service. Without a running systemd, it reads the unit's files as systemd would. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { attempt } from '../../base/attempt.ts'
import { systemErrorMessage } from '../../base/errno.ts'
import type { Millis } from '../../base/text/units.ts'
import type { User } from '../../host/process/accounts.ts'
import type { Service } from './facts.ts'
import { dropInFile, holdFile, pinFile, templateOf } from './paths.ts'
import { type Environment, environmentOf, serviceDirectives, withUnitName } from './unit-file.ts'

const PROGRAM_TIMEOUT_MS: Millis = 120_000
const SPAWNS_MAX = 100
const UNIT_FOLDERS = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map((root) => `${root}/systemd/system`)

export const isSystemdRunning = () => existsSync('/run/systemd/system')

/**
 * @param user for a program, or files, that the agent's user can change: as root, that would be a way to root
 * @returns its standard output
 */
export async function runProgram(program: string, args: readonly string[], user?: User): Promise<string> {
  const asUser = user && { uid: user.uid, gid: user.gid, cwd: '/', env: { PATH: process.env.PATH } }
  // In its own process group, it does not get the Ctrl-C that makes this command undo its work.
  const options = { detached: true, timeout: PROGRAM_TIMEOUT_MS, killSignal: 'SIGKILL', ...asUser } as const
  const failure = (reason: string) => new Error(`${[program, ...args].join(' ')} failed: ${reason}`)
  for (let attempts = 1; ; attempts++) {
    const child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'pipe'] })
    const exited = once(child, 'exit').catch((error: unknown) => {
      throw failure(systemErrorMessage(error))
    })
    const [[code, signal], stdout, stderr] = await Promise.all([exited, text(child.stdout), text(child.stderr)])
    if (code === 0) return stdout
    // A signal that arrives between the fork and the new group still ends it, before the program has begun.
    const isFromTerminal = signal === 'SIGINT' || signal === 'SIGHUP'
    if (!isFromTerminal || attempts === SPAWNS_MAX)
      throw failure(`${stdout}${stderr}`.trim() || signal || `status ${code}`)
  }
}

export const systemctl = (...args: string[]) => runProgram('systemctl', args)

/** @param unit undefined for the properties of systemd itself */
export async function propertiesOf(unit: string | undefined, names: readonly string[]): Promise<Environment> {
  const output = await systemctl('show', `--property=${names.join()}`, ...(unit === undefined ? [] : ['--', unit]))
  return environmentOf(output.split('\n'))
}

export async function isActive(unit: string): Promise<boolean> {
  const { ActiveState = '' } = await propertiesOf(unit, ['ActiveState'])
  return !['inactive', 'failed'].includes(ActiveState)
}

/** The last lines that a unit has logged, to explain its failure. */
export async function recentLog(unit: string, sinceMs: number): Promise<string> {
  const since = `--since=@${Math.floor(sinceMs / 1000)}`
  const args = [`--unit=${unit}`, since, '--lines=15', '--output=cat', '--no-pager', '--quiet']
  return (await runProgram('journalctl', args).catch(() => '')).trim()
}

export async function readService(name: string): Promise<Service> {
  const { paths, ...state } = isSystemdRunning() ? await loadedUnit(name) : unitOnDisk(name)
  const { unit } = state
  const ours = [dropInFile(unit), pinFile(unit), pinFile(templateOf(unit)), holdFile(unit)]
  const files = paths
    .filter((path) => !ours.includes(path))
    .map((path) => ({ path, text: attempt(() => readFileSync(path, 'utf8')) ?? '' }))
  const directives = serviceDirectives(files.map(({ text }) => text))
  return {
    ...state,
    directives: directives.map(([key, value]) => [key, withUnitName(value, unit)]),
    text: files.map(({ path, text }) => `# ${path}\n${text}`).join('\n'),
  }
}

type UnitState = Omit<Service, 'directives' | 'text'> & { paths: string[] }

async function loadedUnit(name: string): Promise<UnitState> {
  const names = ['Id', 'LoadState', 'UnitFileState', 'MainPID', 'FragmentPath', 'DropInPaths']
  const [found, { Version = '' }] = await Promise.all([propertiesOf(name, names), propertiesOf(undefined, ['Version'])])
  const list = (key: string) => (found[key] ?? '').split(' ').filter((word) => word !== '')
  return {
    unit: found.Id || name,
    systemdVersion: Number(/\d+/.exec(Version)?.[0] ?? 1),
    loadState: found.LoadState ?? 'not-found',
    // Only such a unit can be enabled.
    isEnabled: found.UnitFileState !== 'disabled',
    mainPid: Number(found.MainPID ?? 0),
    paths: [...list('FragmentPath'), ...list('DropInPaths')],
  }
}

function unitOnDisk(unit: string): UnitState {
  const names = [...new Set([unit, templateOf(unit)])]
  const candidates = names.flatMap((name) => UNIT_FOLDERS.map((folder) => join(folder, name)))
  const file = candidates.find((path) => existsSync(path))
  const dropIns = new Map<string, string>()
  for (const folder of candidates.map((path) => `${path}.d`).reverse())
    for (const name of attempt(() => readdirSync(folder)) ?? [])
      if (name.endsWith('.conf')) dropIns.set(name, join(folder, name))
  const sorted = [...dropIns].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, path]) => path)
  const loadState = file === undefined ? 'not-found' : realpathSync(file) === '/dev/null' ? 'masked' : 'loaded'
  return {
    unit,
    systemdVersion: 0,
    loadState,
    isEnabled: existsSync(`/etc/systemd/system/multi-user.target.wants/${unit}`),
    mainPid: 0,
    paths: file === undefined ? [] : [file, ...sorted],
  }
}
