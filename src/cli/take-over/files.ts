/**
 * The changes that a take-over makes to root's own files: drop-ins and settings. Each is durable when it returns,
 * replaces a file in one step, and can be made again after an interruption.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { UNFINISHED } from '../as-user/data.ts'
import { installProconsul, isReplaceableBy, reinstallConsul, unstageProconsul } from './executable.ts'
import type { Plan } from './facts.ts'
import { dropInFile, pinFile, savedExecutable, settingsFile } from './paths.ts'
import { allRecords } from './record.ts'
import { pinText, withDataDir, withoutDataDir } from './unit-texts.ts'

const PUBLIC_FILE = 0o644
const PUBLIC_FOLDER = 0o755

/** A dangling link counts too. */
const exists = (path: string) => attempt(() => lstatSync(path)) !== undefined

function sync(path: string): void {
  const fd = openSync(path, 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

/** Writes through a symbolic link, and keeps the mode of an existing file. */
export function writeText(path: string, text: string): void {
  const target = attempt(() => realpathSync(path)) ?? path
  const mode = attempt(() => statSync(target).mode) ?? PUBLIC_FILE
  makeFolder(dirname(target))
  try {
    writeFileSync(target + UNFINISHED, text, { mode })
    chmodSync(target + UNFINISHED, mode)
    sync(target + UNFINISHED)
    renameSync(target + UNFINISHED, target)
    sync(dirname(target))
  } finally {
    rmSync(target + UNFINISHED, { force: true })
  }
}

/** Whatever the umask is, the service's user can enter it. */
function makeFolder(path: string): void {
  if (existsSync(path)) return
  makeFolder(dirname(path))
  mkdirSync(path)
  chmodSync(path, PUBLIC_FOLDER)
  sync(dirname(path))
}

export function removeDropIn(path: string): void {
  if (!exists(path)) return
  unlinkSync(path)
  sync(dirname(path))
  attempt(() => rmdirSync(dirname(path)))
}

const settingsOf = (unit: string) => attempt(() => readFileSync(settingsFile(unit), 'utf8'))

/** Makes the service use the data directory of its configuration. */
export function unsetDataDir(unit: string): void {
  const settings = settingsOf(unit)
  const rest = withoutDataDir(settings ?? '')
  if (settings === undefined || rest === settings) return
  if (rest === '' && !lstatSync(settingsFile(unit)).isSymbolicLink()) rmSync(settingsFile(unit))
  else writeText(settingsFile(unit), rest)
}

/** Proconsul can start only after the last of these changes, and Consul's server no longer after the first. */
export async function switchToProconsul(plan: Plan): Promise<void> {
  const { unit, executable } = plan
  writeText(dropInFile(unit), plan.dropIn)
  writeText(settingsFile(unit), withDataDir(settingsOf(unit) ?? '', plan.newDir, plan.isPackagedUnit))
  for (const other of plan.sharingUnits) writeText(pinFile(other), pinText(executable))
  await installProconsul(plan)
  removeDropIn(pinFile(unit))
}

/**
 * Makes the service run the saved Consul, where the executable must stay Proconsul. systemd mounts that file as root, so
 * the agent's user must have no say in either path.
 * @returns false if that user has
 */
export function pinConsul({ unit, executable, owner }: Plan): boolean {
  if (isReplaceableBy(owner, executable)) return false
  if (existsSync(savedExecutable(executable))) writeText(pinFile(unit), pinText(executable))
  return true
}

/** The reverse of `switchToProconsul`. */
export async function switchToConsul(plan: Plan): Promise<void> {
  const { unit, executable } = plan
  const isShared = allRecords().some((other) => other.plan.unit !== unit && other.plan.executable === executable)
  await unstageProconsul(plan)
  const isPinned = (plan.install === undefined || isShared) && pinConsul(plan)
  if (!isPinned && (await reinstallConsul(plan))) for (const other of plan.sharingUnits) removeDropIn(pinFile(other))
  unsetDataDir(unit)
  removeDropIn(dropInFile(unit))
}
