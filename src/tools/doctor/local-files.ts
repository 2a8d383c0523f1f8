/** Finds out whether an agent that does not respond could read its files and use its data directory. */
import { realpathSync } from 'node:fs'
import { access, constants, readFile, stat } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { checkRejoinAge } from '../../agent/raft/last-seen.ts'
import { codeOf } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { rejectConsulDataDir } from '../../host/disk/disk.ts'
import { isReplaceableBy } from '../../host/disk/replaceable.ts'
import type { Host } from '../../host/host.ts'
import { diskUsage } from '../../host/process/usage.ts'
import { chownCommand } from './chown-command.ts'
import { type Finding, shell } from './finding.ts'
import { BACKUP } from './wording.ts'

/** A server needs room for a new segment of its log. */
const FREE_BYTES_MIN = 1 << 20
const [READ, WRITE, SEARCH] = [4, 2, 1]

interface User {
  name: string
  uid: number
  gid: number
  groups: number[]
  /** It is the unit's user, who may control the configuration, and not the one who asks. */
  isOfUnit: boolean
}

/**
 * This command usually runs as root, and so can read files that the agent cannot.
 * @param configPaths the configuration files and directories that the operator has named
 */
export async function fileObstacles(
  host: Host,
  config: RuntimeConfig,
  files: readonly string[],
  configPaths: readonly string[],
  hasUnit: boolean,
): Promise<Finding[]> {
  const user = await agentUser(hasUnit)
  const found = await Promise.all([
    user && unreadableFile(user, files, configPaths),
    dataDirObstacle(host, config, user),
  ])
  return found.filter((finding) => finding !== undefined)
}

/** @returns the unit's user, if that user can put another file at the path */
export async function userControlling(path: string, hasUnit: boolean): Promise<string | undefined> {
  const user = await agentUser(hasUnit)
  return user?.isOfUnit && isReplaceableBy(user, path) ? user.name : undefined
}

/** @returns no command if the path is not known to be the agent's */
function giveCommands(user: User, path: string, kind: 'file' | 'tree', named: readonly string[] = []): string[] {
  const chmod = kind === 'file' ? shell`chmod u+r ${path}` : shell`chmod -R u+rwX ${path}`
  const chown = kind === 'file' ? shell`chown -h ${user.name}` : shell`chown -R ${user.name}:`
  if (!user.isOfUnit) return [`sudo ${chown} ${shell`${realpathSync(path)}`} && sudo ${chmod}`]
  const command = chownCommand(user, chown, path, named)
  return command === undefined ? [] : [`${command} && ${shell`sudo -u ${user.name}`} ${chmod}`]
}

async function unreadableFile(
  user: User,
  files: readonly string[],
  configPaths: readonly string[],
): Promise<Finding | undefined> {
  const folders = [...new Set(files.map((file) => dirname(resolve(file))))]
  const path = (await firstDenied(user, folders, SEARCH)) ?? (await firstDenied(user, files, READ))
  if (path === undefined) return undefined
  return {
    Severity: 'critical',
    Check: 'config',
    Summary: `The agent cannot start, because the user ${user.name} may not read ${path}.`,
    Evidence: ['its owner, group and mode do not allow it'],
    Remedy: 'Let that user read it.',
    // A folder may be a shared one, which is not the agent's to own.
    Commands: folders.includes(path) ? [] : giveCommands(user, path, 'file', configPaths),
    Manual: 'guides/systemd.md',
  }
}

export function dataDirFinding(
  { dataDir }: RuntimeConfig,
  problem: string,
  Remedy: string,
  more: Partial<Finding> = {},
): Finding {
  const Summary = `The agent cannot start, because its data directory ${dataDir} ${problem}.`
  return {
    Severity: 'critical',
    Check: 'data-dir',
    Summary,
    Evidence: [],
    Remedy,
    Manual: 'guides/troubleshooting.md#the-agent-does-not-start',
    ...more,
  }
}

