/** Works out how a service starts its agent, and loads that agent's configuration. */
import { existsSync, readFileSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { attempt } from '../../base/attempt.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import type { Host } from '../../host/host.ts'
import { groupsOf, NOBODY, type User } from '../../host/process/accounts.ts'
import { asUser } from '../as-user/run.ts'
import type { Invocation, Launch, RunningAgent, Service } from './facts.ts'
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
  const ofUnit = await userOfUnit(service)
  const startsAsRoot = ofUnit?.uid === 0 || /^[-@:]*[+!]/.test(settingOf(service.directives, 'ExecStart'))
  // The agent's user controls its processes, so those count only if the unit may change its user.
  const owner = consul !== undefined && (startsAsRoot || consul.owner.uid === ofUnit?.uid) ? consul.owner : ofUnit
  const isWrapped =
    direct === undefined || (consul !== undefined && (await isWrapper(direct.executable, consul, owner)))
  if (!isWrapped) return { ...direct, owner, isWrapped, startsAsRoot }
  if (consul === undefined) return undefined
  const { args, env, workingDirectory } = consul
  return { executable: startedPath(consul), args, env, workingDirectory, owner, isWrapped, startsAsRoot }
}

/** A wrapper may also be compiled, or unreadable for the user to which it has changed. */
async function isWrapper(path: string, consul: RunningAgent, user: User = NOBODY): Promise<boolean> {
  const kind = await asUser(user, 'identifyProgram', path)
  return kind === 'script' || (kind === 'other' && fileIdOf(path) !== consul.fileId)
}

/** @param inherited has the variables that systemd itself sets */
function directInvocation(
  { unit, directives }: Service,
  inherited: Environment,
): (Invocation & Pick<Launch, 'executable'>) | undefined {
  let env = { ...inherited }
  for (const value of valuesOf(directives, 'Environment'))
    env = { ...env, ...environmentOf(splitWords(withoutSpecifiers(value) ?? value)) }
  for (const path of valuesOf(directives, 'EnvironmentFile').map((value) => value.replace(/^-/, ''))) {
    // systemd too reads these files as root, for the agent.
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

async function userOfUnit({ directives }: Service): Promise<User | undefined> {
  const fields = async (table: string, name: string) =>
    (await runProgram('getent', [table, '--', name]).catch(() => undefined))?.split(':')
  const groupId = async (name: string) => (await fields('group', name))?.[2]
  const group = settingOf(directives, 'Group')
  const user = await fields('passwd', settingOf(directives, 'User') || 'root')
  const gid = group === '' ? user?.[3] : await groupId(group)
  if (user === undefined || gid === undefined) return undefined
  const uid = Number(user[2])
  const added = await Promise.all(valuesOf(directives, 'SupplementaryGroups').flatMap(splitWords).map(groupId))
  return { uid, gid: Number(gid), groups: [...groupsOf(uid), ...added.filter((id) => id !== undefined).map(Number)] }
}

/** @throws Error if the agent's user cannot load it */
export function loadAgentConfig(
  { args, env, workingDirectory }: Invocation,
  user: User,
  host: Pick<Host, 'hostname' | 'interfaces'>,
): Promise<RuntimeConfig> {
  const introToken = env.CONSUL_INTRO_TOKEN
  const request = { args, workingDirectory, hostname: host.hostname(), interfaces: host.interfaces() }
  return asUser(user, 'loadAgentConfig', { ...request, ...(introToken && { introToken }) })
}
