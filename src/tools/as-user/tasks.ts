/**
 * All that root has done with the rights of the agent's user (helper.ts). Inputs and results are plain data. A task
 * imports nothing lazily, since the user may be unable to read the module.
 */
import { type MigrateOptions, migrateDataDir } from '../../agent/operations/migrate/migrate.ts'
import { makeLog } from '../../base/logging/log.ts'
import { addGuard, removeGuard } from '../../host/consul-data/stale-guard.ts'
import { markUnstarted, preventFirstStart } from '../../host/disk/first-start.ts'
import { progressLines } from '../migrate/data.ts'
import { checkDataDir } from '../migrate/rollback/data-dir.ts'
import { configuredPaths, loadAgentConfig, rejectedSettings } from './config.ts'
import * as data from './data.ts'
import { identifyProgram } from './program.ts'
import { readText, writeText } from './text-file.ts'

type Print = (line: string) => void

function migrate(options: Pick<MigrateOptions, 'from' | 'to' | 'nested' | 'isPrivate'>, print: Print) {
  const log = makeLog(
    'migrate',
    ({ message }) => print(message),
    () => 'warn',
  )
  // The parent interrupts a task by killing its process.
  const { signal } = new AbortController()
  return migrateDataDir({ ...options, log, signal, progress: progressLines(print, () => performance.now()) })
}

export const TASKS = {
  loadAgentConfig,
  configuredPaths,
  rejectedSettings,
  checkDataDir,
  identifyProgram,
  migrate,
  readText,
  writeText: ({ path, text }: { path: string; text: string }) => writeText(path, text),
  markUnstarted,
  preventFirstStart,
  addGuard,
  removeGuard,
  inspectOldDir: data.inspectOldDir,
  makeScratchDir: data.makeScratchDir,
  removeScratchDir: data.removeScratchDir,
  emptyDir: data.emptyDir,
  setRaftAside: data.setRaftAside,
  returnLocalState: data.returnLocalState,
  hasServerRun: data.hasServerRun,
} satisfies Record<string, (input: never, print: Print) => unknown>

export type TaskName = keyof typeof TASKS
export type TaskInput<Name extends TaskName> = Parameters<(typeof TASKS)[Name]>[0]
export type TaskResult<Name extends TaskName> = Awaited<ReturnType<(typeof TASKS)[Name]>>