async function dataDirObstacle(
  host: Host,
  config: RuntimeConfig,
  user: User | undefined,
): Promise<Finding | undefined> {
  const { dataDir, server, bootstrap, serverRejoinAgeMax: ageMaxMs } = config
  const found = await stat(dataDir).catch(() => undefined)
  if (found === undefined) return undefined
  if (!found.isDirectory()) return dataDirFinding(config, 'is a file', 'Set data_dir to a directory.')
  const foreign = await rejectConsulDataDir(dataDir, 'it').then(() => '', messageOf)
  if (/HashiCorp Consul/.test(foreign)) {
    const Remedy = `First ${BACKUP.directory}. Then convert it with "consul migrate data".`
    return dataDirFinding(config, "is in Consul's format", Remedy, { Evidence: [foreign], Manual: 'guides/migrate.md' })
  }
  if ((await access(dataDir, constants.W_OK).catch(codeOf)) === 'EROFS')
    return dataDirFinding(
      config,
      'is on a read-only file system',
      "Look for disk errors in the kernel's log, and mount it for writing.",
    )
  // An agent that was once started as root leaves such files behind.
  const own = ['', 'proconsul.lock', 'node-id', 'serf', 'raft'].map((name) => join(dataDir, name))
  const foreignFile = user && (await firstDenied(user, own, WRITE))
  if (user !== undefined && foreignFile !== undefined) {
    return dataDirFinding(config, `is not writable for the user ${user.name}`, 'Give the directory to that user.', {
      Evidence: [`the owner, group and mode of ${foreignFile} do not allow it`],
      Commands: giveCommands(user, dataDir, 'tree'),
    })
  }
  if ((await diskUsage(dataDir)).AvailableBytes < FREE_BYTES_MIN)
    return dataDirFinding(config, 'is on a full disk', 'Free space there. Never delete files in raft/.')
  const disk = {
    readFile: (name: string) => readFile(join(dataDir, name)).catch(() => undefined),
    writeFile: async () => {},
  }
  const servers = server && !bootstrap ? 2 : 1
  const tooOld = await checkRejoinAge({ host, disk, dataDir, servers, ageMaxMs, log: host.log }).then(
    () => '',
    messageOf,
  )
  if (tooOld === '') return undefined
  const Remedy = `If all servers were off, raise server_rejoin_age_max. Only if "consul status" shows a leader among the others, ${BACKUP.directory}, and start this one with an empty directory.`
  return dataDirFinding(config, 'is older than server_rejoin_age_max', Remedy, { Evidence: [tooOld] })
}

/** The package's unit runs the agent as `consul`. Without the unit, it is presumably the user who asks. */
async function agentUser(hasUnit: boolean): Promise<User | undefined> {
  const read = (path: string) => (hasUnit ? readFile(path, 'utf8').catch(() => '') : '')
  const [, unitUid, unitGid] = /^consul:[^:]*:(\d+):(\d+):/m.exec(await read('/etc/passwd')) ?? []
  if (unitUid !== undefined) {
    const rows = (await read('/etc/group')).split('\n').map((line) => line.split(':'))
    const memberships = rows.filter(([, , , members = '']) => members.split(',').includes('consul'))
    const groups = [unitGid, ...memberships.map(([, , gid]) => gid)].map(Number)
    return { name: 'consul', uid: Number(unitUid), gid: Number(unitGid), groups, isOfUnit: true }
  }
  const uid = process.getuid?.() ?? 0
  if (uid === 0) return undefined
  const { username: name, gid } = userInfo()
  return { name, uid, gid, groups: process.getgroups?.() ?? [], isOfUnit: false }
}

/** @returns the first path that exists, and whose mode denies the user that permission */
async function firstDenied(user: User, paths: readonly string[], permission: number): Promise<string | undefined> {
  for (const path of paths) {
    const found = await stat(path).catch(() => undefined)
    if (found === undefined) continue
    const shift = found.uid === user.uid ? 6 : user.groups.includes(found.gid) ? 3 : 0
    if (((found.mode >> shift) & permission) === 0) return path
  }
  return undefined
}
