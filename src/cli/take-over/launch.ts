/** Works out how a service starts its agent, and loads that agent's configuration. */
import { closeSync, existsSync, openSync, readFileSync, readSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'
import { loadConfig } from '../../agent/config/build.ts'
import { nodeConfigDisk } from '../../agent/config/input/files.ts'
import { gatherSettings } from '../../agent/config/input/sources.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { attempt } from '../../base/attempt.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import type { Host } from '../../host/host.ts'
import type { Invocation, Launch, Owner, RunningAgent, Service } from './facts.ts'
import { settingsFile } from './paths.ts'
import { runProgram } from './systemd.ts'
import {
  commandLine,
  type Environment,
  environmentOf,
  parseEnvironmentFile,
  settingOf,
  splitWords,
  valuesOf,
  withoutSpecifiers,
} from './unit-file.ts'
import { withoutDataDir } from './unit-texts.ts'

/** Where systemd looks for a program that is given by its name. */
const PROGRAM_FOLDERS = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin']

/** The unit says what the next start runs. Only a running agent shows what a script has made of that. */
export async function findLaunch(service: Service, running: RunningAgent | undefined): Promise<Launch | undefined> {
  const consul = running?.product === 'consul' ? running : undefined
  const direct = directInvocation(service, consul?.env ?? {})
  const owner = consul?.owner ?? (await ownerOf(service))
  const isWrapper = direct !== undefined && consul !== undefined && (await isForeignScript(direct.executable, owner))
  if (direct !== undefined && !isWrapper) return { ...direct, owner, isWrapped: false }
  if (consul === undefined) return undefined
  const { args, env, workingDirectory } = consul
  return { executable: startedPath(consul), args, env, workingDirectory, owner, isWrapped: true }
}

/** @param inherited has the variables that systemd itself sets */
function directInvocation(
  { unit, directives }: Service,
  inherited: Environment,
): Omit<Launch, 'owner' | 'isWrapped'> | undefined {
  let env = { ...inherited }
  for (const value of valuesOf(directives, 'Environment'))
    env = { ...env, ...environmentOf(splitWords(withoutSpecifiers(value) ?? value)) }
  for (const path of valuesOf(directives, 'EnvironmentFile').map((value) => value.replace(/^-/, ''))) {
    const text = attempt(() => readFileSync(path, 'utf8')) ?? ''
    env = { ...env, ...parseEnvironmentFile(path === settingsFile(unit) ? withoutDataDir(text) : text) }
  }
  const [program = '', command, ...args] = commandLine(withoutSpecifiers(settingOf(directives, 'ExecStart')) ?? '', env)
  const folders = isAbsolute(program) ? [] : PROGRAM_FOLDERS
  const executable = folders.map((folder) => resolve(folder, program)).find((path) => existsSync(path)) ?? program
  if (command !== 'agent' || !isAbsolute(executable)) return undefined
  const workingDirectory = settingOf(directives, 'WorkingDirectory').replace(/^-/, '')
  return { executable, args, env, workingDirectory: isAbsolute(workingDirectory) ? workingDirectory : '/' }
}

/** Prefers the link by which the agent was started to the file behind it, which may be in a versioned directory. */
function startedPath({ pid, path, env, fileId, workingDirectory }: RunningAgent): string {
  const [argv0 = ''] = (attempt(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '').split('\0')
  const folders = argv0.includes('/') ? [workingDirectory] : (env.PATH ?? '').split(':')
  return folders.map((folder) => resolve(folder, argv0)).find((each) => fileIdOf(each) === fileId) ?? path
}

async function isForeignScript(path: string, user: Owner | undefined): Promise<boolean> {
  const start = Buffer.alloc(2)
  attempt(() => {
    const fd = openSync(path, 'r')
    readSync(fd, start)
    closeSync(fd)
  })
  return start.toString() === '#!' && (await proconsulVersionOf(path, user)) === undefined
}

/** @returns undefined if the program is not Proconsul */
export async function proconsulVersionOf(path: string, user: Owner | undefined): Promise<string | undefined> {
  if (user === undefined) return undefined
  const output = await runProgram(path, ['version'], user).catch(() => '')
  return /^Proconsul v(\S+)/m.exec(output)?.[1]
}

async function ownerOf({ directives }: Service): Promise<Owner | undefined> {
  const fields = async (table: string, name: string) =>
    (await runProgram('getent', [table, name]).catch(() => undefined))?.split(':')
  const group = settingOf(directives, 'Group')
  const user = await fields('passwd', settingOf(directives, 'User') || 'root')
  const gid = group === '' ? user?.[3] : (await fields('group', group))?.[2]
  return user === undefined || gid === undefined ? undefined : { uid: Number(user[2]), gid: Number(gid) }
}

/** @throws ConfigError */
export function loadAgentConfig(invocation: Invocation, host: Pick<Host, 'hostname' | 'interfaces'>): RuntimeConfig {
  const introToken = invocation.env.CONSUL_INTRO_TOKEN
  const sources = { args: invocation.args, hostname: host.hostname(), interfaces: host.interfaces() }
  return inDirectoryOf(invocation, () => loadConfig({ ...sources, ...(introToken && { introToken }) }).config)
}

/** Reads the files without validating them, so it works for a configuration that only Consul accepts. */
export function configuredPaths(invocation: Invocation): { dataDir?: string; configPaths: string[] } {
  const { args, workingDirectory } = invocation
  const found = attempt(() => inDirectoryOf(invocation, () => gatherSettings({ args }, nodeConfigDisk)))
  const dataDir = found?.settings.data_dir
  return {
    configPaths: (found?.paths ?? []).map((path) => resolve(workingDirectory, path)),
    ...(typeof dataDir === 'string' && dataDir !== '' && { dataDir: resolve(workingDirectory, dataDir) }),
  }
}

/** The agent's relative paths start there. This command has resolved its own by then. */
function inDirectoryOf<T>({ workingDirectory }: Invocation, read: () => T): T {
  process.chdir(existsSync(workingDirectory) ? workingDirectory : '/')
  return read()
}
