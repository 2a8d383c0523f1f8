/** The files that the configuration tells the agent to write. They may lie in its data or configuration directory. */
import { stat } from 'node:fs/promises'
import { basename, dirname, isAbsolute, relative, resolve, sep } from 'node:path'
import { STATE_FILES } from '../../agent/config/input/files.ts'
import { settingAt } from '../../agent/config/input/settings.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { socketPath } from '../../base/net/host-port.ts'
import { rotatedNames } from '../../host/disk/log-path.ts'
import { LOG_EXTENSION, logFilePath } from './log-file.ts'

/** The agent creates `data_dir` and its parents, so nobody else can have prepared a folder there. @throws DiskError */
export async function makeOutputFolders(config: RuntimeConfig): Promise<void> {
  // Dev mode stores nothing there, but Consul's creates the directory too.
  const dataDir = String(settingAt(config.settings, 'data_dir') ?? '')
  if (dataDir === '') return
  const { makeDataFolder } = await import('../../host/disk/disk.ts')
  for (const path of outputPaths(config)) {
    const folder = dirname(path)
    if (contains(dataDir, folder)) await makeDataFolder(folder)
    else if (contains(folder, dataDir) && !(await stat(folder).catch(() => undefined))) await makeDataFolder(dataDir)
  }
}

function contains(outer: string, path: string): boolean {
  const inner = relative(outer, path)
  return inner.split(sep)[0] !== '..' && !isAbsolute(inner)
}

/** Whether the agent writes this file, so that a change of it is no reason to reload. */
export function isOutput(config: RuntimeConfig, path: string): boolean {
  const isIn = (folder: string) => resolve(folder) === resolve(dirname(path))
  const name = basename(path)
  const rotated = config.audit.map((sink) => rotatedNames(sink.path))
  if (config.logFile.path !== '') rotated.push(rotatedNames(logFilePath(config.logFile.path), LOG_EXTENSION))
  return (
    [...outputPaths(config), ...config.audit.map((sink) => sink.path)].some((own) => resolve(own) === resolve(path)) ||
    rotated.some((names) => isIn(names.folder) && names.includes(name)) ||
    (config.dataDir !== '' && isIn(config.dataDir) && STATE_FILES.includes(name))
  )
}

/** Without the audit log and backups, which create their own folders. */
function outputPaths({ pidFile, logFile, addresses }: RuntimeConfig): string[] {
  const sockets = Object.values(addresses).flatMap((list) => list.map((address) => socketPath(address) ?? ''))
  return [pidFile, logFilePath(logFile.path), ...sockets].filter((path) => path !== '')
}
