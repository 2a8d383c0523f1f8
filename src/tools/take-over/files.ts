/**
 * The changes that a take-over makes to root's own files: drop-ins and settings. Each is durable when it returns,
 * replaces a file in one step, and can be made again after an interruption.
 */
import { existsSync, lstatSync, rmdirSync, rmSync, unlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { isReplaceableBy } from '../../host/disk/replaceable.ts'
import { asUser } from '../as-user/run.ts'
import { readText, sync, writeText } from '../as-user/text-file.ts'
import { installProconsul, reinstallConsul, unstageProconsul } from './executable.ts'
import type { Plan } from './facts.ts'
import { guardOldData, unguardOldData } from './guard.ts'
import { dropInFile, pinFile, savedExecutable, settingsFile, templateOf } from './paths.ts'
import { allRecords } from './record.ts'
import { pinText, withDataDir, withoutDataDir } from './unit-texts.ts'

/** A dangling link counts too. */
const exists = (path: string) => attempt(() => lstatSync(path)) !== undefined

export function removeDropIn(path: string): void {
  if (!exists(path)) return
  unlinkSync(path)
  sync(dirname(path))
  attempt(() => rmdirSync(dirname(path)))
}

/** The operator may have made the file a link into a directory of the agent's user, who then edits it. */
async function editSettings({ unit, owner }: Plan, edit: (settings: string) => string): Promise<void> {
  const path = settingsFile(unit)
  const isLink = attempt(() => lstatSync(path).isSymbolicLink()) === true
  const isUsers = isLink && isReplaceableBy(owner, path)
  const before = (isUsers ? await asUser(owner, 'readText', path) : readText(path)) ?? ''
  const text = edit(before)
  if (text === before) return
  if (text === '' && !isLink) rmSync(path)
  else if (isUsers) await asUser(owner, 'writeText', { path, text })
  else writeText(path, text)
}

/** Makes the service use the data directory of its configuration. */
export const unsetDataDir = (plan: Plan) => editSettings(plan, withoutDataDir)

/** Proconsul can start only after the last of these changes, and Consul's server no longer after the guard. */
export async function switchToProconsul(plan: Plan): Promise<void> {
  const { unit, executable } = plan
  writeText(dropInFile(unit), plan.dropIn)
  await guardOldData(plan)
  await editSettings(plan, (settings) => withDataDir(settings, plan.newDir, plan.isPackagedUnit))
  for (const other of plan.sharingUnits) writeText(pinFile(other), pinText(executable))
  await installProconsul(plan)
  // An empty drop-in hides that of the template, which its other instances need.
  const isTemplatePinned = templateOf(unit) !== unit && existsSync(pinFile(templateOf(unit)))
  if (isTemplatePinned) writeText(pinFile(unit), '')
  else removeDropIn(pinFile(unit))
}

/** Whether the executable must stay Proconsul when the service returns to Consul. */
export function needsPin({ unit, executable, install }: Plan): boolean {
  return install === undefined || allRecords().some(({ plan }) => plan.unit !== unit && plan.executable === executable)
}

/** systemd mounts the saved Consul as root, so the agent's user must have no say in either path. */
export function mayPin({ executable, owner }: Plan): boolean {
  return ![executable, savedExecutable(executable)].some((path) => isReplaceableBy(owner, path))
}

/**
 * Makes the service run the saved Consul, where the executable must stay Proconsul.
 * @returns false if that is not safe
 */
export function pinConsul(plan: Plan): boolean {
  const { unit, executable } = plan
  if (!mayPin(plan)) return false
  if (existsSync(savedExecutable(executable))) writeText(pinFile(unit), pinText(executable))
  return true
}

/** The reverse of `switchToProconsul`. */
export async function switchToConsul(plan: Plan): Promise<void> {
  const { unit } = plan
  await unstageProconsul(plan)
  const isPinned = needsPin(plan) && pinConsul(plan)
  if (!isPinned && (await reinstallConsul(plan))) for (const other of plan.sharingUnits) removeDropIn(pinFile(other))
  await unsetDataDir(plan)
  removeDropIn(dropInFile(unit))
  await unguardOldData(plan)
}
