/**
 * The changes that a take-over makes to the files of a machine. Each is durable when it returns, replaces a file in
 * one step, and can be made again after an interruption.
 */
import {
  chmodSync,
  chownSync,
  closeSync,
  constants,
  copyFileSync,
  existsSync,
  fsyncSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  type Stats,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import type { Plan } from './facts.ts'
import { dropInFile, pinFile, savedExecutable, settingsFile, stagedExecutable } from './paths.ts'
import { allRecords } from './record.ts'
import { runProgram } from './systemd.ts'
import { pinText, withDataDir, withoutDataDir } from './unit-texts.ts'

const UNFINISHED = '.proconsul-tmp'
const PUBLIC_FILE = 0o644
const PUBLIC_FOLDER = 0o755
const DATA_FOLDER = 0o750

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

function renameDurably(from: string, to: string): void {
  renameSync(from, to)
  // If both are links to one file, rename(2) keeps both.
  rmSync(from, { force: true })
  sync(dirname(to))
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
    renameDurably(target + UNFINISHED, target)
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

/** @returns the new path, which ends with the time */
export function moveAside(path: string): string {
  const aside = `${path}.${new Date().toISOString().replaceAll(/\D/g, '').slice(0, -3)}`
  renameDurably(path, aside)
  return aside
}

export async function saveConsul({ executable, save, consulPid }: Plan): Promise<void> {
  const saved = savedExecutable(executable)
  if (save === 'saved' || save === 'nowhere') return
  rmSync(saved + UNFINISHED, { force: true })
  if (save === 'file') linkSync(executable, saved + UNFINISHED)
  // Unlike Node.js, cp keeps the file's capabilities.
  else await runProgram('cp', ['--preserve=all', `/proc/${consulPid}/exe`, saved + UNFINISHED])
  sync(saved + UNFINISHED)
  renameDurably(saved + UNFINISHED, saved)
}

/** Puts Proconsul beside the executable, where the service's user can run it. @returns its path */
export function stageProconsul({ executable, install }: Plan): string {
  if (install === undefined) return executable
  const staged = stagedExecutable(executable)
  rmSync(staged, { force: true })
  if (install.how === 'link') symlinkSync(install.from, staged)
  else {
    copyFileSync(install.from, staged, constants.COPYFILE_EXCL)
    chmodSync(staged, PUBLIC_FOLDER)
    sync(staged)
  }
  sync(dirname(staged))
  return staged
}

export function makeDataDir(path: string, { uid, gid }: Plan['owner']): void {
  makeFolder(path)
  chownSync(path, uid, gid)
  chmodSync(path, DATA_FOLDER)
}

export function restoreAccess(path: string, { uid, gid, mode }: Stats): void {
  chownSync(path, uid, gid)
  chmodSync(path, mode)
}

/** Removes the directory, unless it is a link or a mount point. */
export function discardDataDir(path: string): void {
  for (const name of attempt(() => readdirSync(path)) ?? [])
    if (name !== 'lost+found') rmSync(join(path, name), { recursive: true, force: true })
  attempt(() => rmdirSync(path))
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
export function switchToProconsul(plan: Plan): void {
  const { unit, executable } = plan
  writeText(dropInFile(unit), plan.dropIn)
  writeText(settingsFile(unit), withDataDir(settingsOf(unit) ?? '', plan.newDir, plan.isPackagedUnit))
  for (const other of plan.sharingUnits) writeText(pinFile(other), pinText(executable))
  if (exists(stagedExecutable(executable))) renameDurably(stagedExecutable(executable), executable)
  removeDropIn(pinFile(unit))
}

/** Makes the service run the saved Consul, where the executable must stay Proconsul. */
export function pinConsul({ unit, executable }: Plan): void {
  if (existsSync(savedExecutable(executable))) writeText(pinFile(unit), pinText(executable))
}

/** The reverse of `switchToProconsul`. */
export function switchToConsul(plan: Plan): void {
  const { unit, executable } = plan
  const staged = stagedExecutable(executable)
  const isShared = allRecords().some((other) => other.plan.unit !== unit && other.plan.executable === executable)
  rmSync(staged, { force: true })
  if (plan.install === undefined || isShared) pinConsul(plan)
  else if (exists(savedExecutable(executable))) {
    linkSync(savedExecutable(executable), staged)
    renameDurably(staged, executable)
    for (const other of plan.sharingUnits) removeDropIn(pinFile(other))
  }
  unsetDataDir(unit)
  removeDropIn(dropInFile(unit))
}

/** What an agent stores of its own, in the same format in both products. */
const LOCAL_STATE = [
  'services',
  'checks',
  'acl-tokens.json',
  'auto-config.json',
  'serf/local.keyring',
  'serf/remote.keyring',
]

/** Gives Consul the registrations, tokens and gossip keys as Proconsul has left them. */
export async function returnLocalState({ oldDir, newDir, owner }: Plan): Promise<void> {
  const run = (program: string, ...args: string[]) => runProgram(program, args, owner)
  for (const name of LOCAL_STATE.filter((each) => existsSync(join(newDir, each)))) {
    const target = join(oldDir, name)
    const [copy, previous] = [target + UNFINISHED, `${target}.before-proconsul`]
    await run('rm', '--recursive', '--force', copy, ...(exists(target) ? [previous] : []))
    await run('cp', '--archive', join(newDir, name), copy)
    if (exists(target)) await run('mv', '--no-target-directory', target, previous)
    await run('mv', '--no-target-directory', copy, target)
  }
  await run('sync', '--file-system', oldDir)
}
